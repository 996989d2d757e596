"""UDP over IPv4, within one node."""

from support import *

IP_PKTINFO, IP_MTU_DISCOVER, IP_RECVERR, IP_RECVTTL, IP_MTU, IP_FREEBIND, IP_RECVORIGDSTADDR = 8, 10, 11, 12, 14, 15, 20
SO_TIMESTAMP, SO_TIMESTAMPNS, SO_RXQ_OVFL = 29, 35, 40
UDP_CORK, UDP_SEGMENT, UDP_GRO = 1, 103, 104
IP_ADD_SOURCE_MEMBERSHIP, MCAST_JOIN_GROUP, IP_MULTICAST_ALL = 39, 42, 49
GROUP = "239.1.2.3"


def _socket():
    return socket(type=SOCK_DGRAM)


def unconnected():
    sock, server = _socket(), bound(SOCK_DGRAM)
    yield ready(sock), sock.getsockname(), attempt(sock.getpeername), write(sock), C.listen(sock, 1)
    yield C.accept(sock, None, None), attempt(sock.recv, 1, MSG_DONTWAIT), sock.sendto(b"x", server.getsockname())
    yield sock.getsockname()[0], server.recvfrom(9)[1] == (LOOPBACK, sock.getsockname()[1])
    yield attempt(sock.sendto, b"x", (LOOPBACK, 0)), C.sendto(sock, b"x", 1, 0, sockaddr(server.getsockname()), 8)


def boundaries():
    a, b = udp_pair()
    yield a.send(b"long"), wait_for(b), ioctl_int(b, FIONREAD), a.send(b""), a.send(b"third"), a.send(b"last")
    yield b.recv(9, MSG_PEEK), C.recv(b, None, 0, MSG_PEEK | MSG_TRUNC), b.recvmsg(2)[:3], wait_for(b), read(b)
    yield C.recv(b, buffer(2), 2, MSG_TRUNC), b.recv(99, MSG_WAITALL), ready(b)
    yield write(a, bytes(65508)), write(a, bytes(65507)), len(read(b, 99999))
    yield set_timeout(b, SO_RCVTIMEO, 10), lasts(0.005, read, b)


def delivery_within_a_node_is_immediate():
    a, b = udp_pair()
    a.send(b"x")
    # Linux may defer its network interrupt under load.
    SIMULATED or wait_for(b)
    yield attempt(b.recv, 1, MSG_DONTWAIT)


def connect_filters_senders():
    (a, b), other = udp_pair(), bound(SOCK_DGRAM)
    yield other.sendto(b"other", b.getsockname()), write(a), read(b), a.sendto(b"to", other.getsockname()), read(other)
    yield C.connect(a, bytes(16), 16), attempt(a.getpeername), write(a), a.getsockname()[0]
    for host in LOOPBACK, ADDRESS:
        sock = _socket()
        yield sock.connect((host, b.getsockname()[1])), sock.getsockname()[0]


def closed_port():
    sock = bound(SOCK_DGRAM)
    for call in read, write, socket_error:
        a, b = udp_pair()
        yield b.close(), write(a), wait_for(a), call(a), ready(a)
    yield blocks(lambda: read(a), lambda: write(a))
    yield sock.sendto(b"x", a.getpeername()), ready(sock, IN, 5), socket_error(sock)


def error_queue():
    sock, closed = bound(SOCK_DGRAM), bound(SOCK_DGRAM)
    address = closed.getsockname()
    closed.close()
    yield sock.setsockopt(IPPROTO_IP, IP_RECVERR, 1), attempt(sock.recv, 9, MSG_ERRQUEUE)
    yield sock.sendto(b"lost", address), wait_for(sock)
    data, control, flags, destination = sock.recvmsg(9, 99, MSG_ERRQUEUE)
    yield data, control, flags, destination == address, ready(sock), socket_error(sock)


def shutdown():
    a, b = udp_pair()
    yield blocks(lambda: read(a), lambda: a.shutdown(SHUT_RD)), ready(a), write(a), read(b)
    yield a.shutdown(SHUT_WR), ready(a), write(a)
    sock = bound(SOCK_DGRAM)
    yield blocks(lambda: read(sock), lambda: C.shutdown(sock, SHUT_RDWR)), C.shutdown(sock, SHUT_RDWR)


def full_buffer_drops():
    a, b = udp_pair()
    b.setsockopt(SOL_SOCKET, SO_RCVBUF, 8192)
    yield {write(a, bytes([number]) * 1000) for number in range(60)}, settle(), b.setblocking(False)
    numbers = [data[0] for data in iter(lambda: read(b), "EAGAIN")]
    yield 2 <= len(numbers) <= 20, numbers[0]


