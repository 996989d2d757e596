// Executes the steps of sequence.rs from standard input in the given directory, and prints one line for each.
// Offsets and lengths count cells of 128 bytes. A file's permissions identify it, because inode numbers are reused.
#define _GNU_SOURCE
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

enum { CELL = 128, MAX_BYTES = 1 << 20, SLOTS = 8 };

static char buffer[MAX_BYTES] __attribute__((aligned(4096)));
static int slots[SLOTS];
static int has_fine_times;

static char *word(void) { return strtok(NULL, " \n"); }
static long number(void) { return atol(word()); }
static long cells(void) { return CELL * number(); }

// Makes the next write change the file's time, which decides whether ext4's fsync commits the journal.
static void age(int file) {
    struct stat status;
    fstat(file, &status);
    if (!has_fine_times) usleep(10000);
}

// Prints a character for each cell: its bytes' common value, a dot for zeros, or "!" if they differ.
static void print_cells(const char *path) {
    int file = open(path, O_RDONLY);
    long length = read(file, buffer, MAX_BYTES);
    if (length % CELL != 0) putchar('!');
    for (char *cell = buffer; cell < buffer + length; cell += CELL) {
        putchar(memcmp(cell, cell + 1, CELL - 1) ? '!' : *cell ? *cell : '.');
    }
    close(file);
}

// Prints PARENT,NAME,ID for each entry, and a file's cells after another comma.
static void print_tree(const char *directory, int id) {
    struct dirent **entries;
    int count = scandir(directory, &entries, NULL, alphasort);
    for (int at = 0; at < count; at++) {
        char path[1024], *name = entries[at]->d_name;
        struct stat status;
        snprintf(path, sizeof path, "%s/%s", directory, name);
        if (name[0] == '.' || stat(path, &status) != 0) continue;
        printf("%d,%s,%d%s", id, name, status.st_mode & 077, S_ISDIR(status.st_mode) ? " " : ",");
        if (S_ISDIR(status.st_mode)) {
            print_tree(path, status.st_mode & 077);
        } else {
            print_cells(path);
            putchar(' ');
        }
    }
}

static long write_cells(int file) {
    long offset = cells(), length = cells();
    memset(buffer, number(), length);
    age(file);
    long written = pwrite(file, buffer, length, offset);
    return written < 0 ? -1 : written / CELL;
}

// Stores into a mapping as far as the file reaches, and syncs another range of it.
static long store_cells(int file) {
    long offset = cells(), length = cells(), value = number(), sync_offset = cells(), sync_length = cells();
    long size = lseek(file, 0, SEEK_END);
    char *memory = mmap(NULL, MAX_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (memory == MAP_FAILED) return -1;
    if (offset + length > size) length = offset < size ? size - offset : 0;
    age(file);
    memset(memory + offset, value, length);
    // The store has taken effect even if the sync fails.
    long result = length / CELL + (msync(memory + sync_offset, sync_length, MS_SYNC) < 0 ? 1000 : 0);
    munmap(memory, MAX_BYTES);
    return result;
}

#define IS(name) (strcmp(step, name) == 0)

static long on_descriptor(const char *step, int *slot) {
    int file = *slot;
    if (IS("open") || IS("close")) {
        close(file);
        *slot = -1;
        if (IS("close")) return 0;
        char *path = word();
        int flags = number();
        *slot = open(path, O_RDWR | O_CREAT | flags, 0700 | number());
        return *slot < 0 ? -1 : 0;
    }
    if (IS("write")) return write_cells(file);
    if (IS("fsync")) return fsync(file);
    if (IS("fdatasync")) return fdatasync(file);
    if (IS("syncfs")) return syncfs(file);
    if (IS("sync_file_range")) return sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE);
    if (IS("writeback")) return sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
    age(file);
    if (IS("truncate")) return ftruncate(file, cells());
    long offset = cells(), length = cells();
    return fallocate(file, number(), offset, length);
}

static long on_path(const char *step, const char *path) {
    if (IS("mkdir")) return mkdir(path, 0700 | number());
    if (IS("remove")) return remove(path);
    if (IS("link")) return link(path, word());
    if (IS("rename")) return rename(path, word());
    if (IS("exchange")) return renameat2(AT_FDCWD, path, AT_FDCWD, word(), RENAME_EXCHANGE);
    if (IS("sync") || IS("list")) {
        IS("sync") ? sync() : print_tree(path, 0);
        return 0;
    }
    int file = open(path, IS("store") ? O_RDWR : O_DIRECTORY);
    if (file < 0) return -1;
    long result = IS("store") ? store_cells(file) : fsync(file);
    close(file);
    return result;
}

int main(int count, char **arguments) {
    if (count != 2 || chdir(arguments[1]) != 0) return 2;
    struct utsname system;
    uname(&system);
    has_fine_times = strverscmp(system.release, "6.13") >= 0 || getenv("IGNORE_TIMES");
    memset(slots, -1, sizeof slots);
    umask(0);
    for (char line[256]; fgets(line, sizeof line, stdin); fflush(stdout)) {
        char *step = strtok(line, " "), *subject = word();
        long result = isdigit(*subject) ? on_descriptor(step, &slots[atoi(subject)]) : on_path(step, subject);
        printf("%ld\n", result < 0 ? -errno : result);
    }
}
