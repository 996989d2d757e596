"""poll, ppoll, select and pselect."""

from support import *

SELECT, PSELECT, PPOLL = 23, 270, 271
NORMAL_AND_BAND = 0x3C0


def _poll(entries, timeout_ms=0):
    array = buffer(b"".join(struct.pack("ihh", fd, events, -1) for fd, events in entries), 8 * len(entries))
    return C.poll(array, len(entries), timeout_ms), [names(events) for (events,) in struct.iter_unpack("6xH", array)]


def _select(fd, timeout=0):
    return [len(fds) for fds in select.select([fd], [fd], [fd], timeout)]


@each(*CHANNELS)
def wakes(channel):
    r, w = channel()
    yield blocks(lambda: _poll([(r, IN), (w, PRI)], -1), lambda: write(w)), _select(r), _select(w)
    yield ready(r, NORMAL_AND_BAND), ready(w, NORMAL_AND_BAND), read(r)
    yield blocks(lambda: select.select([r], [], [r])[0] == [r], lambda: write(w)), read(r)
    waiters = [Background(ready, r, IN, 10_000) for _ in range(2)]
    yield write(w), [waiter.result() for waiter in waiters]


def entries():
    r, w = os.pipe()
    yield _poll([(-1, IN), (CLOSED, 0), (r, IN), (w, OUT), (w, OUT | IN), (w, 0)], -1)
    yield _poll([(fd, IN | OUT | PRI) for fd in (create(), os.open(".", 0), os.open("/dev/null", 0))])
    yield _poll([(w, OUT)] * 500)[0], _select(create())


def errors():
    yield C.poll(BAD_POINTER, 1, 10), C.poll(None, 1 << 30, 0), C.ppoll(None, 0, longs(0, -1), None)
    yield C.syscall(PPOLL, None, 0, BAD_POINTER, None, 8), C.syscall(PPOLL, None, 0, longs(0, 0), bytes(8), 4)
    yield C.select(-1, None, None, None, longs(0, 0)), C.select(9, BAD_POINTER, None, None, longs(0, 0))
    yield C.select(0, None, None, None, longs(-1, 0)), attempt(_select, 20)


def select_sets():
    r, w = os.pipe()
    readable, writable = longs(1 << r), longs(1 << w)
    yield C.select(w + 1, readable, writable, None, None), readable[0], writable[0]
    yield C.select(w, None, writable, None, longs(0, 0))
    both = os.dup2(os.eventfd(1), 700)
    yield select.select([r, both], [w, both], [both], 0)


def select_after_errors():
    (r, w), (a, b) = os.pipe(), tcp_pair()
    yield C.close(r), _select(w), reset(b), wait_for(a), _select(a), _select(socket())
    r, w = os.pipe()
    yield C.close(w), _select(r)


def timeouts():
    r, _ = os.pipe()
    yield lasts(0.005, _poll, [(r, IN)], 5), lasts(0.005, C.poll, None, 0, 5), lasts(0.005, _select, r, 0.005)
    left = longs(0, 2000)
    yield lasts(0.002, C.syscall, SELECT, 0, None, None, None, left), list(left)
    left = longs(0, 2 * MS)
    yield lasts(0.002, C.syscall, PPOLL, None, 0, left, None, 8), list(left)


def remaining_time():
    r, w = os.pipe()
    entry, readable = buffer(struct.pack("ihh", r, IN, 0)), longs(1 << r)
    for call in (SELECT, r + 1, readable, None, None), (PSELECT, r + 1, readable, None, None), (PPOLL, entry, 1):
        left = longs(100, 0)
        yield blocks(lambda: C.syscall(*call, left, None, 8), lambda: write(w)), 60 < left[0] < 100, read(r)


def closed_while_polling():
    (r, _), (other, w) = os.pipe(), os.pipe()
    waiter = Background(_poll, [(r, IN), (other, IN)], -1)
    yield C.close(r), write(w), waiter.result()
