"""TCP over IPv4, within one node."""

from support import *

TCP_STATES = "? ESTABLISHED SYN_SENT SYN_RECV FIN_WAIT1 FIN_WAIT2 TIME_WAIT CLOSE CLOSE_WAIT LAST_ACK LISTEN CLOSING"
IP_FREEBIND, IP_BIND_ADDRESS_NO_PORT = 15, 24


def _state(sock):
    return TCP_STATES.split()[sock.getsockopt(IPPROTO_TCP, TCP_INFO, 104)[0]]


def _nonblocking():
    return socket(type=SOCK_STREAM | SOCK_NONBLOCK)


def _connect(sock, address):
    return C.connect(sock, sockaddr(address), 16)


def _with(option):
    sock = socket()
    sock.setsockopt(SOL_SOCKET, option, 1)
    return sock


def _small_pair():
    listener, a = listening(), socket()
    listener.setsockopt(SOL_SOCKET, SO_RCVBUF, 16384)
    a.setsockopt(SOL_SOCKET, SO_SNDBUF, 16384)
    a.connect(listener.getsockname())
    return a, listener.accept()[0]


def unconnected():
    sock = socket()
    yield _state(sock), ready(sock), sock.getsockname(), attempt(sock.getpeername), read(sock), write(sock)
    yield C.accept(sock, None, None), ioctl_int(sock, FIONREAD), C.shutdown(sock, SHUT_RDWR)
    yield [C.socket(*kind) for kind in ((AF_INET, SOCK_STREAM, IPPROTO_UDP), (AF_INET, 99, 0), (999, SOCK_STREAM, 0))]


def listener():
    sock = socket()
    yield sock.listen(), sock.listen(1), sock.getsockname()[0], sock.getsockname()[1] >= 32768, _state(sock)
    yield ready(sock), read(sock), write(sock), ioctl_int(sock, FIONREAD), sock.getsockopt(1, SO_ACCEPTCONN)
    yield _connect(sock, (LOOPBACK, sock.getsockname()[1])), set_timeout(sock, SO_RCVTIMEO, 10)
    yield lasts(0.005, C.accept, sock, None, None)


@each("localhost", "alias", "own", "wildcard")
def addresses(kind):
    host = {"localhost": "localhost", "alias": "127.0.0.9", "own": ADDRESS, "wildcard": "0.0.0.0"}[kind]
    listener = listening("0.0.0.0")
    client = connected((host, listener.getsockname()[1]))
    server, peer = listener.accept()
    yield peer[0], server.getsockname()[0], peer == client.getsockname(), client.getpeername() == server.getsockname()
    name, size = buffer(16), ints(2)
    yield C.getpeername(client, name, size), size[0], name.raw, _state(client), ready(client), ready(server)
    yield attempt(client.connect, server.getsockname()), C.listen(client, 1), attempt(client.bind, (LOOPBACK, 0))


def bind_errors():
    first, sock = bound(), socket()
    port = first.getsockname()[1]
    yield attempt(first.bind, (LOOPBACK, 0)), C.bind(sock, sockaddr((LOOPBACK, 0)), 8)
    yield [attempt(socket().bind, (host, port)) for host in (LOOPBACK, "0.0.0.0", ADDRESS, "192.0.2.1")]
    yield socket(type=SOCK_DGRAM).bind((LOOPBACK, port)), _connect(sock, (LOOPBACK, port))
    free = socket()
    free.setsockopt(IPPROTO_IP, IP_FREEBIND, 1)
    free.setsockopt(IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, 1)
    yield free.bind(("192.0.2.1", 0)), free.getsockname()


def reuse_address():
    first, second = _with(SO_REUSEADDR), _with(SO_REUSEADDR)
    first.bind((LOOPBACK, 0))
    address = first.getsockname()
    yield second.bind(address), first.listen(), C.listen(second, 1), attempt(_with(SO_REUSEADDR).bind, address)
    _ends = connected(address), first.accept()
    yield first.close(), attempt(socket().bind, address), C.listen(second, 1)


def reuse_port():
    first, second = _with(SO_REUSEPORT), _with(SO_REUSEPORT)
    first.bind((LOOPBACK, 0))
    address = first.getsockname()
    yield first.listen(64), second.bind(address), second.listen(64), attempt(socket().bind, address)
    _clients = [connected(address) for _ in range(40)]
    yield wait_for(first), wait_for(second)


