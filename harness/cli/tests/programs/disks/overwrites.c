// Overwrites and syncs files through every kind of descriptor, and prints each result with the file's content. The rounds
// repeat, because the simulator handles a call in the program itself only once its place is hot.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

enum { ROUNDS = 12, SIZE = 100000 };

static char data[SIZE], content[2 * SIZE];

static unsigned digest(const char *bytes, long length) {
    unsigned hash = 0;
    for (long at = 0; at < length; at++) hash = 31 * hash + (unsigned char)bytes[at];
    return hash;
}

static void print(const char *label, long result, int file, int reader) {
    result = result < 0 ? -errno : result;
    long position = lseek(file, 0, SEEK_CUR), length = pread(reader, content, sizeof content, 0);
    printf("%s: %ld, at %ld of %ld, %x\n", label, result, position, length, digest(content, length));
}

static void run_round(int round) {
    char name[16];
    snprintf(name, sizeof name, "file%d", round);
    int file = open(name, O_RDWR | O_CREAT, 0600), reader = open(name, O_RDONLY), path = open(name, O_PATH);
    for (int at = 0; at < SIZE; at++) data[at] = at * (round + 3) % 251;
    struct iovec pieces[] = {{data + 5, 1021}, {data, 0}, {data + 77, 3}, {data + 9, 5000}};

    print("fill", write(file, data, SIZE), file, reader);
    print("pwrite", pwrite(file, data + 1, 4099, 13), file, reader);
    print("pwritev", pwritev(file, pieces, 4, 7001), file, reader);
    print("large", pwrite(file, data + 2, SIZE - 10, 3), file, reader);
    print("empty", pwrite(file, data, 0, 5), file, reader);
    print("negative offset", pwrite(file, data, 8, -8), file, reader);
    print("bad address", pwrite(file, (char *)pieces[1].iov_len + 1, 8, 0), file, reader);
    print("read-only", pwrite(reader, data, 8, 0), reader, reader);
    lseek(file, 100, SEEK_SET);
    print("write", write(file, data + 3, 9), file, reader);
    print("writev", writev(file, pieces, 4), file, reader);
    print("up to the end", pwrite(file, data + 4, 50, SIZE - 50), file, reader);
    print("past the end", pwrite(file, data + 5, 50, SIZE - 49), file, reader);
    print("end", lseek(reader, 0, SEEK_END), reader, reader);
    print("fsync", fsync(file), file, reader);
    print("fdatasync", fdatasync(reader), reader, reader);
    print("fsync of a path", fsync(path), file, reader);

    // These fill the simulator's queue, because no other call comes between them.
    long total = 0;
    for (int at = 0; at < 40; at++) total += pwrite(file, data + at, 30000, 1000 * at);
    print("many", total, file, reader);

    lseek(file, 0, SEEK_SET);
    fcntl(file, F_SETFL, O_APPEND);
    print("append", write(file, data + 6, 20), file, reader);
    fcntl(file, F_SETFL, 0);

    char *mapping = mmap(NULL, SIZE, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    print("before the first page fault", pwrite(file, data + 7, 64, 0), file, reader);
    print("from its own mapping", pwrite(file, mapping, 64, 128), file, reader);
    print("mapped", digest(mapping, SIZE), file, reader);
    print("under a mapping", pwrite(file, data + 8, 64, 9000), file, reader);
    print("mapped", digest(mapping, SIZE), file, reader);
    munmap(mapping, SIZE);
    close(path);
    close(reader);
    close(file);
}

int main(void) {
    for (int round = 0; round < ROUNDS; round++) run_round(round);
    puts("finished");
}
