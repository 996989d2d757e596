// Spins until another thread has had a mutex, which it releases only for a moment in each round.
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static int is_done;

static void *finish(void *unused) {
    usleep(5000);
    pthread_mutex_lock(&mutex);
    is_done = 1;
    pthread_mutex_unlock(&mutex);
    return NULL;
}

int main(void) {
    pthread_t thread;
    pthread_mutex_lock(&mutex);
    pthread_create(&thread, NULL, finish, NULL);
    while (!is_done) {
        // The simulator deschedules a spinning thread here.
        __builtin_ia32_pause();
        pthread_mutex_unlock(&mutex);
        pthread_mutex_lock(&mutex);
    }
    puts("no more polls");
    return pthread_join(thread, NULL);
}
