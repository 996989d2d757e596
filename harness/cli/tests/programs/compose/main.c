// The roles of the probe: serve, job, check, client and upstream.
#include "probe.h"
#include <ifaddrs.h>
#include <sys/stat.h>

// Counts in the container's writable layer, and returns the earlier value.
static int increment(const char *path) {
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT, 0666);
    int count = lseek(fd, 0, SEEK_END);
    dprintf(fd, "x");
    close(fd);
    return count;
}

static void record_addresses(void) {
    struct ifaddrs *all;
    if (getifaddrs(&all)) abort();
    for (struct ifaddrs *one = all; one; one = one->ifa_next)
        if (one->ifa_addr && one->ifa_addr->sa_family == AF_INET && !EQUAL(one->ifa_name, "lo"))
            record(inet_ntoa(((struct sockaddr_in *)one->ifa_addr)->sin_addr));
    freeifaddrs(all);
}

// The first `crashes` starts end at once with `status`.
static int serve(int crashes, int status) {
    record("start");
    if (increment("/state/starts") < crashes) {
        record("exit");
        return status;
    }
    record_addresses();
    listen_on("0.0.0.0", 7001);
    listen_on("127.0.0.1", 7002);
    int listener = listen_on("0.0.0.0", atoi(PORT));
    record("listen");
    for (int fd; (fd = accept(listener, NULL, NULL)) >= 0;) {
        char query[LINE];
        read_line(fd, query);
        FILE *reply = fdopen(fd, "w");
        if (*query) answer(query, reply);
        fclose(reply);
    }
    return 99;
}

// Jobs and checks take some time, so that their start and their end can be told apart.
static int job(int status) {
    record("start");
    usleep(300000);
    record("exit");
    return status;
}

static int check(int failures) {
    record("check");
    usleep(100000);
    int count = increment("/state/checks");
    if (count == failures) record("healthy");
    record("checked");
    return count < failures;
}

// Each line of the script is `ADDRESS PORT QUERY`. With ` => REPLY`, the query is repeated until it gets that reply.
static int client(const char *path) {
    FILE *script = fopen(path, "r");
    char line[LINE], address[LINE], port[LINE], query[LINE], reply[LINE];
    dprintf(1, "%s\n", path);
    while (fgets(line, sizeof line, script) && sscanf(line, "%s %s %[^\n]", address, port, query) == 3) {
        char *awaited = strstr(query, " => ");
        if (awaited) *awaited = 0;
        long began = now_ms();
        request(address, port, query, reply);
        while (awaited && !EQUAL(reply, awaited + 4) && now_ms() - began < TIMEOUT_MS) {
            usleep(1000 * (50 + (now_ms() - began) / 8));
            request(address, port, query, reply);
        }
        dprintf(1, "%s\n", reply);
        if (awaited && !EQUAL(reply, awaited + 4)) break;
    }
    return 0;
}

int main(int argc, char **argv) {
    umask(0);
    signal(SIGPIPE, SIG_IGN);
    if (argc == 4 && EQUAL(argv[1], "serve")) return serve(atoi(argv[2]), atoi(argv[3]));
    if (argc != 3) return 99;
    if (EQUAL(argv[1], "job")) return job(atoi(argv[2]));
    if (EQUAL(argv[1], "check")) return check(atoi(argv[2]));
    if (EQUAL(argv[1], "client")) return client(argv[2]);
    if (EQUAL(argv[1], "upstream")) refuse_all_names(argv[2]);
    return 99;
}
