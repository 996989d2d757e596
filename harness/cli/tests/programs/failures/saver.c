// An echo server with two more threads: one saves a counter every 50 ms, and one logs a tick as often.
// DEFECT=in-place saves without a temporary file, DEFECT=restless makes a restarted node work for ever, and with
// DEFECT=stale-lock a node never starts after a crash during its start. DEFECT=racy-recovery aborts if the ticker runs
// during a recovery, which makes no system call. DEFECT=eager also saves during the start, and DEFECT=counts logs a
// number that rises with every fifth save. DEFECT=checkpoint also syncs and renames another file, after 1.5 s without a crash.
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int has_defect(const char *name) { return getenv("DEFECT") && !strcmp(getenv("DEFECT"), name); }

// Returns -1 for a missing file, and 0 for an empty one.
static int load(const char *path) {
    char text[16] = "";
    int file = open(path, O_RDONLY);
    if (file < 0 || read(file, text, sizeof text - 1) < 0) return -1;
    close(file);
    return atoi(text);
}

__attribute__((noinline)) void save(int count) {
    int in_place = has_defect("in-place"), file = open(in_place ? "state" : "state.tmp", O_WRONLY | O_CREAT | O_TRUNC, 0600);
    dprintf(file, "%d", count);
    fsync(file);
    close(file);
    if (!in_place) rename("state.tmp", "state");
}

static void *saver(void *unused) {
    for (int count = 1;; count++) {
        usleep(50000);
        save(count);
        puts("saved");
        if (has_defect("checkpoint") && count == 30) {
            fsync(creat("checkpoint.tmp", 0600));
            rename("checkpoint.tmp", "checkpoint");
        }
        if (has_defect("counts")) printf("count %d\n", count / 5);
    }
    return unused;
}

static volatile int is_recovering, recoveries;

static void *ticker(void *unused) {
    for (; !is_recovering; usleep(50000)) puts("tick");
    abort();
    return unused;
}

__attribute__((noinline)) static void recover(void) { recoveries++; }

static void *worker(void *unused) {
    for (;; usleep(1000))
        for (int call = 0; call < 100; call++) sched_yield();
    return unused;
}

int main(void) {
    setlinebuf(stdout);
    cpu_set_t cpus;
    sched_getaffinity(0, sizeof cpus, &cpus);
    printf("cpus %d of %ld\n", CPU_COUNT(&cpus), sysconf(_SC_NPROCESSORS_ONLN));
    printf("found %d and %d\n", load("state"), load("state.tmp"));
    if (load("state") == 0) abort();
    if (has_defect("stale-lock")) {
        while (load("lock") >= 0) sleep(1);
        fsync(creat("lock", 0600));
        unlink("lock");
    }
    if (has_defect("eager")) save(1);
    pthread_t thread;
    if (has_defect("restless") && load("state") > 0) pthread_create(&thread, NULL, worker, NULL);
    pthread_create(&thread, NULL, saver, NULL);
    pthread_create(&thread, NULL, ticker, NULL);
    if (has_defect("racy-recovery")) {
        volatile int saved = load("state");
        usleep(20000);
        is_recovering = 1;
        if (saved > 0) recover();
        is_recovering = 0;
    }

    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8000)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) return 1;
    for (;;) {
        char request[1024] = "", path[256];
        int client = accept(listener, NULL, NULL);
        if (read(client, request, sizeof request - 1) > 0 && sscanf(request, "GET /%255s", path) == 1) {
            puts("request");
            for (char *space; (space = strstr(path, "%20")); memmove(space + 1, space + 3, strlen(space + 2))) *space = ' ';
            dprintf(client, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s", strlen(path), path);
        }
        close(client);
    }
}
