// Reads lines "CALL CLOCK MILLISECONDS". For each it prints "ready" after computing an absolute deadline,
// reads another line, prints "waiting" and waits for the deadline with that call. Then it prints how far
// the clock is past the deadline, in nanoseconds.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <mqueue.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

static long long now(clockid_t clock) {
    struct timespec t;
    clock_gettime(clock, &t);
    return t.tv_sec * 1000000000LL + t.tv_nsec;
}

// The thread that holds the priority-inheritance lock.
static _Atomic int lock_owner;

static void *own_the_lock(void *unused) {
    lock_owner = syscall(SYS_gettid);
    for (;;) pause();
    return unused;
}

// Kernels that lack a newer call get the classic one.
static void futex_wait(const char *call, clockid_t clock, const struct timespec *at) {
    uint32_t word = 0;
    uint64_t waiter[3] = {0, (uintptr_t)&word, 2 | FUTEX_PRIVATE_FLAG};
    int flags = FUTEX_PRIVATE_FLAG | (clock == CLOCK_REALTIME ? FUTEX_CLOCK_REALTIME : 0);
    errno = ENOSYS;
    if (!strcmp(call, "futex_waitv")) syscall(449, waiter, 1, 0, at, clock);
    if (!strcmp(call, "futex_wait")) syscall(455, &word, 0L, 0xffffffffL, 2 | FUTEX_PRIVATE_FLAG, at, clock);
    if (!strcmp(call, "lock_pi")) {
        word = lock_owner;
        syscall(SYS_futex, &word, clock == CLOCK_REALTIME ? FUTEX_LOCK_PI_PRIVATE : 13 | flags, 0, at);
        word = 0;
    }
    if (errno == ENOSYS) syscall(SYS_futex, &word, FUTEX_WAIT_BITSET | flags, 0, at, 0, FUTEX_BITSET_MATCH_ANY);
    assert(errno == ETIMEDOUT);
}

static sigset_t alarm_signal;

static void wait_until(const char *call, clockid_t clock, const struct timespec *at) {
    struct itimerspec timer = {.it_value = *at};
    char buffer[8];
    if (!strcmp(call, "clock_nanosleep")) {
        assert(clock_nanosleep(clock, TIMER_ABSTIME, at, 0) == 0);
    } else if (!strcmp(call, "cond")) {
        pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
        pthread_cond_t cond = PTHREAD_COND_INITIALIZER;
        pthread_mutex_lock(&mutex);
        assert(pthread_cond_clockwait(&cond, &mutex, clock, at) == ETIMEDOUT);
    } else if (!strcmp(call, "timerfd")) {
        int fd = timerfd_create(clock, 0);
        assert(timerfd_settime(fd, TFD_TIMER_ABSTIME, &timer, 0) == 0 && read(fd, buffer, 8) == 8);
        close(fd);
    } else if (!strcmp(call, "timer")) {
        timer_t id;
        assert(timer_create(clock, 0, &id) == 0 && timer_settime(id, TIMER_ABSTIME, &timer, 0) == 0);
        while (sigwaitinfo(&alarm_signal, 0) != SIGALRM) {}
        timer_delete(id);
    } else if (!strcmp(call, "mq")) {
        char name[32];
        struct mq_attr size = {.mq_maxmsg = 1, .mq_msgsize = 8};
        sprintf(name, "/duress-test-%d", getpid());
        mqd_t queue = mq_open(name, O_CREAT | O_RDWR, 0600, &size);
        mq_unlink(name);
        assert(mq_timedreceive(queue, buffer, 8, 0, at) < 0 && errno == ETIMEDOUT);
        mq_close(queue);
    } else {
        futex_wait(call, clock, at);
    }
}

// Prints the wall clock in seconds by each system call that bypasses the vDSO.
static void direct_reads(void) {
    struct timespec t;
    struct timeval tv;
    syscall(SYS_clock_gettime, CLOCK_REALTIME, &t);
    syscall(SYS_gettimeofday, &tv, 0);
    time_t returned = t.tv_sec, stored = t.tv_sec;
#ifdef SYS_time
    returned = syscall(SYS_time, &stored);
#endif
    printf("%ld %ld %ld %ld\n", t.tv_sec, tv.tv_sec, returned, stored);
}

int main(void) {
    char line[64], call[32];
    int clock;
    long long milliseconds;
    pthread_t owner;
    sigaddset(&alarm_signal, SIGALRM);
    sigprocmask(SIG_BLOCK, &alarm_signal, 0);
    pthread_create(&owner, 0, own_the_lock, 0);
    while (!lock_owner) sched_yield();
    setlinebuf(stdout);
    while (fgets(line, sizeof line, stdin)) {
        if (sscanf(line, "%31s %d %lld", call, &clock, &milliseconds) != 3) {
            direct_reads();
            continue;
        }
        long long deadline = now(clock) + milliseconds * 1000000;
        const struct timespec at = {deadline / 1000000000, deadline % 1000000000};
        puts("ready");
        assert(fgets(line, sizeof line, stdin));
        puts("waiting");
        wait_until(call, clock, &at);
        assert(*(volatile time_t *)&at.tv_sec == deadline / 1000000000);
        printf("%lld\n", now(clock) - deadline);
    }
}
