"""Pipes, FIFOs, and the calls that move data between descriptors."""

from fcntl import F_GETPIPE_SZ, F_SETPIPE_SZ

from support import *

SPLICE_F_NONBLOCK = 2


@each(pipe, fifo)
def states(channel):
    r, w = channel()
    yield ready(r), ready(w), write(r), read(w), write(w, b""), ready(r)
    yield write(w), ready(r), ready(w), ioctl_int(r, FIONREAD), ioctl_int(w, FIONREAD), read(r, 3)
    yield C.close(w), ready(r), ready(r, 0), read(r), ready(r), read(r), ioctl_int(r, FIONREAD)


@each(pipe, fifo)
def capacity(channel):
    r, w = channel()
    yield C.fcntl(w, F_GETPIPE_SZ), fill(w), ready(w), ioctl_int(r, FIONREAD)
    yield len(read(r, 4095)), ready(w), len(read(r, 1)), ready(w), fill(w)


def small_writes_are_atomic():
    r, w = os.pipe2(os.O_NONBLOCK)
    yield write(w, bytes(65536 - 100)), write(w, bytes(101)), write(w, bytes(100)), write(w, b"x")
    yield len(read(r, 4096)), write(w, bytes(8192)), write(w, bytes(4096))


def concurrent_records_stay_whole():
    r, w = os.pipe()
    writers = [fork(lambda: [write(w, bytes([number]) * 3000) for _ in range(30)]) for number in range(3)]
    os.close(w)
    data = read_all(r)
    yield len(data), {len(set(data[at : at + 3000])) for at in range(0, len(data), 3000)}, list(map(reap, writers))


def resize():
    r, w = os.pipe()
    yield [C.fcntl(w, F_SETPIPE_SZ, size) for size in (1, 5000, 200_000)], C.fcntl(r, F_GETPIPE_SZ), fill(w)
    yield C.fcntl(w, F_SETPIPE_SZ, 4096), blocks(lambda: write(w), lambda: C.fcntl(r, F_SETPIPE_SZ, 1 << 19))
    yield C.fcntl(create(), F_GETPIPE_SZ), C.fcntl(unix_stream()[0], F_SETPIPE_SZ, 4096)


@each(pipe, fifo, unix_stream)
def large_writes(channel):
    r, w = channel()
    for send in lambda: write(w, DATA), lambda: os.writev(w, [DATA[:7], b"", DATA[7:99999], DATA[99999:]]):
        writer = Background(send)
        yield writer.value, read_all(r, len(DATA)) == DATA, writer.result(), os.get_blocking(w)
    yield 0 < blocks(lambda: write(w, DATA), lambda: os.close(r)) < len(DATA)


@each(pipe, fifo, unix_stream)
def broken(channel):
    r, w = channel()
    block_signals(signal.SIGPIPE)
    fill(w)
    writer = Background(write, w)
    yield C.close(r), writer.result() in ("EPIPE", "ECONNRESET"), ready(w), take_signal(signal.SIGPIPE)
    yield write(w), take_signal(signal.SIGPIPE), write(w, b""), take_signal(signal.SIGPIPE)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    yield reap(fork(lambda: (signal.signal(signal.SIGPIPE, signal.SIG_DFL), write(w))))


def close_wakes_every_reader():
    r, w = os.pipe()
    readers = [Background(read, r) for _ in range(3)]
    yield C.close(w), [reader.result() for reader in readers]


def packet_mode():
    r, w = os.pipe2(os.O_DIRECT)
    yield write(w, b"one"), write(w, b"two"), write(w, b"three"), read(r), read(r, 1), read(r)


def reopened():
    r, w = os.pipe()
    second = os.open(f"/proc/self/fd/{w}", os.O_WRONLY | os.O_NONBLOCK)
    reader = os.open(f"/dev/fd/{w}", os.O_RDONLY)
    yield os.get_blocking(w), os.get_blocking(second), os.path.sameopenfile(r, second)
    yield C.close(w), ready(r), write(second), read(reader, 3), read(r), C.close(second), read(r)
    yield [C.open(b"/proc/self/fd/%d" % fd, os.O_RDWR) for fd in (unix_stream()[0], os.eventfd(0), CLOSED)]


