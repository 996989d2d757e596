// Checks the rules of pid_namespaces(7) as PID 1 of a container, and then ends in the way that its argument names.
#define _GNU_SOURCE
#include <errno.h>
#include <glob.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : (printf("line %d: %s\n", __LINE__, #condition), exit(99)))

static pthread_mutex_t mutex;

static int first_number(const char *path) {
    int number = 0;
    FILE *file = fopen(path, "r");
    CHECK(file && fscanf(file, "%d", &number) == 1 && !fclose(file));
    return number;
}

static void *second_thread(void *unused) {
    struct stat tasks;
    CHECK(first_number("/proc/thread-self/stat") == gettid());
    CHECK(!stat("/proc/1/task", &tasks) && tasks.st_nlink == 4);
    CHECK(!pthread_mutex_lock(&mutex) && !pthread_mutex_unlock(&mutex));
    CHECK(!setpriority(PRIO_PROCESS, gettid(), 19) && getpriority(PRIO_PROCESS, 0) == 19);
    clockid_t clock;
    timer_t timer;
    struct timespec time;
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGALRM, ._sigev_un._tid = gettid()};
    CHECK(!pthread_getcpuclockid(pthread_self(), &clock) && !clock_gettime(clock, &time));
    CHECK(!timer_create(CLOCK_MONOTONIC, &event, &timer));
    return NULL;
}

static void *idle_thread(void *unused) {
    for (;;) pause();
}

static void check_threads(void) {
    pthread_t thread;
    pthread_mutexattr_t attributes;
    pthread_mutexattr_init(&attributes);
    pthread_mutexattr_setprotocol(&attributes, PTHREAD_PRIO_INHERIT);
    CHECK(!pthread_mutex_init(&mutex, &attributes) && !pthread_mutex_lock(&mutex));
    CHECK(!pthread_create(&thread, NULL, second_thread, NULL));
    // So many calls from one place run in the simulator's shim.
    for (int round = 0; round < 200; round++) usleep(1);
    CHECK(!pthread_mutex_unlock(&mutex) && !pthread_join(thread, NULL));
}

static void check_children(void) {
    int status, child = fork();
    if (!child) {
        CHECK(getppid() == 1 && !kill(1, SIGKILL) && !kill(1, SIGTERM) && !setpgid(0, 0));
        raise(SIGSTOP);
        if (!fork()) pause();
        _exit(5);
    }
    CHECK(waitpid(child, &status, WUNTRACED) == child && WIFSTOPPED(status));
    CHECK(!kill(-child, SIGCONT) && waitpid(child, &status, 0) == child && WEXITSTATUS(status) == 5);
    // The grandchild is now a child of this process.
    CHECK(!kill(-1, SIGKILL) && wait(&status) == child + 1 && WTERMSIG(status) == SIGKILL);
    CHECK(kill(child + 2, SIGTERM) && errno == ESRCH);
}

int main(int count, char **arguments) {
    glob_t processes;
    struct ucred peer;
    socklen_t size = sizeof peer;
    int pair[2];
    setlinebuf(stdout);
    CHECK(getpid() == 1 && getppid() == 0 && first_number("/proc/self/stat") == 1);
    CHECK(!glob("/proc/[0-9]*", 0, NULL, &processes) && processes.gl_pathc == 1);
    CHECK(!socketpair(AF_UNIX, SOCK_STREAM, 0, pair));
    CHECK(!getsockopt(pair[0], SOL_SOCKET, SO_PEERCRED, &peer, &size) && peer.pid == 1);
    CHECK(!raise(SIGTERM) && !kill(1, SIGSEGV));
    check_threads();
    check_children();
    // Other processes and threads must end with this one.
    if (!fork()) pause();
    pthread_t threads[4];
    for (int index = 0; index < 4; index++) CHECK(!pthread_create(&threads[index], NULL, idle_thread, NULL));
    puts("all checks passed");
    if (!strcmp(arguments[1], "abort")) abort();
    if (!strcmp(arguments[1], "fault")) *(volatile int *)0 = 0;
    return 7;
}
