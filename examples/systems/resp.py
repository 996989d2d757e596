"""The protocol of Redis, as much of it as a question and its answer need."""
import socket


def ask(host, port, *words, timeout=1):
    with socket.socket() as server:
        server.settimeout(timeout)
        server.connect((host, int(port)))
        parts = [str(word).encode() for word in words]
        server.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))
        return answer(server.makefile("rb"))


def answer(stream):
    kind, rest = (line := stream.readline())[:1], line[1:-2]
    if kind == b"-":
        raise PermissionError(rest.decode())  # the server says why it didn't
    if kind == b"*":
        return [answer(stream) for _ in range(int(rest))]
    if kind == b"$":
        return stream.read(int(rest) + 2)[:-2].decode() if rest != b"-1" else None
    if kind != b":" and kind != b"+":
        raise EOFError("the connection broke")
    return rest.decode()
