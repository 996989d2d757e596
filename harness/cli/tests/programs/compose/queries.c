// The queries that a service answers. Replies leave out values that vary under Docker, such as addresses.
#include "probe.h"
#include <glob.h>
#include <resolv.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>

static const char *yes_no(int condition) { return condition ? "yes" : "no"; }

static int compare_lines(const void *a, const void *b) { return strcmp(a, b); }

static void print_sorted(char lines[][LINE], int count, FILE *reply) {
    qsort(lines, count, LINE, compare_lines);
    if (!count) fputs("unknown name", reply);
    for (int i = 0; i < count; i++) fprintf(reply, "%s%s", i ? " | " : "", lines[i]);
}

// Returns the contents, or the error, until the next call.
static char *read_file(const char *path) {
    static char text[8192];
    memset(text, 0, sizeof text);
    int fd = open(path, O_RDONLY);
    if (fd < 0 || read(fd, text, sizeof text - 2) < 0) strcpy(text, strerror(errno));
    close(fd);
    return text;
}

// Sends a query to every replica.
static void forward(const char *name, const char *query, FILE *reply) {
    char addresses[MAX_REPLICAS][LINE], replies[MAX_REPLICAS][LINE];
    int count = resolve(name, addresses);
    for (int i = 0; i < count; i++) request(addresses[i], PORT, query, replies[i]);
    print_sorted(replies, count, reply);
}

static void look_up(const char *name, FILE *reply) {
    char addresses[MAX_REPLICAS][LINE], owners[MAX_REPLICAS][LINE];
    int count = resolve(name, addresses);
    for (int i = 0; i < count; i++) strcpy(owners[i], owner_of(addresses[i]));
    print_sorted(owners, count, reply);
}

// Bypasses /etc/hosts, as nginx's resolver does.
static void query_dns(const char *name, int type, FILE *reply) {
    unsigned char query[LINE], response[LINE];
    int length = res_mkquery(0, name, C_IN, type, NULL, 0, NULL, query, sizeof query);
    length = res_send(query, length, response, sizeof response);
    ns_msg message;
    ns_rr first;
    if (length < 0 || ns_initparse(response, length, &message)) {
        fputs("no response", reply);
        return;
    }
    fprintf(reply, "code %d, %d records", response[3] & 15, ns_msg_count(message, ns_s_an));
    if (!ns_parserr(&message, ns_s_an, 0, &first)) fprintf(reply, ", TTL %u", first.ttl);
}

// Tries the port that no service exposes, at each address.
static int can_reach(const char *service, int timeout_ms) {
    for (long deadline = now_ms() + timeout_ms; now_ms() < deadline; usleep(20000)) {
        for (int i = 0; address_of(service, i); i++) {
            int fd = dial(address_of(service, i), "7001", 200);
            if (fd >= 0) return !close(fd);
        }
    }
    return 0;
}

static int has_word(const char *path, const char *wanted) {
    for (char *word = strtok(read_file(path), " \t\n"); word; word = strtok(NULL, " \t\n"))
        if (EQUAL(word, wanted)) return 1;
    return 0;
}

static void describe_proc(FILE *reply) {
    glob_t found = {0};
    int servers = 0;
    glob("/proc/[0-9]*/cmdline", 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) servers += !memcmp(read_file(found.gl_pathv[i]), "/probe\0serve", 12);
    globfree(&found);
    fprintf(reply, "%d servers, own PID %s", servers, yes_no(atoi(read_file("/proc/self/stat")) == getpid()));
    fprintf(reply, ", first %s", yes_no(EQUAL(read_file("/proc/1/cmdline"), "/probe")));
}

static int adopts_orphans(void) {
    pid_t child = fork();
    if (!child) _exit(fork() < 0);
    waitpid(child, NULL, 0);
    return wait(NULL) > 0;
}

static void describe_streams(FILE *reply) {
    for (int fd = 0; fd < 3; fd++) {
        struct stat status = {0};
        fstat(fd, &status);
        fputs(S_ISFIFO(status.st_mode) ? "pipe " : S_ISCHR(status.st_mode) ? "device " : "other ", reply);
    }
}

