// Self-checking uses of threads, processes and signals. The first argument names the case.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <linux/futex.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static char *succeed[] = {"/proc/self/exe", "nothing", NULL};
static volatile int flag, handled;
static volatile unsigned long counter;

// Sleeps without a time subsystem.
static void nap(void) {
    int word = 0;
    syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, &(struct timespec){0, 3000000});
}

static pthread_t start(void *(*body)(void *), void *argument) {
    pthread_t thread;
    assert(pthread_create(&thread, NULL, body, argument) == 0);
    return thread;
}

static int status_of(pid_t child, int options) {
    int status;
    assert(waitpid(child, &status, options) == child);
    return status;
}

static void on_signal(int signal) { handled = signal; }

static void handle(int signal, int flags) {
    sigaction(signal, &(struct sigaction){.sa_handler = on_signal, .sa_flags = flags}, NULL);
}

static sigset_t block(int signal) {
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, signal);
    sigprocmask(SIG_BLOCK, &set, NULL);
    return set;
}

static void *idle(void *_) { for (;;) pause(); }
static void *set_flag(void *_) { nap(); flag = 1; return NULL; }
static void *send_once(void *_) { nap(); kill(getpid(), SIGUSR1); return NULL; }
static void *send_forever(void *_) { for (;;) send_once(NULL); }
static void *replace(void *_) { execv(succeed[0], succeed); abort(); }
static void *outlive(void *first) { assert(pthread_join((pthread_t)first, NULL) == 0); return NULL; }

static void *increment(void *mutex) {
    for (int i = 0; i < 20; i++) {
        assert(pthread_mutex_lock(mutex) == 0);
        unsigned long seen = counter;
        sched_yield();
        counter = seen + 1;
        assert(pthread_mutex_unlock(mutex) == 0);
    }
    return NULL;
}

static void contend(int protocol) {
    pthread_mutex_t mutex;
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setprotocol(&attributes, protocol);
    assert(pthread_mutex_init(&mutex, &attributes) == 0);
    pthread_t threads[4];
    for (int i = 0; i < 4; i++) threads[i] = start(increment, &mutex);
    for (int i = 0; i < 4; i++) pthread_join(threads[i], NULL);
    assert(counter == 80);
}

static void shared_futexes(void) {
    struct { sem_t locked; pthread_mutex_t mutex; } *shared =
        mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutex_init(&shared->mutex, &attributes);
    sem_init(&shared->locked, 1, 0);
    pid_t child = fork();
    if (child == 0) {
        nap();
        pthread_mutex_lock(&shared->mutex);
        sem_post(&shared->locked);
        idle(NULL);
    }
    assert(sem_wait(&shared->locked) == 0);
    if (fork() == 0) { nap(); _exit(kill(child, SIGKILL)); }
    assert(pthread_mutex_lock(&shared->mutex) == EOWNERDEAD);
}

static void restart(void) {
    handle(SIGUSR1, SA_RESTART);
    start(send_forever, NULL);
    assert(pause() == -1 && errno == EINTR);
    handled = 0;
    // Only a restarted call compares the word again.
    assert(syscall(SYS_futex, &handled, FUTEX_WAIT_PRIVATE, 0, NULL) == -1 && errno == EAGAIN);
    handle(SIGUSR1, 0);
    assert(syscall(SYS_futex, &flag, FUTEX_WAIT_PRIVATE, 0, NULL) == -1 && errno == EINTR);
}

static void suspend(void) {
    handle(SIGCHLD, 0);
    sigset_t set = block(SIGCHLD);
    if (fork() == 0) { nap(); _exit(0); }
    sigemptyset(&set);
    assert(sigsuspend(&set) == -1 && errno == EINTR && handled == SIGCHLD);
    sigprocmask(SIG_BLOCK, NULL, &set);
    assert(sigismember(&set, SIGCHLD));
}

static void synchronous_signals(void) {
    sigset_t set = block(SIGUSR1);
    assert(sigtimedwait(&set, NULL, &(struct timespec){0, 1000}) == -1 && errno == EAGAIN);
    start(send_once, NULL);
    assert(sigwaitinfo(&set, NULL) == SIGUSR1);
    int fd = signalfd(-1, &set, SFD_NONBLOCK);
    pthread_join(start(send_once, NULL), NULL);
    struct signalfd_siginfo info;
    assert(read(fd, &info, sizeof info) == sizeof info && info.ssi_signo == SIGUSR1 && info.ssi_pid == getpid());
    assert(read(fd, &info, sizeof info) == -1 && errno == EAGAIN);
}

static void job_control(void) {
    pid_t child = fork();
    if (child == 0) { start(idle, NULL); raise(SIGSTOP); idle(NULL); }
    assert(WIFSTOPPED(status_of(child, WUNTRACED)));
    kill(child, SIGCONT);
    assert(WIFCONTINUED(status_of(child, WCONTINUED)));
    nap();
    assert(syscall(SYS_pidfd_send_signal, syscall(SYS_pidfd_open, child, 0), SIGTERM, NULL, 0) == 0);
    siginfo_t info;
    assert(waitid(P_PID, child, &info, WEXITED) == 0 && info.si_code == CLD_KILLED && info.si_status == SIGTERM);
}

