"""Calls on files from places that make many calls. The simulator runs those without stopping the thread."""

import resource

from files import IO_DESTROY, IO_GETEVENTS, IO_SETUP, IO_SUBMIT
from support import *

REPEATS = 50
IN_ACCESS, IN_MODIFY, IN_OPEN = 1, 2, 0x20


def _repeat(call, *arguments):
    """Returns the different results of a call."""
    return {attempt(call, *arguments) for _ in range(REPEATS)}


def _size(path, directory=None):
    return os.stat(path, dir_fd=directory).st_size


def _first_word(path, directory=None):
    fd = os.open(path, os.O_RDONLY, dir_fd=directory)
    try:
        return os.read(fd, 99).split()[0]
    finally:
        os.close(fd)


def writes_update_the_time():
    fd = create()
    yield _repeat(os.write, fd, b"x"), os.utime("file", (5, 9)), _repeat(os.write, fd, b""), os.stat("file").st_mtime
    yield _repeat(os.pread, fd, 2, 0), os.stat("file").st_mtime
    yield os.write(fd, b"y"), -1 < time.time() - os.stat("file").st_mtime < 60


def a_write_keeps_its_own_time():
    fd = create()
    _repeat(os.write, fd, b"x")
    written = time.time()
    time.sleep(0.05)
    yield os.stat("file").st_mtime < written + 0.02


def thousands_of_writes():
    fd = create()
    yield sum(os.writev(fd, [b"a", b"b"]) for _ in range(20_000)), _size("file"), _repeat(os.fsync, fd)


def errors():
    create(data=b"text")
    reader, writer, directory = os.open("file", os.O_RDONLY), os.open("file", os.O_WRONLY), os.open(".", os.O_RDONLY)
    yield _repeat(os.write, reader, b"x"), _repeat(os.read, writer, 1), _repeat(os.read, directory, 1)
    yield _repeat(os.pread, reader, 1, -1), _repeat(C.read, reader, BAD_POINTER, 1), _repeat(os.fsync, directory)
    yield _repeat(os.pwrite, os.pipe()[1], b"x", 0), _repeat(os.fsync, os.pipe()[0]), _repeat(os.fsync, CLOSED)


def a_number_that_is_used_again():
    fd = create()
    reader, writer = os.pipe()
    yield _repeat(os.write, fd, b"x"), os.dup2(writer, fd) == fd, write(fd), read(reader), _size("file")


def lookups():
    create(data=b"a word")
    yield _repeat(_size, "file"), _repeat(_size, "missing"), _repeat(_size, "file/x"), _repeat(_size, "x" * 300)
    yield _repeat(_first_word, "file"), _repeat(_first_word, "missing"), _repeat(C.stat, b"file", BAD_POINTER)
    yield _repeat(lambda: os.stat("file").st_ino) == {os.fstat(create()).st_ino}


def _append(path, flags=os.O_RDWR, directory=None):
    fd = os.open(path, flags, dir_fd=directory)
    try:
        os.lseek(fd, 0, os.SEEK_END)
        return os.write(fd, b"x")
    finally:
        os.close(fd)


def opens_for_writing():
    create()
    os.symlink("file", "link")
    os.symlink("missing", "dangling")
    yield _repeat(_append, "file"), _repeat(_append, "link"), _repeat(_append, "file", os.O_WRONLY), _size("file")
    yield _repeat(_append, "file", os.O_RDWR, os.open(".", os.O_RDONLY)), _repeat(_append, "file", os.O_RDWR, CLOSED)
    yield _repeat(_append, "missing"), _repeat(_append, "dangling"), _repeat(_append, "."), _repeat(_append, "")
    yield _repeat(_append, "link", os.O_RDWR | os.O_NOFOLLOW), _repeat(_append, "file", os.O_RDWR | os.O_DIRECTORY)
    yield _repeat(_append, "file", os.O_RDWR | os.O_TRUNC), _size("file")


def opens_of_a_named_pipe():
    create()
    os.mkfifo("pipe")
    os.symlink("pipe", "link")
    _repeat(_append, "file")
    for path in "pipe", "link":
        yield blocks(lambda path=path: os.close(os.open(path, os.O_WRONLY)), lambda: os.close(os.open("pipe", 0)))


def opens_of_the_log():
    """A write at the start of the log would destroy the results of the earlier checks."""
    create()
    _repeat(_append, "file")
    yield os.write(os.open("/dev/stdout", os.O_WRONLY), b"a line through a link\n")


def lookups_in_proc():
    create(data=b"a word")
    _repeat(_first_word, "file")
    _repeat(_size, "file")
    own, here, directory = {str(os.getpid()).encode()}, os.getcwd(), os.open("/proc/self", os.O_RDONLY)
    yield _repeat(_first_word, "/proc/self/stat") == own, _repeat(_first_word, "stat", directory) == own
    os.chdir("/proc/self")
    yield _repeat(_first_word, "stat") == own, _repeat(_size, "stat"), os.chdir(here)


def inotify():
    fd, events = create(), C.inotify_init1(os.O_NONBLOCK)
    calls = {IN_MODIFY: (os.write, fd, b"x"), IN_ACCESS: (os.pread, fd, 1, 0), IN_OPEN: (_first_word, "file")}
    for mask, call in calls.items():
        _repeat(*call)
        watch = C.inotify_add_watch(events, b"file", mask)
        yield blocks(lambda: select.select([events], [], [])[0] == [events], lambda call=call: attempt(*call))
        yield struct.unpack("4xI8x", read(events)), C.inotify_rm_watch(events, watch), len(read(events))


@once
def file_size_limit():
    fd, received = create(), []
    _repeat(os.pwrite, fd, b"x", 100)
    signal.signal(signal.SIGXFSZ, lambda *_: received.append(1))
    resource.setrlimit(resource.RLIMIT_FSIZE, (50, 50))
    yield _repeat(os.pwrite, fd, b"x", 100), len(received), _repeat(os.pwrite, fd, b"four", 48)


def completed_requests():
    context, data, event, now = longs(0), buffer(b"text", 4), longs(0, 0, 0, 0), longs(0, 0)
    request = buffer(struct.pack("Q8xHhIQQq8xII", 7, 1, 0, create(), ctypes.addressof(data), 4, 2, 0, 0))
    C.syscall(IO_SETUP, 8, context)

    def get(least=0, output=event):
        return C.syscall(IO_GETEVENTS, context[0], least, 1, output, now)

    def submit_and_get():
        return C.syscall(IO_SUBMIT, context[0], 1, longs(ctypes.addressof(request))), get(1), event[0], event[2], get()

    yield _repeat(get), _repeat(get, 1), _repeat(get, 2), _repeat(submit_and_get)
    C.syscall(IO_SUBMIT, context[0], 1, longs(ctypes.addressof(request)))
    yield get(1, BAD_POINTER), get(1), C.syscall(IO_DESTROY, context[0]), _repeat(get)
