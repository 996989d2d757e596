// Checks that Python cannot express. Build with `cc -O1 -static -pthread static.c -o static`, and name one check.
// Each runs several times, and static.py drops the repeated lines.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <ucontext.h>
#include <unistd.h>
#include <x86intrin.h>

#define SHOW(value) printf("%s = %ld\n", #value, (long)(value))

static int ends[2];
static char byte;
static atomic_int flag;
static pthread_mutex_t mutex;

static pthread_t start(void *(*function)(void *), long argument) {
    pthread_t thread;
    pthread_create(&thread, NULL, function, (void *)argument);
    return thread;
}

static long join(pthread_t thread) {
    void *result;
    pthread_join(thread, &result);
    return (long)result;
}

static int reap(pid_t child) {
    int status = -1;
    waitpid(child, &status, 0);
    return status;
}

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1000000000L + time.tv_nsec;
}

static void handle(int signal, void (*handler)(int), int flags) {
    sigaction(signal, &(struct sigaction){.sa_handler = handler, .sa_flags = flags}, NULL);
}

static void alarm_in(long microseconds, long interval) {
    setitimer(ITIMER_REAL, &(struct itimerval){{0, interval}, {0, microseconds}}, NULL);
}

static void *write_later(void *unused) {
    usleep(2000);
    flag = 1;
    return (void *)write(ends[1], "x", 1);
}

// A call changes only rax, rcx and r11, also when another thread runs meanwhile. The red zone stays intact.
static void registers(void) {
    pthread_t writer = start(write_later, 0);
    unsigned rounding = _mm_getcsr() | _MM_ROUND_UP;
    _mm_setcsr(rounding);
    register long r8 __asm__("r8") = 8, r9 __asm__("r9") = 9, r10 __asm__("r10") = 10;
    register double xmm0 __asm__("xmm0") = 1, xmm15 __asm__("xmm15") = 15;
    long result, fd = ends[0], size = 1, top, bottom;
    char *data = &byte;
    __asm__ volatile("movq $1, -8(%%rsp); movq $2, -128(%%rsp); mov $0, %%eax; syscall; cmp $-4096, %%rax;"
                     "mov -8(%%rsp), %1; mov -128(%%rsp), %2"
                     : "=&a"(result), "=&r"(top), "=&r"(bottom), "+D"(fd), "+S"(data), "+d"(size), "+r"(r8), "+r"(r9),
                       "+r"(r10), "+x"(xmm0), "+x"(xmm15)
                     :
                     : "rcx", "r11", "memory");
    printf("%ld %ld %ld %d %d %ld %ld %ld %ld %g %g\n", result, top, bottom, fd == ends[0], data == &byte, size, r8, r9,
           r10, xmm0, xmm15);
    SHOW((_mm_getcsr() & _MM_ROUND_MASK) == _MM_ROUND_UP);
    _MM_SET_ROUNDING_MODE(_MM_ROUND_NEAREST);
    join(writer);
}

static void ping(void) { flag = write(ends[1], "x", 1) + read(ends[0], &byte, 1) + poll(NULL, 0, 1); }

