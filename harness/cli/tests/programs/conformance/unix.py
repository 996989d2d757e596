"""Unix sockets: pairs, names, and the passing of descriptors and credentials."""

from support import *

KINDS = {"stream": SOCK_STREAM, "datagram": SOCK_DGRAM, "seqpacket": SOCK_SEQPACKET}


def _pair(kind="stream"):
    return socketpair(type=KINDS[kind])


def _send(sock, data, *fds):
    return attempt(sock.sendmsg, [data], [(SOL_SOCKET, SCM_RIGHTS, bytes(ints(*fds)))])


def _receive(sock, flags=0, space=99):
    data, control, flags, _ = sock.recvmsg(99, space, flags)
    return data, [fd for *_, fds in control for fd in memoryview(fds).cast("i")], flags


def _listener(name, kind=SOCK_STREAM, backlog=8):
    sock = socket(AF_UNIX, kind)
    sock.bind(name)
    sock.listen(backlog)
    return sock


@each(*KINDS)
def boundaries(kind):
    a, b = _pair(kind)
    b.setblocking(False)
    yield ready(a), a.getsockname(), a.getpeername(), [a.getsockopt(1, name) for name in (SO_TYPE, SO_DOMAIN)]
    yield a.send(b"one"), a.send(b""), a.send(b"three"), ready(b), ioctl_int(b, FIONREAD), ioctl_int(a, SIOCOUTQ) > 0
    yield b.recv(9, MSG_PEEK), b.recvmsg(2), read(b), read(b), read(b), ioctl_int(a, SIOCOUTQ)
    yield a.send(b"long"), C.recv(b, buffer(9), 2, MSG_TRUNC), read(b)


@each(*KINDS)
def shutdown(kind):
    for how in SHUT_RD, SHUT_WR, SHUT_RDWR:
        a, b = _pair(kind)
        yield write(a), write(b), C.shutdown(a, how), ready(a), ready(b), write(a), write(b)
        yield [attempt(end.recv, 99, MSG_DONTWAIT) for end in (a, a, a, b, b, b)]
    yield C.shutdown(a, 3)


@each(*KINDS)
def peer_closes(kind):
    a, b = _pair(kind)
    yield write(b), b.close(), ready(a), read(a), attempt(a.recv, 9, MSG_DONTWAIT), write(a), write(a)
    a, b = _pair(kind)
    yield write(a), write(b), b.close(), ready(a), [attempt(a.recv, 9, MSG_DONTWAIT) for _ in range(3)], ready(a)
    a, b = _pair(kind)
    yield write(a), b.close(), socket_error(a), socket_error(a)


@each(*KINDS)
def shutdown_wakes(kind):
    a, _b = _pair(kind)
    yield blocks(lambda: read(a), lambda: a.shutdown(SHUT_RD))


@each(*KINDS)
def back_pressure(kind):
    a, b = _pair(kind)
    a.setsockopt(SOL_SOCKET, SO_SNDBUF, 16384)
    total = fill(a)
    yield a.getsockopt(SOL_SOCKET, SO_SNDBUF), 4096 <= total <= 65536, ready(a), C.send(a, b"x", 1, MSG_DONTWAIT)
    yield blocks(lambda: write(a), lambda: read_all(b, total)), ready(a), read(b)
    yield C.send(a, DATA, len(DATA), MSG_DONTWAIT) == "EMSGSIZE"


def no_signal():
    a = _pair()[0]
    block_signals(signal.SIGPIPE)
    yield [(C.send(a, b"x", 1, flags), take_signal(signal.SIGPIPE)) for flags in (MSG_NOSIGNAL, 0)]


def wait_all():
    a, b = _pair()
    yield a.send(b"ab"), blocks(lambda: b.recv(4, MSG_WAITALL), lambda: a.send(b"cde"))
    yield b.recv(4, MSG_WAITALL | MSG_DONTWAIT)
    writer = Background(a.sendmsg, [DATA])
    yield b.recv(len(DATA), MSG_WAITALL) == DATA, writer.result()
    yield a.send(b"f"), blocks(lambda: b.recv(4, MSG_WAITALL), a.close)


def timeouts():
    a, b = _pair()
    yield set_timeout(a, SO_RCVTIMEO, 20), set_timeout(a, SO_SNDTIMEO, 20), a.getsockopt(1, SO_RCVTIMEO, 16)
    yield lasts(0.01, read, a), b.send(b"x"), lasts(0.01, a.recv, 2, MSG_WAITALL)
    yield 0 < a.send(DATA * 16) < len(DATA) * 16, lasts(0.01, write, a)
    yield C.setsockopt(a, 1, SO_RCVTIMEO, longs(0, 10**6), 16), C.setsockopt(a, 1, SO_RCVTIMEO, longs(0, 0), 4)


