/* Linux AIO as blocking writes, because the simulator has no AIO. Linked into the server, it replaces syscall(2).
 * Refusing RWF_NOWAIT makes libraft submit each write on a worker thread and wait for it there, as it does on ZFS. */

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static __thread struct io_event completion;

static long submit(const struct iocb *request)
{
    int fd = (int)request->aio_fildes;
    if (request->aio_rw_flags & RWF_NOWAIT) {
        errno = EOPNOTSUPP;
        return -1;
    }
    completion.res = pwritev(fd, (struct iovec *)request->aio_buf, (int)request->aio_nbytes, request->aio_offset);
    if (completion.res < 0 || fdatasync(fd) != 0) {
        completion.res = -errno;
    }
    return 1;
}

long syscall(long number, ...)
{
    long args[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++) {
        args[i] = va_arg(list, long);
    }
    va_end(list);

    switch (number) {
    case SYS_io_setup:
        *(aio_context_t *)args[1] = 1;
        return 0;
    case SYS_io_destroy:
        return 0;
    case SYS_io_submit:
        return submit(*(struct iocb **)args[2]);
    case SYS_io_getevents:
        *(struct io_event *)args[3] = completion;
        return 1;
    }
    long (*next)(long, ...) = dlsym(RTLD_NEXT, "syscall");
    return next(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}