// Go makes calls with only a few hundred bytes of stack left.
static void small_stack(void) {
    char *pages = mmap(NULL, 8192, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    mprotect(pages, 4096, PROT_NONE);
    ucontext_t caller, callee;
    getcontext(&callee);
    callee.uc_stack = (stack_t){.ss_sp = pages + 4096, .ss_size = 512};
    callee.uc_link = &caller;
    makecontext(&callee, ping, 0);
    swapcontext(&caller, &callee);
    SHOW(flag);
}

static int close_writer(void *unused) { return syscall(SYS_close, ends[1]); }

static void raw_clone(void) {
    static char stack[1 << 16] __attribute__((aligned(16)));
    char *top = stack + sizeof stack;
    SHOW(reap(clone(close_writer, top, CLONE_VM | SIGCHLD, NULL)));
    SHOW(fcntl(ends[1], F_GETFD));
    SHOW(reap(clone(close_writer, top, CLONE_FILES | SIGCHLD, NULL)));
    SHOW(read(ends[0], &byte, 1));
    flag = 1;
    int thread = CLONE_VM | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD | CLONE_CHILD_CLEARTID;
    SHOW(clone(close_writer, top, thread, NULL, NULL, NULL, &flag) > 0);
    while (flag) syscall(SYS_futex, &flag, FUTEX_WAIT, 1, NULL);
}

static void vfork_and_spawn(void) {
    pid_t child = vfork();
    if (child == 0) {
        usleep(1000);
        flag = 1;
        dup2(ends[1], 1);
        close(ends[0]);
        execl("/bin/sh", "sh", "-c", "echo x", NULL);
        _exit(1);
    }
    SHOW(flag);
    SHOW(read(ends[0], &byte, 1));
    SHOW(reap(child));
    SHOW(posix_spawn(&child, "/missing", NULL, NULL, (char *[]){"missing", NULL}, NULL));
}

static void clean_up(void *unused) { flag++; }

static void *block(void *kind) {
    pthread_cond_t never = PTHREAD_COND_INITIALIZER;
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&lock);
    pthread_cleanup_push(clean_up, NULL);
    switch ((long)kind) {
        case 0: flag += read(ends[0], &byte, 1); break;
        case 1: poll(&(struct pollfd){ends[0], POLLIN}, 1, -1); break;
        case 2: epoll_wait(epoll_create1(0), &(struct epoll_event){}, 1, -1); break;
        case 3: sleep(100); break;
        case 4: pthread_cond_wait(&never, &lock); break;
    }
    pthread_cleanup_pop(0);
    return NULL;
}

// Cancellation unwinds the stack from inside the blocked call.
static void cancellation(void) {
    for (long kind = 0; kind < 5; kind++) {
        pthread_t thread = start(block, kind);
        usleep(2000);
        pthread_cancel(thread);
        long result = join(thread);
        printf("%ld: %ld %d\n", kind, result, flag);
    }
}

static void sleep_and_write(int signal) {
    poll(NULL, 0, 1);
    flag = write(ends[1], "h", 1);
}

static void calls_in_handlers(void) {
    handle(SIGALRM, sleep_and_write, SA_RESTART);
    alarm_in(2000, 0);
    SHOW(read(ends[0], &byte, 1));
    SHOW(byte);
}

static sigjmp_buf target;
static void jump(int signal) { siglongjmp(target, 1); }

// The abandoned read must not consume the byte.
static void jump_from_handler(void) {
    handle(SIGALRM, jump, SA_RESTART);
    if (!sigsetjmp(target, 1)) {
        alarm_in(2000, 0);
        SHOW(read(ends[0], &byte, 1));
    }
    SHOW(join(start(write_later, 0)));
    SHOW(recv(ends[0], &byte, 1, MSG_DONTWAIT));
}

static char signal_stack[1 << 16];

static void note_stack(int signal) {
    char *frame = __builtin_frame_address(0);
    byte = frame > signal_stack && frame < signal_stack + sizeof signal_stack;
    flag = write(ends[1], &byte, 1);
}

static void alternate_stack(void) {
    sigaltstack(&(stack_t){.ss_sp = signal_stack, .ss_size = sizeof signal_stack}, NULL);
    for (int on_stack = 0; on_stack < 2; on_stack++) {
        handle(SIGALRM, note_stack, SA_RESTART | on_stack * SA_ONSTACK);
        alarm_in(2000, 0);
        SHOW(read(ends[0], &byte, 1) == 1 && byte == on_stack);
    }
}

static void count(int signal) { flag++; }

static void *echo(void *unused) {
    for (char data; read(ends[1], &data, 1) == 1 && write(ends[1], &data, 1) == 1;) {}
    return NULL;
}

