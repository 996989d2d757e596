/* A register store over HTTP, whose data is a mapped file. $DEFECT selects how it misbehaves after a restart. */
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { MAX_KEYS = 500, MAX_CONNECTIONS = 200 };

static struct {
    int starts, count;
    struct { char key[32], value[32]; } cells[MAX_KEYS];
} *disk;

static time_t started;

static int has(const char *defect) {
    return disk->starts > 1 && strstr(getenv("DEFECT"), defect);
}

/* Answers `GET /KEY` or `PUT /KEY/VALUE`. Returns 0 once the connection is closed. */
static int serve(int connection) {
    char text[1024] = "", key[32] = "", value[32] = "";
    if (read(connection, text, sizeof text - 1) <= 0) return 0;
    int writes = sscanf(text, "%*s /%31[^/ ]/%31s", key, value) == 2, at = 0;
    int is_electing = has("elects-slowly") && time(0) < started + 3;
    writes &= !is_electing;
    while (at < disk->count && strcmp(disk->cells[at].key, key)) at++;
    if (writes && at == disk->count) strcpy(disk->cells[disk->count++].key, key);
    if (writes) strcpy(disk->cells[at].value, value);
    /* This defect needs a long time without a restart. */
    if (strstr(getenv("DEFECT"), "ages") && time(0) > started + 4) disk->count = 0;
    int status = has("leaderless") || is_electing ? 503 : at < disk->count ? 200 : 404;
    const char *body = status == 200 ? disk->cells[at].value : "";
    int length = sprintf(text, "HTTP/1.1 %d X\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(body), body);
    send(connection, text, length, MSG_NOSIGNAL);
    return 1;
}

/* Logs an error every 50 ms in another process, from `delay` microseconds on. */
static void retry(int times, int delay) {
    if (fork()) return;
    usleep(delay);
    for (int attempt = 0; attempt != times; attempt++) {
        fprintf(stderr, "attempt %d: cannot catch up\n", attempt);
        usleep(50000);
    }
    pause();
}

/* Counts and logs the runs in the directory $RUNS, which is outside the simulation. */
static long count_runs(void) {
    int file = openat(open(getenv("RUNS"), O_DIRECTORY), "runs", O_WRONLY | O_APPEND | O_CREAT, 0600);
    long runs = write(file, "x", 1) == 1 ? lseek(file, 0, SEEK_CUR) : -1;
    fprintf(stderr, "run %ld\n", runs);
    return runs;
}

static sigjmp_buf refused;

static void give_up(int signal) {
    siglongjmp(refused, signal);
}

/* A wild write to the simulator's state, behind its first page. Returns whether the memory was writable. */
static int overwrite(size_t offset, size_t length) {
    signal(SIGSEGV, give_up);
    if (sigsetjmp(refused, 1)) return 0;
    memset((char *)0x7f0000021000 + offset, 0xa5, length);
    return 1;
}

int main(void) {
    int file = open("data", O_RDWR | O_CREAT, 0600), on = 1, open_count = 1;
    if (ftruncate(file, sizeof *disk)) return 1;
    disk = mmap(0, sizeof *disk, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    disk->starts++;
    started = time(0);
    if (has("panics")) fputs("thread 'a' panicked at a.rs:1:1:\none\nthread 'b' panicked at a.rs:2:1:\ntwo\n", stderr);
    if (has("needs-uring") && syscall(SYS_io_uring_setup, 1, (char[120]){0}) < 0) return 1;
    if (has("tries-uring")) syscall(SYS_io_uring_setup, 1, (char[120]){0}), alarm(3);
    if (has("exits")) return fputs("fatal: segment 7 is corrupt\n", stderr), 1;
    if (has("wrecks")) overwrite(0, 4 << 20);
    /* This byte is unused, so the lost data stands for the damage. */
    if (has("scribbles") && overwrite(4 << 20, 1)) disk->count = 0;
    if (has("forgets")) disk->count = 0;
    if (has("varies") && count_runs() == 1) disk->count = 0;
    if (has("freezes-once") && count_runs() == 1) pause();
    if (has("retries")) retry(-1, 0);
    if (has("catches-up")) retry(50, 0);
    if (strstr(getenv("DEFECT"), "chronic")) retry(-1, disk->starts > 1 ? 0 : 700000);
    if (has("storms") && !fork())
        for (int sink = open("/dev/null", O_WRONLY);; usleep(1000))
            for (int i = 0; i < 64; i++) write(sink, "", 1);
    fprintf(stderr, "became %s\n", has("leaderless") ? "follower" : "leader");

    struct pollfd sockets[MAX_CONNECTIONS] = {{socket(AF_INET, SOCK_STREAM, 0), POLLIN}};
    struct sockaddr_in address = {AF_INET, htons(8000)};
    setsockopt(sockets[0].fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(sockets[0].fd, (void *)&address, sizeof address) || listen(sockets[0].fd, 50)) return 1;
    for (;;) {
        if (poll(sockets, open_count, -1) < 0) continue;
        for (int i = open_count - 1; i > 0; i--) {
            if (!sockets[i].revents || serve(sockets[i].fd)) continue;
            close(sockets[i].fd);
            sockets[i] = sockets[--open_count];
        }
        if (sockets[0].revents) sockets[open_count++] = (struct pollfd){accept(sockets[0].fd, 0, 0), POLLIN};
    }
}
