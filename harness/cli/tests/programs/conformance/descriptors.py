"""Descriptor tables, and the behaviour that all kinds of open files share."""

import resource
import stat
from fcntl import F_DUPFD, F_DUPFD_CLOEXEC, F_GETFD, F_GETFL, F_SETFD, F_SETFL

from support import *

CLOSE_RANGE, CLOSE_RANGE_UNSHARE, CLOSE_RANGE_CLOEXEC = 436, 2, 4


def lowest_free_number():
    yield os.pipe(), os.eventfd(0), unix_stream(), create(), C.epoll_create1(0), socket().detach()
    for fd in 8, 4, 6:
        os.close(fd)
    yield create(), os.pipe(), os.dup(0)


@each(*CHANNELS)
def duplicates(channel):
    r, w = channel()
    yield C.dup(w), C.dup2(w, 40), C.dup3(w, 41, os.O_CLOEXEC), C.fcntl(w, F_DUPFD, 40), C.fcntl(w, F_DUPFD_CLOEXEC, 40)
    yield [C.fcntl(fd, F_GETFD) for fd in (w, 40, 41, 42, 43)]
    yield C.dup2(41, 41), C.fcntl(41, F_GETFD), C.dup3(w, w, 0), C.dup3(w, 50, 1), C.dup2(w, -1)
    yield C.dup2(CLOSED, 40), C.dup2(CLOSED, CLOSED), C.fcntl(w, F_DUPFD, -1), C.fcntl(w, F_DUPFD, 1 << 30)
    yield C.close(w), C.close(w), write(w), write(40), read(r), os.path.sameopenfile(40, 43)


@each(*CHANNELS)
def flags(channel):
    r, w = channel()
    copy = os.dup(r)
    yield [C.fcntl(fd, F_GETFL) & ~0o100000 for fd in (r, w)]
    yield C.fcntl(r, F_SETFL, os.O_NONBLOCK | os.O_APPEND | os.O_WRONLY), C.fcntl(copy, F_GETFL) & ~0o100000, read(copy)
    yield C.ioctl(copy, FIONBIO, ints(0)), os.get_blocking(r), C.ioctl(copy, FIONBIO, ints(7)), read(r)
    yield C.ioctl(r, FIONCLEX), C.fcntl(r, F_GETFD), C.fcntl(copy, F_GETFD), C.ioctl(r, FIOCLEX), C.fcntl(r, F_GETFD)
    yield C.fcntl(r, F_SETFD, 2), C.fcntl(r, F_GETFD), C.fcntl(r, 9999)
    yield reap(fork(os.set_blocking, r, True)), os.get_blocking(r)


def creation_flags():
    both = os.O_NONBLOCK | os.O_CLOEXEC
    ends, listener = ints(0, 0), listening()
    clients = [connected(listener.getsockname()) for _ in range(2)]
    for flags in 0, both:
        made = [C.eventfd(0, flags), C.socket(AF_INET, SOCK_STREAM | flags, 0), C.timerfd_create(1, flags)]
        made += [C.signalfd(-1, signal_set(), flags), C.inotify_init1(flags), C.accept4(listener, None, None, flags)]
        made += [C.epoll_create1(flags & os.O_CLOEXEC), C.pipe2(ends, flags) or ends[1]]
        made += [C.socketpair(AF_UNIX, SOCK_STREAM | flags, 0, ends) or ends[1]]
        yield [(C.fcntl(fd, F_GETFD), os.get_blocking(fd)) for fd in made], len(clients)
    yield C.pipe2(ends, 1), C.eventfd(0, 2), C.epoll_create1(1), C.epoll_create(0), C.accept4(listener, None, None, 1)


@each(*CHANNELS)
def file_operations(channel):
    r, w = channel()
    status, link = os.fstat(r), os.readlink(f"/proc/self/fd/{r}")
    yield stat.filemode(status.st_mode)[0], status.st_size, os.path.samestat(status, os.stat(f"/proc/self/fd/{r}"))
    yield os.path.basename(link.replace(f"[{status.st_ino}]", "[inode]"))
    yield C.pread(r, buffer(8), 8, 0), C.pwrite(w, bytes(8), 8, 0), C.fsync(w), C.ftruncate(w, 0), C.lseek(r, 0, 1)
    yield os.isatty(r), C.fchdir(r), C.getsockname(r, buffer(99), ints(99)), ioctl_int(r, FIONREAD)


