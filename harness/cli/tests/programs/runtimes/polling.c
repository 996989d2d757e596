// Polls a flag under each kind of lock, without a system call, and prints the number of polls.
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
    long polls = 0;
    for (int seen = 0; seen < 3; polls++) {
        int uses_mutex = seen != 1, uses_rwlock = seen != 0;
        if (uses_mutex) pthread_mutex_lock(&mutex);
        if (uses_rwlock) pthread_rwlock_rdlock(&rwlock);
        seen = stage;
        if (uses_rwlock && pthread_rwlock_unlock(&rwlock)) return 1;
        if (uses_mutex && pthread_mutex_unlock(&mutex)) return 1;
    }
    printf("%ld polls\n", polls);
    return pthread_join(thread, NULL);
}
