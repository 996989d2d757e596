"""Signals that interrupt blocked calls, and the masks that calls install while they wait."""

from support import *

USR1 = signal.SIGUSR1


def _handle(restart=False):
    """Returns a descriptor that receives a byte for each delivery."""
    r, w = os.pipe2(os.O_NONBLOCK)
    signal.signal(USR1, lambda *_: None)
    signal.siginterrupt(USR1, not restart)
    signal.set_wakeup_fd(w)
    return r


# Each of these returns a call that blocks, and a function that releases it.
def _reading(channel, timeout_ms=0):
    r, w = channel()
    set_timeout(r, SO_RCVTIMEO, timeout_ms)
    return lambda: read(r), lambda: write(w)


def _writing(channel):
    r, w = channel()
    total = fill(w)
    return lambda: write(w), lambda: read_all(r, total)


def _accepting(timeout_ms=0):
    listener = listening()
    set_timeout(listener, SO_RCVTIMEO, timeout_ms)
    return lambda: _closed(C.accept(listener, None, None)), lambda: connected(listener.getsockname())


def _connecting():
    listener, first, second = (socket(AF_UNIX) for _ in range(3))
    listener.bind("")
    listener.listen(0)
    first.connect(name := listener.getsockname())
    return lambda: C.connect(second, b"\1\0" + name, 2 + len(name)), listener.accept


def _polling(wait):
    r, w = os.pipe()
    return lambda: wait(r), lambda: write(w)


def _futex(timeout=None):
    word = ints(0)
    return lambda: C.syscall(202, word, 0, 0, timeout), lambda: C.syscall(202, word, 1, 1)


def _child():
    child = fork(signal.pause)
    return lambda: C.waitid(os.P_PID, child, buffer(128), os.WEXITED), lambda: os.kill(child, signal.SIGKILL)


def _lock():
    holder, waiter = create(), create()
    os.unlink("file")
    fcntl.flock(holder, fcntl.LOCK_EX)
    return lambda: C.flock(waiter, fcntl.LOCK_EX), lambda: os.close(holder)


def _closed(fd):
    return C.close(fd) if isinstance(fd, int) else fd


def _fifo():
    attempt(os.mkfifo, "fifo")
    return lambda: _closed(C.open(b"fifo", os.O_RDONLY)), lambda: _closed(C.open(b"fifo", os.O_WRONLY | os.O_NONBLOCK))


def _timer():
    fd = timerfd()
    return lambda: read(fd), lambda: C.timerfd_settime(fd, 0, longs(0, 0, 0, 1), None)


def _entry(fd):
    return buffer(struct.pack("ihh", fd, IN, 0))


CALLS = {f"read_{channel.__name__}": lambda channel=channel: _reading(channel) for channel in CHANNELS} | {
    "read_tcp_with_timeout": lambda: _reading(tcp_stream, 60_000),
    "read_unix_with_timeout": lambda: _reading(unix_stream, 60_000),
    "read_timerfd": _timer,
    "write_pipe": lambda: _writing(pipe),
    "write_unix": lambda: _writing(unix_stream),
    "accept": _accepting,
    "accept_with_timeout": lambda: _accepting(60_000),
    "connect_unix": _connecting,
    "poll": lambda: _polling(lambda fd: C.poll(_entry(fd), 1, -1)),
    "ppoll": lambda: _polling(lambda fd: C.ppoll(_entry(fd), 1, longs(60, 0), None)),
    "select": lambda: _polling(lambda fd: C.select(fd + 1, longs(1 << fd), None, None, None)),
    "epoll_wait": lambda: _polling(lambda fd: C.epoll_wait(watching(fd), buffer(12), 1, -1)),
    "futex": _futex,
    "futex_with_timeout": lambda: _futex(longs(60, 0)),
    "waitid": _child,
    "flock": _lock,
    "open_fifo": _fifo,
}


@each(*CALLS)
def interrupted(name):
    for restart in True, False:
        deliveries, (call, release) = _handle(restart), CALLS[name]()
        waiter = Background(call)
        signal.pthread_kill(waiter.ident, USR1)
        yield restart, wait_for(deliveries), waiter.state()
        release()
        yield waiter.result(), read(deliveries)


