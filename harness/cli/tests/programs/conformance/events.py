"""eventfd, timerfd, signalfd, pidfd and inotify."""

from support import *

IN_MODIFY, IN_CREATE, IN_DELETE, IN_MOVE = 2, 0x100, 0x200, 0xC0
TFD_TIMER_ABSTIME = 1


def _count(fd):
    return attempt(os.eventfd_read, fd)


def _add(fd, value):
    return write(fd, struct.pack("Q", value))


def eventfd_counter():
    fd = os.eventfd(3, os.EFD_NONBLOCK)
    yield ready(fd), _add(fd, 4), _count(fd), _count(fd), ready(fd), _add(fd, 0), ready(fd)
    yield read(fd, 7), write(fd, b"short"), _add(fd, 2**64 - 1), _add(fd, 1), read(fd, 16)
    yield _add(fd, 2**64 - 2), ready(fd), _add(fd, 1)
    os.set_blocking(fd, True)
    yield blocks(lambda: _add(fd, 5), lambda: _count(fd)), _count(fd)


def eventfd_semaphore():
    fd = os.eventfd(2, os.EFD_SEMAPHORE)
    yield _count(fd), ready(fd), _count(fd), ready(fd)
    readers = [Background(_count, fd) for _ in range(2)]
    yield _add(fd, 2), [reader.result() for reader in readers]


def timerfd_once():
    fd, setting = timerfd(), longs(0, 0, 0, 0)
    yield ready(fd), read(fd, 4), write(fd)
    yield blocks(lambda: _count(fd), lambda: C.timerfd_settime(fd, 0, longs(0, 0, 0, MS), None)), ready(fd)
    yield C.timerfd_gettime(fd, setting), list(setting), C.timerfd_settime(fd, 0, longs(7, 0, 100, 0), None)
    yield C.timerfd_settime(fd, 0, longs(0, 0, 0, 0), setting), setting[0], 60 < setting[2] <= 100
    yield C.timerfd_settime(fd, 0, longs(0, 0, 0, 10**9), None), C.timerfd_settime(fd, 0, BAD_POINTER, None)
    yield C.timerfd_gettime(os.eventfd(0), setting), C.timerfd_create(99, 0)


def timerfd_periodic():
    original = timerfd(MS, MS)
    fd = os.dup(original)
    os.close(original)
    time.sleep(0.01)
    yield _count(fd) >= 9, _count(fd) >= 1, wait_for(fd), reap(fork(lambda: _count(fd) >= 1))
    yield wait_for(fd), C.timerfd_settime(fd, 0, longs(0, 0, 0, 0), None), ready(fd)


def timerfd_absolute():
    for clock in time.CLOCK_REALTIME, time.CLOCK_MONOTONIC, time.CLOCK_BOOTTIME:
        fd, deadline = C.timerfd_create(clock, 0), time.clock_gettime_ns(clock) + 2 * MS
        C.timerfd_settime(fd, TFD_TIMER_ABSTIME, longs(0, 0, *divmod(deadline, 1000 * MS)), None)
        yield _count(fd), time.clock_gettime_ns(clock) >= deadline
        yield C.timerfd_settime(fd, TFD_TIMER_ABSTIME, longs(0, 0, 0, 1), None), _count(fd)


def timerfd_settings():
    fd, setting = C.timerfd_create(time.CLOCK_MONOTONIC, os.O_NONBLOCK), longs(0, 0, 0, 0)
    yield _count(fd), C.timerfd_settime(fd, 4, setting, None), C.timerfd_settime(CLOSED, 0, setting, None)
    yield C.timerfd_settime(fd, 0, longs(3, 0, 0, 0), None), C.timerfd_gettime(fd, setting), list(setting)
    yield C.timerfd_settime(fd, 0, longs(100, 0, 0, MS), BAD_POINTER), wait_for(fd), C.timerfd_gettime(fd, BAD_POINTER)
    yield C.timerfd_gettime(fd, setting), setting[0], 60 < setting[2] < 100, ready(fd)
    first, second = bytearray(3), bytearray(9)
    yield os.readv(fd, [first, second]), bytes(first + second), _count(fd)
    yield C.timerfd_settime(fd, 0, longs(0, 0, 0, MS), None), wait_for(fd), os.preadv(fd, [second], -1), ready(fd)