static void spawn(void) {
    pid_t child;
    assert(posix_spawn(&child, "/nonexistent", NULL, NULL, succeed, environ) == ENOENT);
    assert(posix_spawn(&child, succeed[0], NULL, NULL, succeed, environ) == 0);
    assert(status_of(child, 0) == 0);
}

static void bad_arguments(void) {
    assert(syscall(SYS_futex, 8L, FUTEX_WAIT, 0, NULL) == -1 && errno == EFAULT);
    assert(syscall(SYS_futex, &flag, FUTEX_WAIT, 0, &(struct timespec){0, -1}) == -1 && errno == EINVAL);
    assert(syscall(SYS_rt_sigsuspend, -1L, 8L) == -1 && errno == EFAULT);
    assert(kill(getpid(), 1000) == -1 && errno == EINVAL);
    assert(wait(NULL) == -1 && errno == ECHILD);
}

static volatile int requests, replies;

// Waits as the I/O threads of Redis do, with all signals blocked.
static void *serve(void *unused) {
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    sigset_t mask;
    sigfillset(&mask);
    pthread_sigmask(SIG_SETMASK, &mask, NULL);
    while (!flag) {
        for (int polls = 0; polls < 100000 && requests == replies; polls++) {}
        pthread_mutex_lock(&mutex);
        pthread_mutex_unlock(&mutex);
        if (requests != replies) close(-1), replies++;
    }
    pthread_sigmask(SIG_SETMASK, NULL, &mask);
    assert(sigismember(&mask, SIGSEGV) && sigismember(&mask, SIGTRAP));
    return NULL;
}

// The time limit of a second leaves no room for a backoff after each request.
static void nested_spins(void) {
    pthread_t server = start(serve, NULL);
    for (int round = 0; round < 10; round++) {
        for (int naps = 0; naps < 28; naps++) nap();
        for (requests++; replies != requests;) {}
    }
    flag = 1;
    pthread_join(server, NULL);
}

int main(int argc, char **argv) {
// Closes a bad descriptor 100 times with the given code. One-byte no-ops keep all other padding out of reach.
#define CALL_SITE(code) \
    do for (int i = 0; i < 100; i++) { \
        long result = SYS_close; \
        __asm__ volatile(".fill 160, 1, 0x90;" code "; .fill 160, 1, 0x90" : "+a"(result) : "D"(-1) : "rcx", "r11", "cc"); \
        assert(result == -EBADF); \
    } while (0)

#define CASE(name) else if (strcmp(argv[1], name) == 0)
    if (argc != 2) return 2;
    CASE("nothing") {}
    CASE("mutex") contend(PTHREAD_PRIO_NONE);
    CASE("priority-mutex") contend(PTHREAD_PRIO_INHERIT);
    CASE("shared-futexes") shared_futexes();
    CASE("restart") restart();
    CASE("suspend") suspend();
    CASE("synchronous-signals") synchronous_signals();
    CASE("job-control") job_control();
    CASE("site-after-mov") CALL_SITE("mov $3, %%eax; syscall");
    CASE("site-before-cmp") CALL_SITE("syscall; cmp $-4095, %%rax; jae 1f; ud2; 1:");
    CASE("site-near-padding") CALL_SITE("syscall; .byte 0x0f, 0x1f, 0x84, 0, 0, 0, 0, 0");
    CASE("storm") for (;;) close(-1);
    CASE("spawn") spawn();
    CASE("bad-arguments") bad_arguments();
    CASE("exec-in-thread") { start(idle, NULL); start(replace, NULL); idle(NULL); }
    CASE("main-exits-first") { start(outlive, (void *)pthread_self()); pthread_exit(NULL); }
    CASE("spin") { start(set_flag, NULL); while (!flag) {} }
    CASE("nested-spins") nested_spins();
    CASE("scanning-spin") { start(set_flag, NULL); for (int slot = 0; !flag; slot = (slot + 1) % 8) {} }
    CASE("counting-spin") { start(set_flag, NULL); while (!flag) counter++; }
    // The registers repeat, and only memory shows the progress.
    CASE("computation") __asm__ volatile("1: lock incq %0; testq $1 << 24, %0; jz 1b" : "+m"(counter) : : "cc");
    // In a process with one thread, the malloc of glibc jumps over such a prefix.
    CASE("optional-lock")
        __asm__ volatile("1: cmpq $-1, %0; je 2f; lock; 2: incq %0; movq %0, %%rax; testq $1 << 26, %%rax; jz 1b"
                         : "+m"(counter) : : "rax", "cc");
    CASE("deadlock") idle(NULL);
    CASE("unsupported") syscall(SYS_tuxcall);
    else return 2;
    return 0;
}
