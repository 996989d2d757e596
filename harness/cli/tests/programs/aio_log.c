/* Appends numbered blocks to a preallocated log through Linux AIO, reports each step, and ends after a restart. */

#define _GNU_SOURCE
#include <assert.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { BLOCK = 4096, LOG_SIZE = 64 << 20 };

/* The kernel's `struct aio_ring`. */
struct ring {
    unsigned id, slots, head, tail, magic, features[2], header_length;
    struct io_event events[];
};

static _Alignas(BLOCK) long block[BLOCK / sizeof(long)];
static aio_context_t context;

static long microseconds(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

/* Waits on the eventfd, and takes the event from the ring or, for every other block, by a system call. */
static long transfer(int log, int done, int opcode, int flags, long number)
{
    struct iocb request = {.aio_data = number, .aio_rw_flags = flags, .aio_lio_opcode = opcode, .aio_fildes = log,
                           .aio_buf = (long)block, .aio_nbytes = BLOCK, .aio_offset = number * BLOCK,
                           .aio_flags = IOCB_FLAG_RESFD, .aio_resfd = done};
    struct iocb *requests[] = {&request};
    volatile struct ring *ring = (struct ring *)context;
    struct io_event event;
    eventfd_t count;
    assert(syscall(SYS_io_submit, context, 1, requests) == 1);
    assert(eventfd_read(done, &count) == 0 && count == 1);
    if (number % 2) {
        assert(ring->magic == 0xa10a10a1 && ring->head != ring->tail);
        event = ring->events[ring->head];
        ring->head = (ring->head + 1) % ring->slots;
    } else {
        assert(syscall(SYS_io_getevents, context, 1, 1, &event, NULL) == 1);
    }
    assert(event.data == (unsigned long)number && event.obj == (unsigned long)&request);
    return event.res;
}

int main(void)
{
    setvbuf(stdout, NULL, _IOLBF, 0);
    int log = open("blocks", O_RDWR | O_CREAT | O_DIRECT, 0600), done = eventfd(0, 0);
    long number = 0;
    assert(log >= 0 && syscall(SYS_io_setup, 1, &context) == 0);
    if (lseek(log, 0, SEEK_END) > 0) {
        while (transfer(log, done, IOCB_CMD_PREAD, 0, number) == BLOCK && block[0] == number + 1) {
            number++;
        }
        printf("recovered %ld\n", number);
        return syscall(SYS_io_destroy, context);
    }
    struct stat status;
    assert(fallocate(log, 0, 0, LOG_SIZE) == 0 && fsync(log) == 0 && fsync(open(".", O_RDONLY)) == 0);
    assert(fstat(log, &status) == 0 && status.st_size == LOG_SIZE && status.st_blocks * 512 >= LOG_SIZE);
    int marker = open("marker", O_WRONLY | O_CREAT | O_DSYNC, 0600);
    long opened = microseconds();
    assert(write(marker, "x", 1) == 1);
    printf("took %ld\n", microseconds() - opened);
    while (number < LOG_SIZE / BLOCK) {
        long began = microseconds();
        block[0] = number + 1;
        printf("submitted %ld\n", number + 1);
        long result = transfer(log, done, IOCB_CMD_PWRITE, RWF_DSYNC, number);
        if (result == BLOCK) {
            printf("took %ld\ncompleted %ld\n", microseconds() - began, ++number);
        } else {
            printf("failed %ld\n", -result);
        }
        usleep(20000);
    }
}
