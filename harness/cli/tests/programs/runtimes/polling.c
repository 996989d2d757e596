// Polls a flag under locks, without a system call, and prints the number of polls.
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_rwlock_t rwlock = PTHREAD_RWLOCK_INITIALIZER;
static int stage;

static void *advance(void *unused) {
    for (int round = 0; round < 3; round++) {
        usleep(20000);
        pthread_mutex_lock(&mutex);
        pthread_rwlock_wrlock(&rwlock);
        stage++;
        pthread_rwlock_unlock(&rwlock);
        pthread_mutex_unlock(&mutex);
    }
    return NULL;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, NULL, advance, NULL);
    // The I/O threads of Redis wait like this, without counting.
    while (!*(volatile int *)&stage) {
        for (register int spins = 0; spins < 1000000 && !*(volatile int *)&stage; spins++) {}
        pthread_mutex_lock(&mutex);
        pthread_mutex_unlock(&mutex);
    }
    long polls = 0;
    for (int seen = 1; seen < 3; polls++) {
        int is_nested = seen == 2;
        if (is_nested) pthread_mutex_lock(&mutex);
        pthread_rwlock_rdlock(&rwlock);
        seen = stage;
        if (pthread_rwlock_unlock(&rwlock)) return 1;
        if (is_nested) pthread_mutex_unlock(&mutex);
    }
    printf("%ld polls\n", polls);
    return pthread_join(thread, NULL);
}