def timerfd_before_every_wait():
    """Erlang's event loop arms a timer for each wait, and disarms it afterwards."""
    fd, results = timerfd(), set()
    epoll = watching(fd)
    for index in range(50):
        expires = index % 2 == 0
        C.timerfd_settime(fd, 0, longs(0, 0, 0 if expires else 100, 1000), None)
        events = reported(epoll, 60 if expires else 0)
        C.timerfd_settime(fd, 0, longs(0, 0, 0, 0), None)
        results.add((expires, *events, *reported(epoll)))
    yield sorted(results)


def timerfd_sent_to_a_socket():
    left, right = socketpair()
    fd = timerfd(100 * 1000 * MS)
    send_fds(left, [b"x"], [fd])
    os.close(fd)
    _, (received,), *_ = recv_fds(right, 1, 1)
    yield ready(received), C.timerfd_settime(received, 0, longs(0, 0, 0, MS), None), _count(received)


def signalfd():
    block_signals(signal.SIGUSR1, signal.SIGUSR2, signal.SIGRTMIN)
    fd = C.signalfd(-1, signal_set(signal.SIGUSR1, signal.SIGRTMIN), os.O_NONBLOCK)
    yield ready(fd), read(fd, 128), read(fd, 127), write(fd)
    for number in [signal.SIGRTMIN, signal.SIGUSR1, signal.SIGUSR2] * 2:
        os.kill(os.getpid(), number)
    yield ready(fd), reap(fork(lambda: ready(fd) == "none"))
    records = struct.iter_unpack("IiiI112x", read(fd, 1024))
    yield [(number, code, pid == os.getpid()) for number, _, code, pid in records], ready(fd)
    yield C.signalfd(fd, signal_set(signal.SIGUSR2), 0) == fd, ready(fd), read(fd, 128)[0]


def signalfd_wakes():
    block_signals(signal.SIGUSR1, signal.SIGCHLD)
    fd = C.signalfd(-1, signal_set(signal.SIGUSR1, signal.SIGCHLD), 0)
    for wait in lambda: wait_for(fd), lambda: reported(watching(fd), 10), lambda: len(select.select([fd], [], [])[0]):
        yield blocks(wait, lambda: os.kill(os.getpid(), signal.SIGUSR1)), read(fd, 128)[0]
    yield blocks(lambda: read(fd, 128)[0], lambda: os.kill(os.getpid(), signal.SIGUSR1))
    child = fork(lambda: 7)
    yield struct.unpack("I4xi28xi84x", read(fd, 128)), reap(child)


def pidfd():
    child = fork(signal.pause)
    fd = os.pidfd_open(child)
    epoll = watching(fd)
    yield ready(fd), reported(epoll), os.get_inheritable(fd)
    yield blocks(lambda: reported(epoll, 10), lambda: signal.pidfd_send_signal(fd, signal.SIGKILL)), ready(fd)
    yield os.waitid(os.P_PIDFD, fd, os.WEXITED).si_status, attempt(signal.pidfd_send_signal, fd, 0)


def inotify():
    fd = C.inotify_init1(0)
    yield C.inotify_add_watch(fd, b".", IN_MODIFY | IN_CREATE | IN_DELETE | IN_MOVE), ready(fd)
    yield blocks(lambda: read(fd), lambda: os.mkdir("directory"))
    yield blocks(lambda: reported(watching(fd), 10), lambda: os.rmdir("directory")), ioctl_int(fd, FIONREAD), read(fd)
    create(data=b"x")
    os.rename("file", "moved")
    yield read(fd, 8), list(struct.iter_unpack("iI8x5s11x", read(fd, 999))), C.inotify_rm_watch(fd, 1), read(fd)


@each(pipe, unix_stream, tcp_stream, udp_datagram)
def signal_driven_io(channel):
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    block_signals(signal.SIGIO)
    r, w = channel()
    fcntl.fcntl(r, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(r, fcntl.F_SETFL, os.O_ASYNC)
    yield blocks(lambda: signal.sigtimedwait([signal.SIGIO], 5) is not None, lambda: write(w))