def nonblocking_connect():
    listener, client = listening(), _nonblocking()
    address = listener.getsockname()
    yield _connect(client, address), wait_for(client, OUT), socket_error(client)
    yield _connect(client, address), _connect(client, address), read(client)


def refused():
    closed, client = bound(), _nonblocking()
    address = closed.getsockname()
    yield _connect(client, address), wait_for(client, OUT), socket_error(client), socket_error(client), ready(client)
    for call in read, write, lambda sock: _connect(sock, address):
        client = _nonblocking()
        yield _connect(client, address), wait_for(client, OUT), call(client), call(client)


def reconnect():
    server, blocking, polled = bound(), socket(), _nonblocking()
    address = server.getsockname()
    yield _connect(blocking, address), ready(blocking), _connect(polled, address), wait_for(polled, OUT)
    server.listen()
    yield _connect(blocking, address), write(blocking), read(server.accept()[0])
    yield socket_error(polled), _connect(polled, address), _connect(polled, address), wait_for(polled, OUT)


def disconnect():
    a, b = tcp_pair()
    yield C.connect(a, bytes(16), 16), _state(a), wait_for(b), read(b)


def delivery_within_a_node_is_immediate():
    listener = listening()
    listener.setblocking(False)
    client = connected(listener.getsockname())
    # Linux may defer its network interrupt under load.
    SIMULATED or wait_for(listener)
    server = listener.accept()[0]
    client.send(b"x")
    SIMULATED or wait_for(server)
    yield attempt(server.recv, 1, MSG_DONTWAIT), os.get_blocking(server.fileno())


def small_writes_keep_their_order():
    a, b = tcp_pair()
    pieces = [bytes([index]) * size for index, size in enumerate([1, 2036, 2037, 20_000, 5, 11_584, 11_585, 7] * 2)]
    for piece in pieces:
        a.sendall(piece)
    a.shutdown(SHUT_WR)
    yield read_all(b) == b"".join(pieces), _state(b)


def small_writes_fill_the_window():
    a, b = tcp_pair()
    a.setblocking(False)
    yield [read(b) for _ in range(3) if write(a, b"ping")], fill(a, 100) > 100_000, ready(a)


def each_small_write_is_an_edge():
    a, b = tcp_pair()
    epoll = watching(b, IN | EDGE)
    yield [(write(a), reported(epoll, 60), reported(epoll)) for _ in range(3)], ioctl_int(b, FIONREAD)
    yield b.close(), wait_for(a, RDHUP), read(a)


def accept_queue():
    listener = listening(backlog=1)
    address = listener.getsockname()
    clients, late = [connected(address), connected(address)], _nonblocking()
    settle()
    yield _connect(late, address), ready(late, OUT, 10), _connect(late, address), _state(late), write(late), read(late)
    yield [listener.accept()[1] == client.getsockname() for client in clients]


@once
def full_queue_delays_connect():
    listener = listening(backlog=0)
    _first, _, late = connected(listener.getsockname()), wait_for(listener), socket()
    yield blocks(lambda: _connect(late, listener.getsockname()), listener.accept), wait_for(listener)


def before_accept():
    listener = listening()
    clients = [connected(listener.getsockname()) for _ in range(3)]
    yield write(clients[0]), clients[0].close(), reset(clients[1])
    first, second = listener.accept()[0], listener.accept()[0]
    yield read(first), read(first), read(second), listener.close(), wait_for(clients[2]), read(clients[2])


def listener_shutdown():
    listener = bound()
    address = listener.getsockname()
    listener.close()
    listener = _with(SO_REUSEADDR)
    listener.bind(address)
    listener.listen()
    yield blocks(lambda: C.accept(listener, None, None), lambda: listener.shutdown(SHUT_RD)), ready(listener)
    yield _connect(socket(), address), C.listen(listener, 1), _connect(socket(), address)


def deferred_accept():
    listener = listening()
    listener.setsockopt(IPPROTO_TCP, TCP_DEFER_ACCEPT, 30)
    client = connected(listener.getsockname())
    yield ready(listener, IN, 10), write(client), wait_for(listener)


def receiving():
    a, b = tcp_pair()
    yield a.send(b"abcdef"), wait_for(b), ioctl_int(b, FIONREAD), b.recv(2, MSG_PEEK), b.recvfrom(2), b.recvmsg(1)
    yield C.recv(b, None, 1, MSG_TRUNC), read(b), attempt(b.recv, 1, MSG_DONTWAIT), write(a, b""), read(b, 0)
    yield attempt(b.recv, 1, MSG_OOB), attempt(b.recv, 1, MSG_ERRQUEUE), a.sendto(b"x", b.getpeername()), read(b)
    yield set_timeout(b, SO_RCVTIMEO, 10), lasts(0.005, read, b), write(a), wait_for(b), b.recv(99, MSG_WAITALL)