@each(*CHANNELS)
def passing(channel):
    (a, b), (r, w) = _pair(), channel()
    yield _send(a, b"x", r, w), C.close(r), C.close(w)
    data, (r, w), flags = _receive(b)
    yield data, flags, r, w, os.get_inheritable(r), write(w), read(r)


@each(*KINDS)
def passing_to_another_process(kind):
    a, b = _pair(kind)

    def serve():
        epoll, listener, file = _receive(b)[1]
        count = C.epoll_wait(epoll, buffer(12), 1, -1)
        write(socket(fileno=listener).accept()[0], b"%d %s" % (count, read(file)))

    child, listener = fork(serve), listening()
    with watching(listener) as epoll:
        yield _send(a, b"x", epoll.fileno(), listener.fileno(), create(data=b"text"))
    yield read(connected(listener.getsockname())), reap(child)


def descriptors_in_flight():
    (a, b), (r, w) = _pair(), os.pipe()
    yield _send(a, b"x", w), C.close(w), ready(r), read(b), ready(r)
    r, w = os.pipe()
    yield _send(a, b"x", w), C.close(w), ready(r), b.close(), wait_for(r)


def descriptors_split_the_stream():
    (a, b), w = _pair(), os.pipe()[1]
    yield a.send(b"a"), _send(a, b"b", w), _send(a, b"c", w, w), a.send(b"d")
    yield _receive(b, MSG_PEEK), _receive(b), _receive(b), _receive(b)


def passing_errors():
    (a, b), w = _pair(), os.pipe()[1]
    yield _send(a, b"x", CLOSED), _send(a, b"x", *[w] * 254), _send(a, b"", w), ready(b)
    yield _send(a, b"x", w, w, w), _receive(b, space=CMSG_LEN(4)), _send(a, b"x", w), _receive(b, space=0)
    yield _send(a, b"x", w), os.get_inheritable(_receive(b, MSG_CMSG_CLOEXEC)[1][0])


@each(*KINDS)
def credentials(kind):
    a, b = _pair(kind)
    yield a.getsockopt(SOL_SOCKET, SO_PEERCRED, 12) == bytes(ints(os.getpid(), os.getuid(), os.getgid()))
    b.setsockopt(SOL_SOCKET, SO_PASSCRED, 1)
    child = fork(write, a)
    sender = bytes(ints(child, os.getuid(), os.getgid()))
    yield reap(child), b.recvmsg(99, 99)[1] == [(SOL_SOCKET, SCM_CREDENTIALS, sender)]


@each("path", "abstract")
def named(space):
    name = "socket" if space == "path" else "\0socket"
    for kind in SOCK_STREAM, SOCK_SEQPACKET:
        client = socket(AF_UNIX, kind)
        yield ready(client), read(client), write(client), attempt(client.getpeername), attempt(client.connect, name)
        listener = _listener(name, kind)
        yield ready(listener), attempt(socket(AF_UNIX, kind).bind, name), attempt(listener.bind, "other" + str(kind))
        yield client.connect(name), write(client), ready(listener), attempt(client.connect, name)
        server, peer = listener.accept()
        yield peer, server.getsockname(), client.getpeername(), read(server), ready(listener)
        yield server.close(), listener.close(), attempt(socket(AF_UNIX, kind).connect, name), C.unlink(b"socket")
        client.close()


def socket_file():
    listener = _listener("socket")
    os.rename("socket", "moved")
    os.symlink("moved", "link")
    create()
    yield os.stat("moved").st_mode >> 12, C.open(b"moved", 0), listener.getsockname()
    yield [attempt(socket(AF_UNIX).connect, path) for path in ("socket", "link", "moved", "file")]
    yield attempt(socket(AF_UNIX, SOCK_DGRAM).connect, "moved"), attempt(socket(AF_UNIX).bind, "missing/socket")


def peer_credentials_of_a_connection():
    listener = _listener("socket")
    child = fork(lambda: socket(AF_UNIX).connect("socket"))
    yield listener.accept()[0].getsockopt(SOL_SOCKET, SO_PEERCRED) == child, reap(child)


def backlog():
    listener = _listener("socket", backlog=0)
    first, second, third = (socket(AF_UNIX) for _ in range(3))
    yield blocks(lambda: listener.accept()[1], lambda: first.connect("socket")), second.connect("socket")
    yield attempt(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK).connect, "socket")
    yield blocks(lambda: third.connect("socket"), listener.accept), listener.close(), ready(third), read(third)


def named_datagrams():
    server, client, anonymous = (socket(AF_UNIX, SOCK_DGRAM) for _ in range(3))
    server.bind("server")
    client.bind("")
    yield len(client.getsockname()), write(client), client.sendto(b"a", "server"), anonymous.sendto(b"b", "server")
    yield server.recvfrom(9)[1] == client.getsockname(), server.recvfrom(9)
    yield server.connect(client.getsockname()), attempt(anonymous.sendto, b"c", "server"), write(server), read(client)
    yield server.close(), attempt(client.sendto, b"d", "server")
