"""epoll: triggers, the lifetime of registrations, nesting and waiters."""

from support import *

ADD, DELETE, MODIFY = 1, 2, 3
EPOLL_PWAIT2 = 441


def _control(epoll, operation, fd, events=IN, data=0):
    return C.epoll_ctl(epoll, operation, fd, struct.pack("=IQ", events, data))


def _wait(epoll, limit=16, timeout_ms=0):
    """Returns the data of the events, in order."""
    events = buffer(12 * 16)
    count = C.epoll_wait(epoll, events, limit, timeout_ms)
    return count if isinstance(count, str) else [data for (data,) in struct.iter_unpack("=4xQ", events[: 12 * count])]


@each(*CHANNELS)
def level(channel):
    r, w = channel()
    epoll = watching(r)
    yield reported(epoll), blocks(lambda: reported(epoll, 10), lambda: write(w)), reported(epoll), ready(epoll)
    yield read(r), reported(epoll), ready(epoll), reported(watching(w, IN | OUT))
    yield write(w), read(r), reported(epoll)


@each(*CHANNELS)
def edge(channel):
    r, w = channel()
    epoll = watching(r, IN | EDGE)
    for _ in range(2):
        yield write(w), reported(epoll, 10), reported(epoll), ready(epoll)
    yield epoll.modify(r, IN | EDGE), reported(epoll), reported(epoll), reported(watching(r, IN | EDGE))
    yield len(read(r, 8)), reported(epoll)


@each(pipe, unix_stream, tcp_stream, udp_datagram, eventfd)
def edge_in_both_directions(channel):
    r, w = channel()
    epoll = watching(r, IN | OUT | RDHUP | EDGE)
    yield reported(epoll), reported(epoll), write(w), reported(epoll, 10), reported(epoll)
    yield read(r), reported(epoll)


def tcp_write_is_no_edge():
    a, b = tcp_pair()
    epoll = watching(a, IN | OUT | EDGE)
    yield reported(epoll), write(a), read(b), reported(epoll, 0.005)


@each(*STREAMS)
def edge_after_full_buffer(channel):
    r, w = channel()
    C.setsockopt(w, SOL_SOCKET, SO_SNDBUF, ints(32768), 4)
    epoll = watching(w, OUT | EDGE)
    yield reported(epoll)
    total = fill(w)
    yield len(read_all(r, total)) == total, reported(epoll, 10)


@each(*STREAMS, unix_seqpacket)
def hang_up(channel):
    r, w = channel()
    epolls = [watching(r, events) for events in (IN | RDHUP | EDGE, IN, RDHUP, 0)]
    yield blocks(lambda: reported(epolls[0], 10), lambda: os.close(w))
    yield wait_for(r), [reported(epoll) for epoll in epolls[1:]], reported(epolls[1])


def errors_need_no_request():
    (r, w), (a, b) = os.pipe(), tcp_pair()
    of_pipe, of_socket = watching(w, 0), watching(a, EDGE)
    yield C.close(r), reported(of_pipe), reset(b), wait_for(a), reported(of_socket), reported(of_socket)


@each(pipe, unix_stream, tcp_stream, eventfd)
def oneshot(channel):
    r, w = channel()
    epoll = watching(r, IN | ONESHOT)
    yield write(w), reported(epoll, 10), reported(epoll), write(w), reported(epoll), _control(epoll, ADD, r)
    yield blocks(lambda: reported(epoll, 10), lambda: epoll.modify(r, IN | ONESHOT)), C.close(w), reported(epoll)


def connections():
    listener, client = listening(), socket(type=SOCK_STREAM | SOCK_NONBLOCK)
    accepts, connects = watching(listener, IN | OUT | EDGE), watching(client, IN | OUT | EDGE)
    yield reported(accepts), reported(connects), attempt(client.connect, listener.getsockname())
    yield reported(connects, 10), reported(accepts, 10), reported(accepts)
    second = connected(listener.getsockname())
    yield reported(accepts, 10), ready(second)


def control_errors():
    epoll, (r, w) = select.epoll(), os.pipe()
    yield _control(epoll, MODIFY, r), _control(epoll, DELETE, r), _control(epoll, ADD, r), _control(epoll, ADD, r)
    yield _control(epoll, 9, r), _control(epoll, ADD, CLOSED), _control(CLOSED, ADD, r), _control(w, ADD, r)
    yield [_control(epoll, ADD, fd) for fd in (epoll, create(), os.open(".", 0), os.open("/dev/null", 0))]
    yield C.epoll_ctl(epoll, ADD, w, None), C.epoll_ctl(epoll, DELETE, r, None), read(epoll), write(epoll)


def wait_errors():
    epoll = watching(os.eventfd(1), IN | EDGE)
    yield _wait(epoll, 0), _wait(epoll, -1), _wait(CLOSED), _wait(os.pipe()[0])
    yield C.epoll_wait(epoll, BAD_POINTER, 1, 0), reported(epoll)


def user_data():
    epoll, fd = select.epoll(), os.eventfd(1)
    yield _control(epoll, ADD, fd, IN, 2**64 - 2), _wait(epoll), _control(epoll, MODIFY, fd, OUT, 7), _wait(epoll)
    yield (
        _control(epoll, MODIFY, fd, PRI),
        _wait(epoll),
        _control(epoll, MODIFY, fd),
        epoll.unregister(fd),
        _wait(epoll),
    )