def wait_all():
    for flags in MSG_WAITALL, MSG_WAITALL | MSG_PEEK:
        a, b = tcp_pair()
        yield a.send(b"ab"), blocks(lambda: b.recv(4, flags), lambda: a.send(b"cde"))
        yield blocks(lambda: b.recv(9, flags), a.close)


def low_water_mark():
    a, b = tcp_pair()
    b.setsockopt(SOL_SOCKET, SO_RCVLOWAT, 8)
    yield a.send(b"abc"), ready(b, IN, 5), a.send(b"defgh"), wait_for(b), read(b)
    yield blocks(lambda: read(b), lambda: write(a)), a.send(b"i"), a.close(), wait_for(b, RDHUP), read(b)


def corked():
    a, b = tcp_pair()
    yield a.send(b"a", MSG_MORE), a.send(b"b"), read_all(b, 2), a.setsockopt(IPPROTO_TCP, TCP_CORK, 1), a.send(b"c")
    yield a.setsockopt(IPPROTO_TCP, TCP_CORK, 0), read(b)


def half_close():
    a, b = tcp_pair()
    block_signals(signal.SIGPIPE)
    yield write(a), a.shutdown(SHUT_WR), ready(a), C.send(a, b"x", 1, MSG_NOSIGNAL), take_signal(signal.SIGPIPE)
    yield write(a), take_signal(signal.SIGPIPE), wait_for(b, RDHUP), _state(b), read(b), read(b)
    yield eventually(lambda: _state(a) == "FIN_WAIT2"), write(b), b.close(), wait_for(a, RDHUP), read(a), read(a)
    yield _state(a), attempt(a.getpeername), C.shutdown(a, SHUT_RDWR)


def large_reply_after_half_close():
    a, b = tcp_pair()
    yield a.shutdown(SHUT_WR), read(b)
    Background(lambda: (b.sendall(DATA * 5), b.close()))
    yield read_all(a) == DATA * 5


def shutdown_for_reading():
    a, b = tcp_pair()
    yield blocks(lambda: read(a), lambda: a.shutdown(SHUT_RD)), ready(a), ready(b), write(b)
    yield eventually(lambda: ioctl_int(a, FIONREAD)), read(a), read(a), C.shutdown(a, 3)


def shutdown_in_both_directions():
    a, b = tcp_pair()
    a.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0))
    yield write(a), a.shutdown(SHUT_RDWR), ready(a), wait_for(b, RDHUP), read(b), read(b)
    yield write(b), wait_for(b, 0), write(b)


def write_after_peer_closed():
    a, b = tcp_pair()
    yield b.close(), wait_for(a), _state(a), read(a), write(a), wait_for(a, 0), read(a), write(a), ready(a)


def reset_is_reported_once():
    for call in read, write, socket_error:
        a, b = tcp_pair()
        yield reset(b), wait_for(a), _state(a), call(a), ready(a), read(a), write(a), attempt(a.getpeername)


def data_before_reset():
    a, b = tcp_pair()
    yield b.send(bytes(20000)), eventually(lambda: ioctl_int(a, FIONREAD) == 20000), reset(b), wait_for(a, 0)
    yield len(read(a, 99999)), read(a), read(a)


def process_dies_with_unread_data():
    a, b = tcp_pair()
    child = fork(signal.pause)
    yield write(a), write(b, b"last"), wait_for(b), b.close(), kill(child), wait_for(a, 0), read(a), read(a), write(a)


def reset_wakes():
    a, b = _small_pair()
    yield blocks(lambda: read(a), lambda: reset(b))
    a, b = _small_pair()
    yield 0 < blocks(lambda: write(a, DATA), b.close) < len(DATA), write(a), write(a)


def back_pressure():
    a, b = _small_pair()
    total = fill(a)
    yield 16384 <= total < 200_000, ioctl_int(a, SIOCOUTQ) > 0
    writer = Background(write, a, DATA)
    yield writer.value, read_all(b, total + len(DATA)) == bytes(total) + DATA, writer.result(), wait_for(a, OUT)
    yield eventually(lambda: ioctl_int(a, SIOCOUTQ) == 0)
    yield set_timeout(a, SO_SNDTIMEO, 10), 0 < write(a, DATA) < len(DATA)


