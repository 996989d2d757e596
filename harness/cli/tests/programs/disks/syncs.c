// Overwrites and syncs a file every 10 ms, and prints each change of the result. A second descriptor syncs only after a
// failure has ended. A second file changes through a mapping. At its start, the program prints the numbers in both files.
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

enum { MAX_STEPS = 1000 };

int main(void) {
    int file = open("written", O_RDWR | O_CREAT, 0600), other = open("written", O_RDONLY);
    int mapped = open("mapped", O_RDWR | O_CREAT, 0600), number = 0, last_error = 0;
    if (ftruncate(file, sizeof number) || ftruncate(mapped, sizeof number) || fsync(file) || fsync(mapped)) return 1;
    int *mapping = mmap(NULL, sizeof number, PROT_READ | PROT_WRITE, MAP_SHARED, mapped, 0);
    if (pread(file, &number, sizeof number, 0) < 0) return 1;
    setlinebuf(stdout);
    printf("recovered %d\nmapped %d\n", number, *mapping);
    for (int step = 0; step < MAX_STEPS; step++, usleep(10000)) {
        *mapping = ++number;
        int failed = pwrite(file, &number, sizeof number, 0) < 0 || fdatasync(file) || fdatasync(mapped);
        int error = failed ? errno : 0;
        if (!failed) printf("synced %d\n", number);
        if (error != last_error) printf("error %d\n", error);
        if (!failed && last_error) printf("other %d\n", fdatasync(other) ? errno : 0);
        last_error = error;
    }
}