@each(*STREAMS, unix_datagram, udp_datagram)
def vectors(channel):
    r, w = channel()
    parts = [bytearray(1), bytearray(0), bytearray(9)]
    yield os.writev(w, [b"ab", b"", b"cde"]), os.readv(r, parts), parts
    yield C.readv(r, None, 0), C.writev(w, None, 0), C.writev(w, bytes(16 * 1025), 1025), C.readv(r, longs(8, -1), 1)
    yield os.writev(w, [b"x"] * 1024), len(read(r, 2000)), read(r, 0)
    yield os.pwritev(w, [b"at"], -1), os.preadv(r, parts, -1), parts


@each(pipe, unix_stream, unix_datagram, tcp_stream, udp_datagram, eventfd)
def bad_buffers(channel):
    r, w = channel()
    yield C.writev(w, BAD_POINTER, 1), C.readv(r, BAD_POINTER, 1), C.fstat(r, BAD_POINTER), C.ioctl(r, FIONBIO, None)
    yield write(w), C.read(r, BAD_POINTER, 8)
    yield ready(r, IN), C.write(w, BAD_POINTER, 8) in ("EFAULT", "EINVAL")


def bad_arguments():
    a, b = tcp_pair()
    yield C.pipe(BAD_POINTER), C.socketpair(AF_UNIX, SOCK_STREAM, 0, BAD_POINTER), os.dup(0)
    yield C.bind(socket().detach(), BAD_POINTER, 16), C.connect(socket().detach(), BAD_POINTER, 16)
    yield C.getsockname(a, BAD_POINTER, ints(16)), C.getpeername(a, buffer(16), BAD_POINTER)
    yield C.sendmsg(a, BAD_POINTER, 0), C.recvmsg(b, BAD_POINTER, 0), C.ioctl(a, FIONREAD, BAD_POINTER)
    yield C.setsockopt(a, 1, SO_REUSEADDR, BAD_POINTER, 4), C.getsockopt(a, 1, SO_TYPE, BAD_POINTER, ints(4))
    for fd in CLOSED, -1, 1 << 30:
        yield read(fd), write(fd), C.dup(fd), C.fcntl(fd, F_GETFL), C.listen(fd, 1), C.send(fd, b"x", 1, 0)
    for fd in os.pipe()[1], create():
        yield C.send(fd, b"x", 1, 0), C.recv(fd, buffer(1), 1, 0), C.accept(fd, None, None), C.shutdown(fd, 0)


@each(*STREAMS)
def last_close(channel):
    r, w = channel()
    copy, child = os.dup(w), fork(signal.pause)
    yield C.close(w), ready(r, IN), C.dup2(0, copy), ready(r, IN)
    yield blocks(lambda: read(r), lambda: kill(child))


@each(*CHANNELS)
def shared_with_child(channel):
    (r, w), (back, answer) = channel(), channel()
    child = fork(lambda: (os.close(w), write(answer, read(r))))
    settle(child)
    yield write(w), read(back), reap(child), write(w), read(r)


def replaced_by_another_kind():
    (r, w), file = os.pipe(), create()
    yield C.dup2(w, 30), write(30, b"pipe"), C.dup2(file, 30), write(30, b"file"), C.dup2(w, 30), write(30, b"again")
    yield read(r), contents("file"), C.dup2(file, w), C.close(30), read(r)
    yield reap(fork(lambda: write(file, b"child"))), os.lseek(file, 0, os.SEEK_CUR)


@each(pipe, unix_stream, tcp_stream)
def across_exec(channel):
    (r, w), (output, sink), (end, closed) = channel(), channel(), channel()

    def execute():
        os.dup2(r, 0)
        os.dup2(sink, 1)
        os.execv("/bin/sh", ["sh", "-c", 'read line; echo "got $line"'])

    child = fork(execute)
    os.close(closed)
    os.close(sink)
    yield read(end), write(w, b"text\n"), read_all(output), reap(child)


def failed_exec_closes_nothing():
    r, w = os.pipe()
    yield attempt(os.execv, "missing", ["missing"]), write(w), read(r)