@each("read_pipe", "read_tcp_with_timeout", "poll", "select", "epoll_wait", "futex_with_timeout")
def not_interrupted(name):
    _handle()
    call, release = CALLS[name]()
    signal.signal(signal.SIGUSR2, signal.SIG_IGN)
    block_signals(USR1)
    waiter = Background(call)
    for number in USR1, signal.SIGUSR2, signal.SIGWINCH:
        yield signal.pthread_kill(waiter.ident, number), waiter.state()
    release()
    yield waiter.result()


@each(pipe, unix_stream, tcp_stream)
def partial_write(channel):
    _handle(restart=True)
    r, w = channel()
    C.setsockopt(w, SOL_SOCKET, SO_SNDBUF, ints(16384), 4)
    writer = Background(write, w, DATA * 4)
    signal.pthread_kill(writer.ident, USR1)
    yield 0 < writer.result() < len(DATA) * 4, C.close(w), read_all(r) == (DATA * 4)[: writer.result()]


@each(unix_stream, tcp_stream)
def partial_read(channel):
    _handle(restart=True)
    r, w = channel()
    yield write(w), wait_for(r)
    reader = Background(C.recv, r, buffer(99), 99, MSG_WAITALL)
    yield signal.pthread_kill(reader.ident, USR1), reader.result()


def sleeps():
    _handle(restart=True)
    left = longs(0, 0)
    for call in [
        lambda: (C.syscall(35, longs(100, 0), left), 60 < left[0] <= 100),
        lambda: (C.syscall(230, time.CLOCK_MONOTONIC, 0, longs(200, 0), left), 160 < left[0] <= 200),
        lambda: (C.syscall(230, time.CLOCK_REALTIME, 1, longs(1 << 32, 0), left), 160 < left[0] <= 200),
        C.pause,
        lambda: C.sigsuspend(signal_set()),
        lambda: C.sigtimedwait(signal_set(signal.SIGUSR2), None, longs(100, 0)),
    ]:
        waiter = Background(call)
        yield signal.pthread_kill(waiter.ident, USR1), waiter.result()


@each("ppoll", "pselect", "epoll_pwait")
def temporary_mask(name):
    deliveries, (r, w) = _handle(restart=True), os.pipe()
    wait = {
        "ppoll": lambda mask: C.ppoll(_entry(r), 1, None, mask),
        "pselect": lambda mask: C.pselect(r + 1, longs(1 << r), None, None, None, mask),
        "epoll_pwait": lambda mask: C.epoll_pwait(watching(r), buffer(12), 1, -1, mask),
    }[name]
    waiter = Background(wait, signal_set(USR1))
    yield signal.pthread_kill(waiter.ident, USR1), waiter.state(), read(deliveries)
    yield write(w), waiter.result(), read(deliveries), read(r)
    block_signals(USR1)
    yield blocks(lambda: (wait(signal_set()), block_signals()), lambda: os.kill(os.getpid(), USR1)), read(deliveries)
    yield signal.raise_signal(USR1), wait(signal_set()), read(deliveries), block_signals()
    yield signal.raise_signal(USR1), write(w), wait(signal_set()), read(deliveries), take_signal(USR1)


def process_signal_finds_an_unblocked_thread():
    deliveries, (r, _) = _handle(), os.pipe()
    reader = Background(read, r)
    block_signals(USR1)
    yield reap(fork(os.kill, os.getpid(), USR1)), reader.result(), read(deliveries)


def waiting_for_signals():
    block_signals(USR1, signal.SIGRTMIN)
    yield lasts(0.002, signal.sigtimedwait, [USR1], 0.002)
    yield blocks(lambda: signal.sigwait([USR1]), lambda: os.kill(os.getpid(), USR1))
    for number in [USR1, signal.SIGRTMIN] * 2:
        os.kill(os.getpid(), number)
    yield sorted(signal.sigpending()), reap(fork(lambda: len(signal.sigpending())))
    yield [take_signal(number) for number in [USR1, signal.SIGRTMIN] * 3]


@each("read_pipe", "read_tcp_with_timeout", "poll", "epoll_wait", "futex")
def stopped_while_blocked(name):
    call, _ = CALLS[name]()
    child = fork(lambda: call() == "EINTR")
    settle(child)
    yield os.kill(child, signal.SIGSTOP), os.waitpid(child, os.WUNTRACED)[1], os.kill(child, signal.SIGCONT)
    yield settle(child), os.kill(child, signal.SIGTERM), reap(child)


def faults():
    yield reap(fork(ctypes.string_at, BAD_POINTER, 2)), reap(fork(os.abort))
    yield reap(fork(signal.raise_signal, signal.SIGSYS))
