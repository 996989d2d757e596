"""The names that all families share: calls that return their error, connected descriptors, and waits."""

import ctypes
import errno
import fcntl
import os
import select
import signal
import struct
import threading
import time
from socket import *

ADDRESS = os.environ["ADDRESS"]
LOOPBACK = "127.0.0.1"
SIMULATED = os.getcwd().startswith("/duress/run/")
# Larger than any default buffer of a pipe or a Unix socket. The period shows lost or repeated bytes.
DATA = bytes(range(251)) * 2400
BAD_POINTER = 8
CLOSED = 999
IN, PRI, OUT, ERR, HUP, NVAL, RDHUP = 1, 2, 4, 8, 0x10, 0x20, 0x2000
EXCLUSIVE, ONESHOT, EDGE = 1 << 28, 1 << 30, 1 << 31
EVENTS = {"IN": IN, "PRI": PRI, "OUT": OUT, "ERR": ERR, "HUP": HUP, "NVAL": NVAL, "RDHUP": RDHUP}
FIONREAD, FIONBIO, FIONCLEX, FIOCLEX, SIOCOUTQ = 0x541B, 0x5421, 0x5450, 0x5451, 0x5411
MSG_WAITFORONE = 0x10000
MS = 1_000_000
buffer = ctypes.create_string_buffer


def each(*cases):
    """Makes one check of each argument, which is a function or a string."""

    def decorate(check):
        check.cases = {f".{getattr(case, '__name__', case).lstrip('_')}": (case,) for case in cases}
        return check

    return decorate


def once(check):
    """Marks a check that is slow, or that changes its process for good."""
    check.rounds = 1
    return check


def error_name(error):
    return errno.errorcode.get(getattr(error, "errno", None), repr(error))


def attempt(call, *arguments):
    """Returns the result of a call, or the name of its error."""
    try:
        return call(*arguments)
    except OSError as error:
        return error_name(error)


class Libc:
    """Calls the C library without Python's retries and validation. A failed call returns the name of its error."""

    library = ctypes.CDLL(None, use_errno=True)

    def __getattr__(self, name):
        function = getattr(self.library, name)

        def call(*arguments):
            values = (each.fileno() if hasattr(each, "fileno") else each for each in arguments)
            result = function(*(ctypes.c_long(each) if isinstance(each, int) else each for each in values))
            return errno.errorcode[ctypes.get_errno()] if result == -1 else result

        return call


C = Libc()


def longs(*values):
    return (ctypes.c_long * len(values))(*values)


def ints(*values):
    return (ctypes.c_int * len(values))(*values)


def iovec(*buffers):
    return longs(*(field for each in buffers for field in (ctypes.addressof(each), len(each))))


def batch(buffers):
    """Returns an array of `mmsghdr` with one buffer each."""
    vectors = iovec(*buffers)
    at = ctypes.addressof(vectors)
    headers = longs(*(field for number in range(len(buffers)) for field in (0, 0, at + 16 * number, 1, 0, 0, 0, 0)))
    headers.referenced = vectors, buffers
    return headers


def sockaddr(address):
    return struct.pack("=H", AF_INET) + struct.pack("!H4s8x", address[1], inet_aton(address[0]))


def signal_set(*numbers):
    return sum(1 << number - 1 for number in numbers).to_bytes(128, "little")


def read(fd, size=99):
    data = buffer(size)
    count = C.read(fd, data, size)
    return data.raw[:count] if isinstance(count, int) else count


def read_all(fd, size=1 << 30):
    """Reads until `size` bytes, the end or an error."""
    data = b""
    while len(data) < size and (part := read(fd, min(size - len(data), 1 << 16))) and isinstance(part, bytes):
        data += part
    return data


def write(fd, data=b"12345678"):
    return C.write(fd, data, len(data))


def contents(path):
    with open(path) as file:
        return file.read()


def create(name="file", data=b""):
    fd = os.open(name, os.O_RDWR | os.O_CREAT)
    os.pwrite(fd, data, 0)
    return fd


def ioctl_int(fd, request):
    value = ints(0)
    return C.ioctl(fd, request, value) or value[0]


def fill(fd, size=4096):
    """Writes until the descriptor would block, and returns the number of bytes."""
    fd = fd if isinstance(fd, int) else fd.fileno()
    blocking, total = os.get_blocking(fd), 0
    os.set_blocking(fd, False)
    while total < 1 << 26 and isinstance(count := write(fd, bytes(size)), int):
        total += count
    os.set_blocking(fd, blocking)
    return total


def names(events):
    other = events & ~sum(EVENTS.values())
    return "+".join([name for name, bit in EVENTS.items() if events & bit] + [hex(other)] * bool(other)) or "none"


def ready(fd, events=IN | PRI | OUT | RDHUP, timeout_ms=0):
    poll = select.poll()
    poll.register(fd, events)
    return names(sum(result for _, result in poll.poll(timeout_ms)))


def wait_for(fd, events=IN):
    """Waits for one of `events`, an error or a hang-up, and returns all events."""
    ready(fd, events, 10_000)
    # A poll can run between two steps of a TCP state change. This call waits for the socket's lock.
    C.setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, ints(9), 4)
    return ready(fd)


