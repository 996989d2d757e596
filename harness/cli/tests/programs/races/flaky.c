/* A test with two threads. Its argument selects a case:

   late-put    puts an item into a queue that has just been closed, which needs two preemptions
   lock-order  takes two locks in opposite orders
   correct     has no race
   fails       always fails
   sleeps      never ends, but is no deadlock
   one-thread  starts no thread */
#include <assert.h>
#include <pthread.h>
#include <stdbool.h>
#include <string.h>
#include <unistd.h>

static pthread_mutex_t first = PTHREAD_MUTEX_INITIALIZER, second = PTHREAD_MUTEX_INITIALIZER;
static volatile bool is_closed, has_queue = true;
static const char *name;

static void lock_both(pthread_mutex_t *outer, pthread_mutex_t *inner) {
    pthread_mutex_lock(outer);
    pthread_mutex_lock(inner); /* the inner lock */
    pthread_mutex_unlock(inner);
    pthread_mutex_unlock(outer);
}

static void put(void) {
    assert(has_queue); /* the late use */
}

static void *work(void *unused) {
    if (!strcmp(name, "late-put")) {
        /* Unless the main thread is held, it has closed the queue by now. */
        usleep(1000);
        if (!is_closed) put();
    } else if (!strcmp(name, "lock-order")) {
        lock_both(&second, &first);
    } else {
        lock_both(&first, &second);
    }
    return unused;
}

int main(int count, char **arguments) {
    name = arguments[count - 1];
    if (!strcmp(name, "one-thread")) return 0;
    while (!strcmp(name, "sleeps")) sleep(1);
    pthread_t thread;
    pthread_create(&thread, NULL, work, NULL);
    lock_both(&first, &second);
    is_closed = true;
    has_queue = false;
    pthread_join(thread, NULL);
    return !strcmp(name, "fails");
}