def reopened_by_another_process():
    r, w = os.pipe()
    script = f"echo one >/dev/stdout; echo two >/proc/{os.getpid()}/fd/{w}"
    child = fork(lambda: (os.dup2(w, 1), os.execv("/bin/sh", ["sh", "-c", script])))
    yield reap(child), C.close(w), read_all(r)


def shell_pipeline():
    yield reap(shell("yes | head -c 200000 | cat | wc -c >count")), contents("count")


def fifo_open():
    os.mkfifo("fifo")
    yield C.open(b"fifo", os.O_WRONLY | os.O_NONBLOCK)
    for first, second in (os.O_RDONLY, os.O_WRONLY), (os.O_WRONLY, os.O_RDONLY):
        opener = Background(os.open, "fifo", first)
        yield opener.value, C.close(os.open("fifo", second)), C.close(opener.result())
    both = os.open("fifo", os.O_RDWR | os.O_NONBLOCK)
    yield ready(both), write(both), ready(both), C.close(both), read(os.open("fifo", os.O_RDWR | os.O_NONBLOCK))


def fifo_writers_come_and_go():
    os.mkfifo("fifo")
    r = os.open("fifo", os.O_RDONLY | os.O_NONBLOCK)
    yield ready(r), read(r)
    for _ in range(2):
        w = os.open("fifo", os.O_WRONLY)
        yield ready(r), read(r), write(w), C.close(w), ready(r), read(r), ready(r)


@each(pipe, fifo, unix_stream, tcp_stream)
def splice(channel):
    (r, w), (source, sink) = channel(), os.pipe()
    yield blocks(lambda: C.splice(r, None, sink, None, 99, 0), lambda: write(w)), read(source)
    yield C.splice(source, None, w, None, 9, SPLICE_F_NONBLOCK)
    yield write(sink), C.splice(source, None, w, None, 5, 0), read(r), read(source)
    yield C.close(w), C.splice(r, None, sink, None, 9, 0)


def splice_files():
    (r, w), file, offset = os.pipe(), create(data=b"0123456789"), longs(2)
    yield C.splice(file, offset, w, None, 3, 0), offset[0], C.splice(file, None, w, None, 2, 0), C.lseek(file, 0, 1)
    yield C.splice(r, None, file, offset, 99, 0), contents("file")
    yield C.splice(file, None, file, None, 1, 0), C.splice(r, offset, file, None, 1, 0)


def tee_and_vmsplice():
    (r, w), (copy, sink), data = os.pipe(), os.pipe(), buffer(b"text", 4)
    yield C.vmsplice(w, iovec(data), 1, 0), C.tee(r, sink, 99, 0), read(r), read(copy)
    yield C.tee(r, sink, 9, SPLICE_F_NONBLOCK), C.tee(r, w, 9, 0)


@each(pipe, unix_stream, tcp_stream)
def sendfile(channel):
    (r, w), file, offset = channel(), create(data=DATA), longs(5)
    yield C.sendfile(w, file, offset, 3), offset[0], read(r), C.sendfile(w, file, None, 2), read(r), C.lseek(file, 0, 1)
    reader, counts = Background(read_all, r), []
    while count := os.sendfile(w, file, None, len(DATA)):
        counts.append(count)
    yield sum(counts), C.close(w), reader.result() == DATA[2:]


def sendfile_waits_for_space():
    (r, w), file = os.pipe(), create(data=DATA)
    yield os.sendfile(w, file, 0, len(DATA)), blocks(lambda: os.sendfile(w, file, 0, 9), lambda: read(r, 4096))


def terminal():
    master, slave = os.openpty()
    yield os.isatty(slave), blocks(lambda: read(master), lambda: write(slave, b"x")), write(master, b"a\n"), read(slave)