@each(pipe, unix_stream, tcp_stream)
def registration_belongs_to_the_open_file(channel):
    epoll, (r, w) = select.epoll(), channel()
    copy = os.dup(r)
    yield _control(epoll, ADD, r, IN, 1), _control(epoll, ADD, copy, IN, 2), write(w), wait_for(r), sorted(_wait(epoll))
    yield C.close(r), sorted(_wait(epoll)), _control(epoll, DELETE, r)
    yield os.eventfd(1) == r, _control(epoll, MODIFY, r), _control(epoll, ADD, r, IN, 3), sorted(_wait(epoll))
    yield C.close(copy), _wait(epoll), C.close(r), _wait(epoll)


def shared_with_child():
    epoll, (r, w) = select.epoll(), os.pipe()
    yield reap(fork(_control, epoll, ADD, r, IN, 1)), write(w), _wait(epoll), reap(fork(os.close, r)), _wait(epoll)
    yield reap(fork(_control, epoll, DELETE, r)), _wait(epoll), _control(epoll, ADD, r, IN | EDGE, 2)
    yield reap(fork(lambda: _wait(epoll)[0])), _wait(epoll)
    child = fork(signal.pause)
    yield C.close(r), write(w), _wait(epoll), write(w), kill(child), _wait(epoll)


def rotation():
    epoll, fds = select.epoll(), [os.eventfd(0) for _ in range(5)]
    for number, fd in enumerate(fds):
        _control(epoll, ADD, fd, IN, number)
    for number in 3, 0, 4, 1, 2:
        write(fds[number])
    yield [_wait(epoll, 2) for _ in range(4)], _wait(epoll)
    for number, fd in enumerate(fds):
        _control(epoll, MODIFY, fd, IN | EDGE, number)
    yield [_wait(epoll, 2) for _ in range(4)]


def nested():
    r, w = os.pipe()
    inner = watching(r)
    middle = watching(inner, IN | OUT)
    outer = watching(middle, IN | EDGE)
    yield blocks(lambda: reported(outer, 10), lambda: write(w)), reported(outer), reported(middle), reported(inner)
    yield write(w), reported(outer), read(r), reported(middle), ready(outer), _control(inner, ADD, outer)
    yield blocks(lambda: wait_for(middle), lambda: write(w)), inner.close(), reported(middle)


def nesting_is_limited():
    for is_outer in True, False:
        chain = [select.epoll() for _ in range(9)]
        links = [chain[at : at + 2] for at in range(8)]
        yield "ELOOP" in [_control(outer, ADD, inner) for outer, inner in (reversed(links) if is_outer else links)]


def several_waiters():
    for trigger in 0, EDGE, ONESHOT:
        fd = os.eventfd(0)
        epoll = watching(fd, IN | trigger)
        waiters = [Background(_wait, epoll, 1, -1) for _ in range(3)]
        yield write(fd), [waiter.state() for waiter in waiters].count("blocked")
        yield epoll.modify(fd, IN), [len(waiter.result()) for waiter in waiters]


def exclusive():
    fd = os.eventfd(0)
    epolls = [watching(fd, IN | EXCLUSIVE) for _ in range(3)]
    yield _control(epolls[0], MODIFY, fd), _control(epolls[0], ADD, os.dup(fd), IN | EXCLUSIVE | ONESHOT)
    yield _control(epolls[0], ADD, epolls[1], IN | EXCLUSIVE)
    waiters = [Background(_wait, epoll, 1, -1) for epoll in epolls]
    # At least one waiter must wake.
    yield write(fd), [waiter.state() for waiter in waiters].count("blocked") < 3
    yield [write(fd) for _ in range(2)], [len(waiter.result()) for waiter in waiters]


def changed_while_waiting():
    epoll, fd = select.epoll(), os.eventfd(0)
    yield blocks(lambda: reported(epoll, 10), lambda: epoll.register(fd, OUT)), epoll.modify(fd, IN)
    waiter = Background(_wait, epoll.fileno(), 1, -1)
    yield epoll.close(), waiter.state(), write(fd), len(waiter.result())


def timeouts():
    epoll, events = select.epoll(), buffer(12)
    yield lasts(0.005, _wait, epoll, 1, 5), lasts(0.005, C.epoll_pwait, epoll, events, 1, 5, None)
    yield lasts(0.0015, C.syscall, EPOLL_PWAIT2, epoll, events, 1, longs(0, 1_500_000), None, 8)
    yield C.syscall(EPOLL_PWAIT2, epoll, events, 1, longs(0, -1), None, 8)


def all_kinds_at_once():
    block_signals(signal.SIGUSR1)
    channels, child, notify = [channel() for channel in CHANNELS], fork(signal.pause), C.inotify_init()
    timer, listener, (master, slave) = timerfd(), listening(), os.openpty()
    C.inotify_add_watch(notify, b".", 0x100)
    sources = [(r, lambda w=w: write(w)) for r, w in [*channels, (master, slave)]] + [
        (timer, lambda: C.timerfd_settime(timer, 0, longs(0, 0, 0, MS), None)),
        (C.signalfd(-1, signal_set(signal.SIGUSR1), 0), lambda: os.kill(os.getpid(), signal.SIGUSR1)),
        (os.pidfd_open(child), lambda: os.kill(child, signal.SIGKILL)),
        (notify, create),
        (listener, lambda: connected(listener.getsockname())),
    ]
    epoll = select.epoll()
    for number, (fd, _) in enumerate(sources):
        _control(epoll, ADD, fd, IN | ONESHOT, number)
    yield [blocks(lambda: _wait(epoll, 16, 10_000), trigger) for _, trigger in sources]
    for number, (fd, _) in enumerate(sources):
        _control(epoll, MODIFY, fd, IN, number)
    yield _wait(epoll), take_signal(signal.SIGUSR1), reap(child)