def batches():
    a, b = udp_pair()
    sent, buffers = batch([buffer(text, len(text)) for text in (b"a", b"bb", b"long")]), [buffer(3) for _ in range(4)]
    received = batch(buffers)
    yield C.recvmmsg(b, received, 4, MSG_DONTWAIT, None), C.sendmmsg(a, sent, 3, 0), sent[7::8]
    yield C.recvmmsg(b, received, 3, 0, None), received[7::8], received[6::8], [each.raw for each in buffers]
    yield blocks(lambda: C.recvmmsg(b, received, 4, MSG_WAITFORONE, None), lambda: write(a))
    yield write(a), blocks(lambda: C.recvmmsg(b, received, 2, 0, None), lambda: write(a))
    yield C.sendmmsg(a, batch([buffer(1), buffer(70000)]), 2, 0), C.sendmmsg(a, sent, 0, 0)


def corked():
    a, b = udp_pair()
    yield a.send(b"a", MSG_MORE), ready(b), a.send(b"b"), read(b)
    yield a.setsockopt(IPPROTO_UDP, UDP_CORK, 1), write(a), write(a), a.setsockopt(IPPROTO_UDP, UDP_CORK, 0), read(b)


def segmentation():
    a, b = udp_pair()
    yield a.sendmsg([bytes(2500)], [(IPPROTO_UDP, UDP_SEGMENT, struct.pack("H", 1000))]), len(read(b, 9999))
    yield len(read(b, 9999)), len(read(b, 9999)), a.setsockopt(IPPROTO_UDP, UDP_SEGMENT, 5), write(a), read(b), read(b)


def packet_info():
    server, client = bound(SOCK_DGRAM, "0.0.0.0"), bound(SOCK_DGRAM, "0.0.0.0")
    server.setsockopt(IPPROTO_IP, IP_PKTINFO, 1)
    for host in "127.0.0.9", ADDRESS:
        client.sendto(b"x", (host, server.getsockname()[1]))
        _, control, _, peer = server.recvmsg(9, 99)
        yield peer[0], [(level, kind, data[4:]) for level, kind, data in control]
        source = struct.pack("i4s4x", 0, inet_aton(host))
        yield server.sendmsg([b"y"], [(IPPROTO_IP, IP_PKTINFO, source)], 0, peer), client.recvfrom(9)[1][0]


def header_fields():
    a, b = udp_pair()
    for name in IP_RECVTOS, IP_RECVTTL:
        b.setsockopt(IPPROTO_IP, name, 1)
    yield write(a), b.recvmsg(9, 99)[1], a.setsockopt(IPPROTO_IP, IP_TOS, 0x10), a.setsockopt(IPPROTO_IP, IP_TTL, 9)
    yield write(a), b.recvmsg(9, 99)[1], a.sendmsg([b"x"], [(IPPROTO_IP, IP_TOS, bytes(ints(2)))]), b.recvmsg(9, 99)[1]
    yield write(a), b.recvmsg(9, 0)[1:3], write(a), b.recvmsg(9, CMSG_SPACE(4))[1:3]
    yield attempt(a.sendmsg, [b"x"], [(IPPROTO_IP, 999, bytes(4))])


def timestamps():
    for name in SO_TIMESTAMP, SO_TIMESTAMPNS:
        a, b = udp_pair()
        yield b.setsockopt(SOL_SOCKET, name, 1), write(a)
        yield [(kind, abs(struct.unpack("qq", data)[0] - time.time()) < 60) for _, kind, data in b.recvmsg(9, 99)[1]]


def shared_port():
    for option in SO_REUSEADDR, SO_REUSEPORT:
        with bound(SOCK_DGRAM, "0.0.0.0") as free:
            port = free.getsockname()[1]
        wildcard, specific = _socket(), _socket()
        for sock, host in (specific, LOOPBACK), (wildcard, "0.0.0.0"):
            sock.setsockopt(SOL_SOCKET, option, 1)
            sock.bind((host, port))
        yield (
            attempt(_socket().bind, (LOOPBACK, port)),
            [_socket().sendto(b"x", (to, port)) for to in (LOOPBACK, ADDRESS)],
        )
        yield wait_for(specific), wait_for(wildcard)


