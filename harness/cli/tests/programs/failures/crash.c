/* Accepts connections, and after 300 ms crashes in the way that $CRASH names. */
#include <arpa/inet.h>
#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int *volatile missing;
static void (*volatile callback)(void);
static volatile int calls;

static inline __attribute__((always_inline)) void store(int value) { *missing = value; }

/* The increments keep the calls from becoming jumps. */
#define FUNCTION(name, body) __attribute__((noinline)) void name(void) { body; calls++; }
FUNCTION(apply_entry, store(1))
FUNCTION(install_snapshot, *missing = 2)
FUNCTION(check_index, assert(missing))
FUNCTION(notify, callback())

static void report(int number) {
    signal(number, SIG_DFL);
    raise(number);
}

static void on_alarm(int number) {
    install_snapshot();
    calls += number;
}

__attribute__((noinline)) void *dispatch(void *crash) {
    if (!strcmp(crash, "handled")) sigaction(SIGSEGV, &(struct sigaction){.sa_handler = report, .sa_flags = SA_NODEFER}, 0);
    if (!strcmp(crash, "in-handler")) signal(SIGALRM, on_alarm), raise(SIGALRM);
    if (!strcmp(crash, "snapshot")) install_snapshot();
    if (!strcmp(crash, "assert")) check_index();
    if (!strcmp(crash, "null-call")) notify();
    if (strcmp(crash, "none")) apply_entry();
    return 0;
}

int main(void) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 128)) return 1;
    usleep(300000);
    pthread_t thread;
    pthread_create(&thread, 0, dispatch, getenv("CRASH"));
    pause();
}
