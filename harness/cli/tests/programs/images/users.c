/* Makes random calls on user IDs and file owners, and prints every result. Usage: users SEQUENCES */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static uint64_t state;

static unsigned draw(unsigned bound) {
    state = state * 6364136223846793005u + 1442695040888963407u;
    return (state >> 33) % bound;
}

static int id(void) {
    static const int ids[] = {-1, -1, 0, 0, 70, 999, 65534};
    return ids[draw(sizeof ids / sizeof *ids)];
}

#define CALL(call) printf("%s %d %d %d: %d;", #call, a, b, c, (call) < 0 ? errno : 0); break

static void change(void) {
    int a = id(), b = id(), c = id();
    gid_t groups[] = {999, 70};
    const char *names[] = {"a", "b", "group/c"}, *name = names[draw(3)];
    switch (draw(17)) {
    case 0: CALL(syscall(SYS_setuid, a));
    case 1: CALL(syscall(SYS_setgid, a));
    case 2: CALL(syscall(SYS_setreuid, a, b));
    case 3: CALL(syscall(SYS_setregid, a, b));
    case 4: CALL(syscall(SYS_setresuid, a, b, c));
    case 5: CALL(syscall(SYS_setresgid, a, b, c));
    case 6: CALL(syscall(SYS_setgroups, draw(3), groups));
    case 7: case 8: CALL(open(name, O_CREAT | O_EXCL | O_WRONLY, 0666));
    case 9: CALL(mkdir(name, 0777));
    case 10: CALL(symlink("a", "b"));
    case 11: CALL(rename("a", name));
    case 12: CALL(remove(name));
    case 13: CALL(chown(name, a, b));
    case 14: CALL(lchown(name, a, b));
    case 15: CALL(fchown(open(name, O_RDONLY), a, b));
    default: {
        fflush(stdout);
        pid_t child = fork();
        if (child > 0) _exit(waitpid(child, NULL, 0) < 0);
    }
    }
    for (int at = 0; at < 3; at++) {
        struct stat file;
        if (draw(2) && lstat(names[at], &file) == 0) printf(" %s=%u:%u", names[at], file.st_uid, file.st_gid);
    }
}

static void print_credentials(void) {
    unsigned users[3], groups[3], others[2] = {0};
    struct ucred peer;
    socklen_t length = sizeof peer;
    int pair[2], count = getgroups(2, others);
    getresuid(users, users + 1, users + 2);
    getresgid(groups, groups + 1, groups + 2);
    socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    getsockopt(pair[0], SOL_SOCKET, SO_PEERCRED, &peer, &length);
    printf(" users %u %u %u %u %u", getuid(), geteuid(), users[0], users[1], users[2]);
    printf(" groups %u %u %u %u %u", getgid(), getegid(), groups[0], groups[1], groups[2]);
    printf(" others %d %u %u peer %u:%u\n", count, others[0], others[1], peer.uid, peer.gid);
}

int main(int count, char **arguments) {
    umask(0);
    for (int seed = 0; count == 2 && seed < atoi(arguments[1]); seed++) {
        char directory[] = "users-XXXXXX";
        if (fork() == 0) {
            if (!mkdtemp(directory) || chmod(directory, 0777) || chdir(directory) || setgroups(0, NULL)) return 1;
            if (mkdir("group", 0777) || chown("group", 0, 70) || chmod("group", 02777)) return 1;
            state = seed;
            for (int step = 0; step < 20; step++) {
                printf("%d.%d ", seed, step);
                change();
                print_credentials();
            }
            return 0;
        }
        wait(NULL);
    }
    return 0;
}