def close_range():
    r, w = os.pipe()
    for fd, original in enumerate([w, create(), w, os.eventfd(0)], 20):
        os.dup2(original, fd)
    yield C.syscall(CLOSE_RANGE, 21, 22, CLOSE_RANGE_CLOEXEC), [C.fcntl(fd, F_GETFD) for fd in range(20, 25)]
    yield C.syscall(CLOSE_RANGE, 21, 22, 0), [C.fcntl(fd, F_GETFD) for fd in range(20, 25)]
    yield C.syscall(CLOSE_RANGE, 9, 8, 0), C.syscall(CLOSE_RANGE, 8, 9, 64)
    yield C.syscall(CLOSE_RANGE, 20, 20, CLOSE_RANGE_UNSHARE), C.fcntl(20, F_GETFD)
    yield C.syscall(CLOSE_RANGE, w, 0xFFFFFFFF, 0), read(r)


@each(*CHANNELS)
def read_survives_replacement(channel):
    (r, w), (other, other_writer) = channel(), channel()
    reader = Background(read, r)
    yield C.dup2(other, r), write(other_writer, b"new data"), reader.state()
    yield write(w, b"old data"), reader.result(), read(r)


@each(*STREAMS)
def read_survives_close(channel):
    r, w = channel()
    reader = Background(read, r)
    yield C.close(r), reader.state(), ready(w), write(w), reader.result(), wait_for(w, RDHUP)


@each(pipe, unix_stream)
def write_survives_close(channel):
    r, w = channel()
    writer = Background(write, w, DATA)
    yield C.close(w), writer.state(), read_all(r) == DATA, writer.result()


def accept_survives_close():
    listener = listening()
    address, fd = listener.getsockname(), listener.detach()
    acceptor = Background(C.accept, fd, None, None)
    os.close(fd)
    client = connected(address)
    yield write(client), read(acceptor.result()), attempt(connected, address)


@each(pipe, unix_stream, tcp_stream, eventfd)
def several_readers(channel):
    r, w = channel()
    readers = [Background(read, r, 8) for _ in range(3)]
    for left in 2, 1, 0:
        write(w)
        yield eventually(lambda: [reader.state() for reader in readers].count("blocked") == left)


def killed_reader_takes_nothing():
    r, w = os.pipe()
    child = fork(read, r)
    settle(child)
    yield kill(child), write(w), read(r)


def high_numbers():
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    limit = min(hard, 4096)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    r, w = os.pipe()
    for fd in 255, 1023, 1024, limit - 1:
        yield C.dup2(r, fd) == fd, write(w), ready(fd), reported(watching(fd)), read(fd)
    yield C.dup2(r, limit), C.fcntl(r, F_DUPFD, limit - 1), C.fcntl(r, F_DUPFD, limit)


@once
def many_sockets():
    resource.setrlimit(resource.RLIMIT_NOFILE, (2048, 2048))
    sockets = [bound(SOCK_DGRAM) for _ in range(1500)]
    yield len({sock.getsockname() for sock in sockets}), sockets[-1].fileno()


def exhausted_table():
    listener, unconnected = listening(), socket()
    client, ends = connected(listener.getsockname()), ints(0, 0)
    resource.setrlimit(resource.RLIMIT_NOFILE, (16, 16))
    yield [C.dup(unconnected) for _ in range(12)]
    yield C.socket(AF_INET, SOCK_STREAM, 0), C.eventfd(0, 0), C.epoll_create1(0), C.open(b".", 0), C.dup2(0, 16)
    yield wait_for(listener), C.accept(listener, None, None), C.close(15)
    yield C.pipe(ends), C.socketpair(AF_UNIX, SOCK_STREAM, 0, ends), C.accept(listener, None, None)
    yield write(client), read(15)


def listed_in_proc():
    os.pipe(), unix_stream(), timerfd(), C.epoll_create1(0), os.dup2(3, 77)
    yield [(fd, attempt(os.readlink, f"/proc/self/fd/{fd}").split(":")[0]) for fd in range(3, 10)]
    yield sorted(map(int, os.listdir("/proc/self/fd"))), os.readlink("/proc/self/fd/8")
