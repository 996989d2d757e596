"""Blocks in each family of I/O calls and checks the results. It must pass on Linux and in the simulator."""

# Descriptors stay open on purpose, and each closure is used within its iteration.
# ruff: noqa: SIM115, B023
import ctypes
import errno
import fcntl
import mmap
import os
import select
import signal
import socket
import struct
import threading
import time

libc = ctypes.CDLL(None, use_errno=True)
DELAY = 0.02
DATA = bytes(range(251)) * 2400


def blocks(call, unblock=lambda: None):
    """Returns the result of `call`, which must last until another thread runs `unblock`."""
    began = time.monotonic()
    other = threading.Timer(DELAY, unblock)
    other.start()
    result = call()
    assert time.monotonic() - began >= DELAY
    other.join()
    return result


def large_writes():
    reader, writer = os.pipe()
    received = []
    drain = lambda: received.append(open(reader, "rb", closefd=False).read(len(DATA)))
    assert blocks(lambda: os.write(writer, DATA), drain) == len(DATA)
    assert blocks(lambda: os.writev(writer, [DATA[:7], b"", DATA[7:99999], DATA[99999:]]), drain) == len(DATA)
    a, b = socket.socketpair()
    assert blocks(lambda: a.sendmsg([DATA]), lambda: received.append(b.recv(len(DATA), socket.MSG_WAITALL)))
    assert received == [DATA] * 3
    assert os.get_blocking(writer)
    assert blocks(lambda: os.write(writer, DATA), lambda: (os.read(reader, 1), os.close(reader))) < len(DATA)


def socket_timeouts():
    a, b = socket.socketpair()
    for option in socket.SO_RCVTIMEO, socket.SO_SNDTIMEO:
        a.setsockopt(socket.SOL_SOCKET, option, struct.pack("ll", 0, 40000))
    b.send(b"x")
    assert blocks(lambda: a.recv(2, socket.MSG_WAITALL)) == b"x"
    assert blocks(lambda: libc.read(a.fileno(), None, 1)) == -1 and ctypes.get_errno() == errno.EAGAIN
    assert 0 < blocks(lambda: a.send(DATA * 8)) < len(DATA) * 8


def unix_connections():
    server, *clients = (socket.socket(socket.AF_UNIX) for _ in range(4))
    server.bind("socket")
    server.listen(0)
    blocks(server.accept, lambda: clients[0].connect("socket"))
    clients[1].connect("socket")
    blocks(lambda: clients[2].connect("socket"), server.accept)
    os.unlink("socket")


def waits_for(fd):
    poll, epoll = select.poll(), select.epoll()
    poll.register(fd, select.POLLIN)
    epoll.register(fd, select.EPOLLIN)
    return lambda s: select.select([fd], [], [], s)[0], lambda s: poll.poll(s * 1000), epoll.poll


def readiness():
    reader, writer = os.pipe()
    for wait in waits_for(reader):
        assert not blocks(lambda: wait(DELAY))
        assert blocks(lambda: wait(10), lambda: os.write(writer, b"x"))
        os.read(reader, 1)
    assert os.read(reader, 0) == b""
    assert libc.poll(None, 1, 10) == -1 and ctypes.get_errno() == errno.EFAULT


def signals():
    handled = []
    signal.signal(signal.SIGUSR1, lambda *_: handled.append(True))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    send = lambda: os.kill(os.getpid(), signal.SIGUSR1)
    fd = libc.signalfd(-1, (1 << signal.SIGUSR1 - 1).to_bytes(128, "little"), 0)
    for wait in waits_for(fd):
        began = time.monotonic()
        assert blocks(lambda: wait(10), send) and time.monotonic() - began < 9
        os.read(fd, 128)
    assert blocks(lambda: os.read(fd, 128), send)[0] == signal.SIGUSR1
    os.close(fd)
    assert blocks(lambda: libc.ppoll(None, 0, None, bytes(128)), send) == -1 and handled
    assert signal.SIGUSR1 in signal.pthread_sigmask(signal.SIG_BLOCK, [])


def named_pipes():
    os.mkfifo("fifo")
    assert blocks(lambda: open("fifo").read(), lambda: open("fifo", "w").write("x")) == "x"
    blocks(lambda: open("fifo", "w").write("x"), lambda: open("fifo").read())
    os.unlink("fifo")


def splices():
    (source, writer), (reader, sink) = os.pipe(), os.pipe()
    assert blocks(lambda: libc.splice(source, None, sink, None, 9, 0), lambda: os.write(writer, b"x")) == 1
    assert os.read(reader, 9) == b"x"
    file = os.open("file", os.O_RDWR | os.O_CREAT)
    os.write(file, DATA)
    sent = os.sendfile(sink, file, 0, len(DATA))
    assert blocks(lambda: os.sendfile(sink, file, sent, 9), lambda: os.read(reader, sent)) == 9


def locks():
    whole_file = struct.pack("h30x", fcntl.F_WRLCK)
    for lock in lambda f: fcntl.flock(f, fcntl.LOCK_EX), lambda f: fcntl.fcntl(f, fcntl.F_OFD_SETLKW, whole_file):
        with open("lock", "w") as holder, open("lock", "w") as waiter:
            lock(holder)
            blocks(lambda: lock(waiter), holder.close)


def semaphores():
    semaphore = libc.semget(0, 1, 0o600)
    add = lambda amount: libc.semop(semaphore, struct.pack("Hhh", 0, amount, 0), 1)
    assert blocks(lambda: add(-1), lambda: add(1)) == 0
    assert blocks(lambda: add(-1), lambda: libc.semctl(semaphore, 0, 0)) == -1


def mappings():
    with open("mapped", "w+b") as file:
        file.truncate(8192)
        with mmap.mmap(file.fileno(), 8192) as pages:
            pages[5000:5002] = b"ab"
            assert os.pread(file.fileno(), 2, 5000) == b"ab"
            pages[0:1] = b"c"
            pages.flush()
            pages[1:2] = b"d"
    assert open("mapped", "rb").read(2) == b"cd"


for check in (large_writes, socket_timeouts, unix_connections, readiness, signals, named_pipes, splices, locks,
              semaphores, mappings):
    check()
    print(check.__name__, "passed at", time.monotonic_ns(), flush=True)