def close_delivers_queued_data():
    a, b = _small_pair()
    total = fill(a)
    yield a.close(), len(read_all(b)) == total


@each("socket", "tcp", "ip")
def options(group):
    level, values = {
        "socket": (
            SOL_SOCKET,
            {SO_REUSEADDR: 5, SO_REUSEPORT: 1, SO_KEEPALIVE: 1, SO_OOBINLINE: 1, SO_RCVLOWAT: 9, SO_PRIORITY: 3},
        ),
        "tcp": (
            IPPROTO_TCP,
            {TCP_NODELAY: 7, TCP_KEEPIDLE: 50, TCP_KEEPINTVL: 6, TCP_KEEPCNT: 4, TCP_USER_TIMEOUT: 9000, TCP_SYNCNT: 3}
            | {TCP_LINGER2: 5, TCP_NOTSENT_LOWAT: 16384, TCP_CORK: 1},
        ),
        "ip": (IPPROTO_IP, {IP_TOS: 0x10, IP_TTL: 9, IP_FREEBIND: 1}),
    }[group]
    listener = listening()
    for name, value in values.items():
        before = attempt(listener.getsockopt, level, name)
        yield name, before, attempt(listener.setsockopt, level, name, value), attempt(listener.getsockopt, level, name)
    _client, server = connected(listener.getsockname()), listener.accept()[0]
    yield [attempt(server.getsockopt, level, name) for name in values if (level, name) != (SOL_SOCKET, SO_PRIORITY)]


def other_options():
    sock, size = socket(), ints(2)
    yield [sock.getsockopt(SOL_SOCKET, name) for name in (SO_TYPE, SO_DOMAIN, SO_PROTOCOL, SO_ACCEPTCONN, SO_ERROR)]
    for name in SO_SNDBUF, SO_RCVBUF:
        yield [sock.setsockopt(1, name, value) or sock.getsockopt(1, name) for value in (1, 50000)]
    yield sock.setsockopt(1, SO_LINGER, bytes(ints(1, 7))), sock.getsockopt(1, SO_LINGER, 8)
    yield C.getsockopt(sock, 1, SO_TYPE, buffer(4), size), size[0], C.setsockopt(sock, 1, SO_KEEPALIVE, b"x", 1)
    yield [attempt(sock.setsockopt, *option, 1) for option in ((1, 999), (6, 999), (0, 999), (999, 1), (1, SO_TYPE))]
    yield [attempt(sock.setsockopt, 6, *option) for option in ((TCP_KEEPIDLE, 0), (TCP_KEEPCNT, 999), (TCP_MAXSEG, 1))]
    for option in (TCP_QUICKACK, 1), (TCP_MAXSEG, 1200), (TCP_WINDOW_CLAMP, 65536), (TCP_FASTOPEN, 5):
        yield attempt(sock.setsockopt, IPPROTO_TCP, *option), attempt(sock.getsockopt, IPPROTO_TCP, option[0])
    yield attempt(sock.setsockopt, 6, TCP_CONGESTION, b"reno"), attempt(sock.getsockopt, 6, TCP_CONGESTION, 4)
    yield [attempt(sock.setsockopt, 1, SO_BINDTODEVICE, device) for device in (b"missing", b"lo")]
    yield attempt(sock.getsockopt, 1, SO_BINDTODEVICE, 16)


def batches():
    a, b = tcp_pair()
    sent, parts = batch([buffer(b"ab", 2), buffer(b"cde", 3)]), [buffer(2) for _ in range(4)]
    received = batch(parts)
    yield C.sendmmsg(a, sent, 2, 0), sent[7], sent[15], eventually(lambda: ioctl_int(b, FIONREAD) == 5)
    yield C.recvmmsg(b, received, 4, MSG_WAITFORONE, None), received[7::8], [part.raw for part in parts]
    yield C.recvmmsg(b, received, 4, MSG_DONTWAIT, None), write(a, b"12")
    yield blocks(lambda: C.recvmmsg(b, received, 2, 0, None), lambda: write(a, b"34")), parts[0].raw, parts[1].raw
    a.setsockopt(SOL_SOCKET, SO_SNDBUF, 32768)
    large = batch([buffer(DATA, len(DATA)) for _ in range(2)])
    sender = Background(C.sendmmsg, a, large, 2, 0)
    yield read_all(b, 2 * len(DATA)) == 2 * DATA, sender.result(), large[7::8]