def eventually(condition):
    for _ in range(2000):
        if condition():
            return True
        time.sleep(0.002)
    return False


def is_idle(pid):
    tasks = set(os.listdir(f"/proc/{pid}/task")) - {str(threading.get_native_id())}
    stats = (attempt(contents, f"/proc/{pid}/task/{task}/stat") for task in tasks)
    return all(stat.rpartition(") ")[2][:1] in "SZT" for stat in stats)


def settle(pid="self"):
    """Waits until the other threads of a process are blocked. Virtual time passes only when they are."""
    for _ in range(2):
        time.sleep(0.005 if SIMULATED else 0.0005)
        assert SIMULATED or eventually(lambda: is_idle(pid))


class Background(threading.Thread):
    """Starts a call in another thread, and waits until the call blocks or returns."""

    def __init__(self, call, *arguments):
        super().__init__(daemon=True)
        self.call, self.value = lambda: attempt(call, *arguments), "blocked"
        self.start()
        settle()

    def run(self):
        self.value = self.call()

    def state(self):
        settle()
        return self.value

    def result(self):
        self.join(10)
        return self.value


def blocks(call, unblock):
    """Returns the result of a call that must block until `unblock` runs."""
    waiter = Background(call)
    if waiter.value != "blocked":
        return "did not block", waiter.value
    unblock()
    return waiter.result()


def lasts(seconds, call, *arguments):
    """Returns the result of a call, and whether it took at least `seconds`."""
    began = time.monotonic()
    return attempt(call, *arguments), time.monotonic() - began >= seconds


def fork(call, *arguments):
    """Runs a call in a child process. An integer result becomes the exit code."""
    child = os.fork()
    if child == 0:
        try:
            signal.alarm(30)
            result = call(*arguments)
            os._exit(result if isinstance(result, int) else 0)
        finally:
            os._exit(99)
    return child


def reap(child):
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


def kill(child):
    os.kill(child, signal.SIGKILL)
    return reap(child)


def shell(script):
    return os.posix_spawn("/bin/sh", ["sh", "-c", script], os.environ)


def block_signals(*numbers):
    return signal.pthread_sigmask(signal.SIG_BLOCK, numbers)


def take_signal(number):
    return signal.sigtimedwait([number], 0) is not None


def set_timeout(sock, option, milliseconds):
    return C.setsockopt(sock, SOL_SOCKET, option, longs(milliseconds // 1000, milliseconds % 1000 * 1000), 16)


def socket_error(sock):
    return errno.errorcode.get(sock.getsockopt(SOL_SOCKET, SO_ERROR))


def bound(kind=SOCK_STREAM, host=LOOPBACK):
    sock = socket(AF_INET6 if ":" in host else AF_INET, kind)
    sock.bind((host, 0))
    return sock


def listening(host=LOOPBACK, backlog=8):
    sock = bound(SOCK_STREAM, host)
    sock.listen(backlog)
    return sock


def connected(address):
    sock = socket(AF_INET6 if ":" in address[0] else AF_INET)
    sock.setsockopt(IPPROTO_TCP, TCP_NODELAY, 1)
    sock.connect(address)
    return sock


def tcp_pair(host=LOOPBACK):
    with listening(host) as listener:
        listener.setsockopt(IPPROTO_TCP, TCP_NODELAY, 1)
        return connected(listener.getsockname()), listener.accept()[0]


def udp_pair(host=LOOPBACK):
    a, b = bound(SOCK_DGRAM, host), bound(SOCK_DGRAM, host)
    a.connect(b.getsockname())
    b.connect(a.getsockname())
    return a, b


def reset(sock):
    sock.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


# Each channel is a descriptor to read and a descriptor to write.
def pipe():
    return os.pipe()


def fifo():
    path = f"fifo{len(os.listdir())}"
    os.mkfifo(path)
    reader = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
    fcntl.fcntl(reader, fcntl.F_SETFL, 0)
    return reader, os.open(path, os.O_WRONLY)


def unix_stream():
    return [end.detach() for end in socketpair()]


def unix_datagram():
    return [end.detach() for end in socketpair(type=SOCK_DGRAM)]


def unix_seqpacket():
    return [end.detach() for end in socketpair(type=SOCK_SEQPACKET)]


def tcp_stream():
    return [end.detach() for end in tcp_pair()]


def udp_datagram():
    return [end.detach() for end in udp_pair()]


def eventfd():
    fd = os.eventfd(0)
    return fd, os.dup(fd)


STREAMS = pipe, fifo, unix_stream, tcp_stream
CHANNELS = *STREAMS, unix_datagram, unix_seqpacket, udp_datagram, eventfd


def timerfd(first_ns=0, interval_ns=0):
    fd = C.timerfd_create(time.CLOCK_MONOTONIC, 0)
    C.timerfd_settime(fd, 0, longs(*divmod(interval_ns, 1000 * MS), *divmod(first_ns, 1000 * MS)), None)
    return fd


def watching(fd, events=IN):
    epoll = select.epoll()
    epoll.register(fd, events)
    return epoll


def reported(epoll, timeout=0):
    return sorted(names(events) for _, events in epoll.poll(timeout, 16))