static void describe_file(const char *path, FILE *reply) {
    struct stat status;
    if (stat(path, &status)) fputs(strerror(errno), reply);
    else fprintf(reply, "%d:%d %o", status.st_uid, status.st_gid, status.st_mode);
}

static void describe_mount(const char *path, FILE *reply) {
    struct statvfs status;
    if (statvfs(path, &status)) fputs(strerror(errno), reply);
    else fprintf(reply, "read-only %s, noexec %s", yes_no(status.f_flag & ST_RDONLY), yes_no(status.f_flag & ST_NOEXEC));
}

static void write_file(const char *path, FILE *reply) {
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0666);
    fputs(fd < 0 || dprintf(fd, "probe wrote %s\n", path) < 0 ? strerror(errno) : "written", reply);
    close(fd);
}

static void describe_limit(FILE *reply) {
    struct rlimit limit;
    getrlimit(RLIMIT_NOFILE, &limit);
    // The default comes from the daemon.
    if (limit.rlim_cur > 10000) fputs("over 10000", reply);
    else fprintf(reply, "%llu of %llu", limit.rlim_cur, limit.rlim_max);
}

void answer(const char *query, FILE *reply) {
    char a[LINE], b[LINE], c[LINE];
    int m, n;
    if (sscanf(query, "in %s %[^\n]", a, b) == 2) forward(a, b, reply);
    else if (EQUAL(query, "name")) fputs(getenv("SERVICE"), reply);
    else if (EQUAL(query, "pid")) fprintf(reply, "first %s, parent %d", yes_no(getpid() == 1), getppid());
    else if (EQUAL(query, "session")) fprintf(reply, "%d, group leader %s", getsid(0), yes_no(getpgrp() == getpid()));
    else if (EQUAL(query, "proc")) describe_proc(reply);
    else if (EQUAL(query, "orphans")) fputs(yes_no(adopts_orphans()), reply);
    else if (EQUAL(query, "sigterm")) fputs(getpid() == 1 && !kill(1, SIGTERM) ? "survived" : "not sent", reply);
    else if (EQUAL(query, "streams")) describe_streams(reply);
    else if (EQUAL(query, "nofile")) describe_limit(reply);
    else if (sscanf(query, "descriptor %d", &n) == 1) fputs(yes_no(dup2(1, n) == n && !close(n)), reply);
    else if (sscanf(query, "resolve %s", a) == 1) look_up(a, reply);
    else if (sscanf(query, "dns-a %s", a) == 1) query_dns(a, T_A, reply);
    else if (sscanf(query, "dns-ipv6 %s", a) == 1) query_dns(a, T_AAAA, reply);
    else if (sscanf(query, "reach %s %d", a, &n) == 2) fputs(yes_no(can_reach(a, n)), reply);
    else if (sscanf(query, "grep %s %s", a, b) == 2) fputs(yes_no(has_word(a, b)), reply);
    else if (sscanf(query, "stat %s", a) == 1) describe_file(a, reply);
    else if (sscanf(query, "mount %s", a) == 1) describe_mount(a, reply);
    else if (sscanf(query, "read %s", a) == 1) fputs(read_file(a), reply);
    else if (sscanf(query, "write %s", a) == 1) write_file(a, reply);
    else if (sscanf(query, "count %s %s", a, b) == 2) fprintf(reply, "%d", count_events(a, b));
    else if (sscanf(query, "happened %s %s %d", a, b, &n) == 3) fputs(yes_no(count_events(a, b) >= n), reply);
    else if (sscanf(query, "after %s %s %d starts %s", a, b, &n, c) == 4)
        fputs(yes_no(count_events(b, a) > n && event_time(b, a, n) <= event_time(c, "start", 0)), reply);
    else if (sscanf(query, "delay %s %d %s %d of %s", a, &m, b, &n, c) == 5)
        fprintf(reply, "%ld", event_time(c, b, n) - event_time(c, a, m));
    else if (sscanf(query, "exit %d", &n) == 1) exit(n);
    else abort();
}
