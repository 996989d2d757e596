"""Dual-stack sockets, and IPv6 over the loopback interface."""

from support import *


def _any(kind=SOCK_STREAM, only=0, port=0):
    sock = socket(AF_INET6, kind)
    sock.setsockopt(IPPROTO_IPV6, IPV6_V6ONLY, only)
    sock.bind(("::", port))
    return sock


def _enable_loopback():
    """The local backend turns IPv6 addresses off in the node's network namespace."""
    if not SIMULATED:
        with open("/proc/sys/net/ipv6/conf/lo/disable_ipv6", "w") as setting:
            setting.write("0")
        assert eventually(lambda: not isinstance(attempt(udp_pair, "::1"), str))


def unconnected():
    sock = socket(AF_INET6)
    yield sock.getsockname(), ready(sock), sock.getsockopt(1, SO_DOMAIN), sock.getsockopt(IPPROTO_IPV6, IPV6_V6ONLY)
    yield C.bind(sock, sockaddr((LOOPBACK, 0)), 16), attempt(sock.bind, ("2001:db8::1", 0)), sock.bind(("::", 0))
    yield attempt(sock.setsockopt, IPPROTO_IPV6, IPV6_V6ONLY, 1), attempt(socket().setsockopt, 41, IPV6_V6ONLY, 1)


def options():
    sock = socket(AF_INET6, SOCK_DGRAM)
    for name in IPV6_TCLASS, IPV6_UNICAST_HOPS, IPV6_RECVPKTINFO, IPV6_RECVTCLASS, IPV6_MULTICAST_HOPS:
        yield name, attempt(sock.setsockopt, IPPROTO_IPV6, name, 8), attempt(sock.getsockopt, IPPROTO_IPV6, name)


def dual_stack_listener():
    listener = _any()
    listener.listen()
    for host in LOOPBACK, ADDRESS, f"::ffff:{ADDRESS}":
        client = connected((host, listener.getsockname()[1]))
        server, peer = listener.accept()
        yield peer[0], server.getsockname()[0], client.getpeername()[0], server.family, write(client), read(server)


def mapped_client():
    listener = listening()
    client = connected(("::ffff:127.0.0.1", listener.getsockname()[1]))
    yield client.getsockname()[0], listener.accept()[1][0]
    yield attempt(_any(only=1).connect, client.getpeername())


def port_conflicts():
    for only in 0, 1:
        # No IPv4 socket has this port.
        with _any() as free:
            port = free.getsockname()[1]
        listener = _any(only=only, port=port)
        listener.listen()
        yield attempt(socket().bind, ("0.0.0.0", port)), attempt(socket().connect, (LOOPBACK, port))
    first = bound()
    yield attempt(_any, SOCK_STREAM, 0, first.getsockname()[1])


def dual_stack_datagrams():
    server, client = _any(SOCK_DGRAM), bound(SOCK_DGRAM)
    server.setsockopt(IPPROTO_IPV6, IPV6_RECVPKTINFO, 1)
    client.sendto(b"ping", (LOOPBACK, server.getsockname()[1]))
    data, control, _, peer = server.recvmsg(9, 99)
    yield data, control, peer[0], server.sendto(b"pong", peer), read(client)


def loopback_stream():
    _enable_loopback()
    a, b = tcp_pair("::1")
    yield a.getpeername() == b.getsockname(), b.getpeername()[0], write(a), a.close(), read(b), read(b)
    listener, closed = listening("::"), bound(host="::1")
    _client = connected(("::1", listener.getsockname()[1]))
    yield listener.accept()[1][0], attempt(connected, closed.getsockname())


def loopback_datagrams():
    _enable_loopback()
    a, b = udp_pair("::1")
    yield write(a), b.recvfrom(9)[1] == a.getsockname(), write(a, bytes(65528)), b.close(), write(a), read(a)