// No byte is lost or repeated, wherever the signals arrive.
static void signals_under_traffic(void) {
    handle(SIGALRM, count, SA_RESTART);
    handle(SIGUSR1, count, SA_RESTART);
    pthread_t thread = start(echo, 0);
    alarm_in(200, 200);
    int correct = 0;
    for (char sent = 0; sent < 100; sent++) {
        correct += write(ends[0], &sent, 1) == 1 && !pthread_kill(thread, SIGUSR1) && read(ends[0], &byte, 1) == 1 &&
                   byte == sent;
    }
    alarm_in(0, 0);
    shutdown(ends[0], SHUT_WR);
    join(thread);
    SHOW(correct);
    SHOW(flag > 0);
}

static void *take_turns(void *number) {
    static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
    pthread_mutex_lock(&mutex);
    for (int turn = 0; turn < 25; turn++) {
        while (flag % 4 != (long)number) pthread_cond_wait(&changed, &mutex);
        flag++;
        pthread_cond_broadcast(&changed);
    }
    pthread_mutex_unlock(&mutex);
    return NULL;
}

static void condition_variable(void) {
    pthread_t threads[4];
    for (long number = 0; number < 4; number++) threads[number] = start(take_turns, number);
    for (int number = 0; number < 4; number++) join(threads[number]);
    SHOW(flag);
}

static void *hold(void *lock) {
    pthread_mutex_lock(lock);
    flag = write(ends[1], "x", 1);
    usleep(2000);
    return NULL;
}

// The owner ends while the lock has a waiter: first a thread, then a process.
static void robust_mutex(void) {
    pthread_mutex_t *lock = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setrobust(&attributes, PTHREAD_MUTEX_ROBUST);
    pthread_mutexattr_setpshared(&attributes, PTHREAD_PROCESS_SHARED);
    pthread_mutex_init(lock, &attributes);
    pthread_t thread = start(hold, (long)lock);
    SHOW(read(ends[0], &byte, 1) == 1 && pthread_mutex_lock(lock) == EOWNERDEAD);
    SHOW(join(thread) + pthread_mutex_consistent(lock) + pthread_mutex_unlock(lock));
    pid_t child = fork();
    if (child == 0) hold(lock), raise(SIGKILL);
    SHOW(read(ends[0], &byte, 1) ? pthread_mutex_lock(lock) : 0);
    SHOW(reap(child) + pthread_mutex_consistent(lock) + pthread_mutex_unlock(lock));
}

static void *hold_and_release(void *unused) {
    hold(&mutex);
    return (void *)(long)pthread_mutex_unlock(&mutex);
}

static void priority_inheritance(void) {
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setprotocol(&attributes, PTHREAD_PRIO_INHERIT);
    SHOW(pthread_mutex_init(&mutex, &attributes));
    pthread_t thread = start(hold_and_release, 0);
    SHOW(read(ends[0], &byte, 1) + pthread_mutex_lock(&mutex));
    SHOW(pthread_mutex_unlock(&mutex) + join(thread));
}

static void main_thread_exits(void) {
    pid_t child = fork();
    if (child == 0) start(write_later, 0), pthread_exit(NULL);
    SHOW(read(ends[0], &byte, 1));
    SHOW(reap(child));
}

// Doubles a computation until the clock can measure it.
static void calibration(void) {
    long steps = 16;
    for (long began = now(); steps < 1L << 32; steps *= 2, began = now()) {
        for (volatile long step = 0; step < steps; step++) {}
        if (now() - began > 10000) break;
    }
    SHOW(steps < 1L << 32);
}

static void cycle_counter(void) {
    unsigned processor;
    unsigned long long began = __rdtsc();
    while (__rdtsc() - began < 1000000) {}
    SHOW(__rdtscp(&processor) > began);
}