def options():
    sock = udp_pair()[0]
    for option in [
        *((IPPROTO_IP, name) for name in (IP_MTU_DISCOVER, IP_FREEBIND, IP_RECVORIGDSTADDR, IP_MULTICAST_TTL)),
        *((SOL_SOCKET, name) for name in (SO_RXQ_OVFL, SO_BROADCAST)),
        (IPPROTO_UDP, UDP_GRO),
        (IPPROTO_TCP, TCP_NODELAY),
    ]:
        yield option, attempt(sock.getsockopt, *option), attempt(sock.setsockopt, *option, 1)
        yield attempt(sock.getsockopt, *option)
    yield attempt(sock.getsockopt, IPPROTO_IP, IP_MTU), attempt(sock.setsockopt, IPPROTO_IP, IP_MULTICAST_IF, bytes(4))


def _membership(sock, option, *addresses):
    return attempt(sock.setsockopt, IPPROTO_IP, option, b"".join(map(inet_aton, addresses)))


def _listeners(*hosts):
    """Sockets that share a port."""
    sockets, port = [_socket() for _ in hosts], 0
    for sock, host in zip(sockets, hosts):
        sock.setsockopt(SOL_SOCKET, SO_REUSEADDR, 1)
        sock.bind((host, port))
        port = sock.getsockname()[1]
    return sockets, port


def _heard(sockets):
    return [sock.recvfrom(9)[1][0] if select.select([sock], [], [], 0.05)[0] else None for sock in sockets]


def groups_are_reachable():
    for host in GROUP, "255.255.255.255", "10.87.255.255", "10.255.255.255":
        sock = _socket()
        yield attempt(sock.sendto, b"x", (host, 9)), sock.setsockopt(SOL_SOCKET, SO_BROADCAST, 1)
        yield attempt(sock.sendto, b"x", (host, 9)), attempt(sock.connect, (host, 9)), sock.getsockname()[0]
        yield attempt(_socket().bind, (host, 0)), attempt(socket().connect, (host, 9))


def memberships():
    sock = _socket()
    for interface in "0.0.0.0", ADDRESS, LOOPBACK, "10.1.1.1":
        yield _membership(sock, IP_ADD_MEMBERSHIP, GROUP, interface), _membership(sock, IP_MULTICAST_IF, interface)
    yield [_membership(sock, IP_DROP_MEMBERSHIP, GROUP, ADDRESS) for _ in range(2)]
    yield _membership(sock, IP_ADD_MEMBERSHIP, ADDRESS, ADDRESS), _membership(sock, IP_ADD_MEMBERSHIP, GROUP)
    yield _membership(socket(), IP_ADD_MEMBERSHIP, GROUP, ADDRESS)


def multicast_delivery():
    (sockets, port), sender = _listeners("", "", "", GROUP, ADDRESS), _socket()
    sockets[2].setsockopt(IPPROTO_IP, IP_MULTICAST_ALL, 0)
    yield sender.sendto(b"x", (GROUP, port)), _heard(sockets)
    request = struct.pack("I4x128s", if_nametoindex("eth0"), sockaddr((GROUP, 0)))
    sockets[0].setsockopt(IPPROTO_IP, MCAST_JOIN_GROUP, request)
    yield sender.sendto(b"x", (GROUP, port)), _heard(sockets)
    sender.setsockopt(IPPROTO_IP, IP_MULTICAST_LOOP, 0)
    yield sender.sendto(b"x", (GROUP, port)), _heard(sockets)
    _membership(sender, IP_MULTICAST_IF, LOOPBACK)
    _membership(sockets[2], IP_ADD_MEMBERSHIP, GROUP, LOOPBACK)
    yield sender.sendto(b"x", (GROUP, port)), _heard(sockets)


def multicast_sources_and_headers():
    sockets, port = _listeners("", "")
    for sock, source in zip(sockets, [ADDRESS, "10.86.0.99"]):
        yield _membership(sock, IP_ADD_SOURCE_MEMBERSHIP, GROUP, ADDRESS, source)
    for option in IP_PKTINFO, IP_RECVTTL:
        sockets[0].setsockopt(IPPROTO_IP, option, 1)
    _socket().sendto(b"x", (GROUP, port))
    yield [data[-8:] for _, _, data in sockets[0].recvmsg(9, 99)[1]], _heard(sockets)


def broadcast_delivery():
    (sockets, port), sender = _listeners("", "", ADDRESS, "255.255.255.255"), _socket()
    sender.setsockopt(SOL_SOCKET, SO_BROADCAST, 1)
    for host in "255.255.255.255", "10.87.255.255":
        yield sender.sendto(b"x", (host, port)), _heard(sockets)
