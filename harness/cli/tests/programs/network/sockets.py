"""Socket behaviour that programs rely on. Every assertion holds on Linux, and must hold in the simulator."""

import errno
import os
import select
import signal
import struct
import threading
from socket import *


def fails(expected, call, *args):
    try:
        result = call(*args)
    except OSError as error:
        result = errno.errorcode[error.errno]
    assert result == expected, f"{call}: expected {expected}, got {result!r}"


def bound(kind=SOCK_STREAM):
    new = socket(AF_INET, kind)
    new.bind(("127.0.0.1", 0))
    return new


def wait(sock, events, milliseconds=5000):
    poll = select.poll()
    poll.register(sock, events)
    return sum(ready for _, ready in poll.poll(milliseconds))


def pair():
    client = create_connection(("localhost", address[1]))
    server, peer = listener.accept()
    assert peer == client.getsockname() and client.getpeername() == server.getsockname() == address
    return client, server


listener = bound()
address = listener.getsockname()
fails("EADDRINUSE", socket().bind, address)
fails("ENOTCONN", socket().recv, 1)

# Refusal, and a second attempt on the same socket.
client = socket()
client.setblocking(False)
fails("EINPROGRESS", client.connect, address)
assert wait(client, select.POLLOUT) == select.POLLOUT | select.POLLERR | select.POLLHUP
assert [client.getsockopt(SOL_SOCKET, SO_ERROR) for _ in range(2)] == [errno.ECONNREFUSED, 0]
client = socket()
fails("ECONNREFUSED", client.connect, address)
listener.listen()
client.connect(address)
fails("EISCONN", client.connect, address)
listener.accept()
assert not wait(listener, select.POLLIN, 0)

# Edge-triggered epoll reports each arrival once, and a write is no event.
client, server = pair()
epoll = select.epoll()
epoll.register(server, select.EPOLLIN | select.EPOLLOUT | select.EPOLLET)
assert epoll.poll(0)
for _ in range(2):
    client.send(b"a")
    assert epoll.poll(5)
    server.send(b"b")
    assert client.recv(1) == b"b" and not epoll.poll(0)

# Half-close.
client.shutdown(SHUT_WR)
fails("EPIPE", client.send, b"a")
assert server.recv(9, MSG_WAITALL) == b"aa"
server.send(b"c")
server.close()
assert (client.recvfrom(9), client.recv(9)) == ((b"c", None), b"")

# A process dies with unread data.
client, server = pair()
child = os.fork() or signal.pause()
client.send(b"unread")
server.send(b"last")
wait(server, select.POLLIN)
server.close()
os.kill(child, signal.SIGKILL)
assert wait(client, 0) & select.POLLHUP and client.recv(9) == b"last"
fails("ECONNRESET", client.recv, 1)
fails("EPIPE", client.send, b"a")

client, server = pair()
server.setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0))
server.close()
fails("ECONNRESET", client.recv, 1)

# Back-pressure, then a write larger than all buffers.
client, server = pair()
data = bytes(range(251)) * 8000
sent = b""
while wait(client, select.POLLOUT, 20):
    sent += data[: client.send(data, MSG_DONTWAIT)]
    assert len(sent) < 64 << 20
threading.Thread(target=lambda: (client.sendall(data), client.close())).start()
assert server.makefile("rb").read() == sent + data

# Datagrams.
a, b = bound(SOCK_DGRAM), bound(SOCK_DGRAM)
for payload in [b"long", b""]:
    a.sendto(payload, b.getsockname())
assert b.recv(9, MSG_PEEK) == b"long"
assert b.recvmsg(2) == (b"lo", [], MSG_TRUNC, a.getsockname())
assert b.recvfrom(9) == (b"", a.getsockname()) and not wait(b, select.POLLIN, 0)
b.setsockopt(SOL_SOCKET, SO_RCVTIMEO, struct.pack("ll", 0, 10_000))
fails("EAGAIN", b.recv, 1)
a.connect(b.getsockname())
fails("EMSGSIZE", a.send, bytes(65_508))
b.close()
a.send(b"a")
fails("ECONNREFUSED", a.recv, 1)

assert (1, "lo") in if_nameindex()
print("sockets behave as expected")