static void spin(void) {
    pthread_t thread = start(write_later, 0);
    while (!flag) _mm_pause();
    SHOW(join(thread));
}

static void bounded_spins(void) {
    pthread_t thread = start(write_later, 0);
    while (!flag) {
        for (volatile long spins = 0; spins < 10000 && !flag; spins++) __builtin_ia32_pause();
    }
    SHOW(join(thread));
}

static void *receive_until_flag(void *unused) {
    for (char data; !flag;) recv(ends[0], &data, 1, MSG_DONTWAIT);
    return NULL;
}

static void busy_neighbour(void) {
    pthread_t thread = start(receive_until_flag, 0);
    SHOW(usleep(5000));
    flag = 1;
    join(thread);
}

// The bytes of `mov $1, %r8d` end with those of `mov $1, %eax`.
static void load_before_call(void) {
    for (int round = 0; round < 3; round++) {
        register long r8 __asm__("r8") = 8;
        long result = SYS_write;
        __asm__ volatile("mov $1, %%r8d; syscall"
                         : "+a"(result), "+r"(r8)
                         : "D"(ends[1]), "S"(&byte), "d"(1L)
                         : "rcx", "r11", "memory");
        printf("%ld %ld\n", result, r8);
    }
}

static unsigned long count_at_depth(int depth) {
    volatile char frame[16] = {0};
    return depth ? count_at_depth(depth - 1) + frame[0] : __rdtsc();
}

// Computation that times itself is no busy wait, which the simulator would slow down.
static void timed_computation(void) {
    struct timespec began, ended;
    clock_gettime(CLOCK_MONOTONIC, &began);
    for (int round = 0; round < 4000; round++) count_at_depth(round % 20);
    clock_gettime(CLOCK_MONOTONIC, &ended);
    SHOW(ended.tv_sec - began.tv_sec < 2);
}

// Like .NET, doubles a batch until it takes more than a microsecond, many times over.
static void repeated_calibration(void) {
    for (int round = 0; round < 40; round++) {
        long began, size = 8;
        do {
            began = now();
            for (volatile long step = size *= 2; step > 0;) step--;
        } while (now() - began <= 1000 && size < 1 << 20);
        flag |= size >= 1 << 20;
    }
    SHOW(flag);
}

// The child's frequent calls are also the parent's, because both share their code.
static void calls_in_vfork_child(void) {
    for (int round = 0; round < 8; round++) write(ends[1], "x", 1);
    pid_t child = vfork();
    if (!child) {
        for (int round = 0; round < 8; round++) close(999);
        _exit(0);
    }
    SHOW(reap(child));
    for (int round = 0; round < 8; round++) poll(NULL, 0, 0);
    SHOW(close(999) ? errno : 0);
}

#define CHECK(name) {#name, name}

static const struct {
    const char *name;
    void (*run)(void);
} checks[] = {
    CHECK(registers),         CHECK(small_stack),       CHECK(raw_clone),
    CHECK(vfork_and_spawn),   CHECK(cancellation),      CHECK(calls_in_handlers),
    CHECK(jump_from_handler), CHECK(alternate_stack),   CHECK(signals_under_traffic),
    CHECK(condition_variable), CHECK(robust_mutex),     CHECK(priority_inheritance),
    CHECK(main_thread_exits), CHECK(calibration),       CHECK(cycle_counter),
    CHECK(spin),              CHECK(bounded_spins),     CHECK(busy_neighbour),
    CHECK(calls_in_vfork_child),
    CHECK(load_before_call),  CHECK(timed_computation), CHECK(repeated_calibration),
};

int main(int argc, char **argv) {
    setlinebuf(stdout);
    for (size_t index = 0; argc == 2 && index < sizeof checks / sizeof *checks; index++) {
        if (strcmp(argv[1], checks[index].name)) continue;
        for (int round = 0; round < 4; round++) {
            flag = socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
            checks[index].run();
        }
        return 0;
    }
    return 2;
}
