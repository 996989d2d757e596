"""A durable server that speaks HTTP and RESP on port 8000, and misbehaves on request.

Usage: server.py WORKLOAD BEHAVIOUR OPERATION FROM UNTIL OWN_ADDRESS FIRST_ADDRESS

The behaviour lasts from FROM until UNTIL, in seconds since the first start. A request is `POST /NAME/KEY` with its value
as JSON, or the command `OP NAME KEY VALUE`. The first node has the data, and any others pass their requests on to it.
"""
import _signal
import _socket
import _thread
import json
import os
import sys
import time

from objects import Declined
from textbook import Textbook

WORKLOAD, BEHAVIOUR, OPERATION = sys.argv[1:4]
FROM, UNTIL = map(float, sys.argv[4:6])
OWN_ADDRESS, FIRST_ADDRESS = sys.argv[6:]
IS_RELAY = OWN_ADDRESS != FIRST_ADDRESS
READS = ("read", "contains", "poll", "echo")
# The seconds that each element of a list takes to become visible.
WORK = {"drain-slowly": 0.1, "drain-too-slowly": 1}
# The seconds after which a queue delivers a job again.
REDELIVERY_TIME = 10

objects, lock, subscribers, dropped, late = Textbook(WORKLOAD), _thread.allocate_lock(), [], [], []


class Refused(Exception):
    """The server does not serve an operation at present."""


def apply(now, name, key, value):
    """Carries an operation out. Replaying the journal gives the same state."""
    is_affected = name == OPERATION and FROM <= now < UNTIL
    objects.now, objects.work = now, WORK.get(BEHAVIOUR, 0) if is_affected else 0
    if is_affected and BEHAVIOUR == "lose":
        dropped.append(value)
        # A list that only lacks its end could be the first of several pages, so one later element stays.
        if name != "add" or len(dropped) != 10:
            return None
    while late and late[0][0] <= now:
        objects.append(*late.pop(0)[1:])
    if is_affected and BEHAVIOUR in ("deliver-late", "repeat-late") and now < FROM + 0.3:
        late.append((now + REDELIVERY_TIME, key, value))
        if BEHAVIOUR == "deliver-late":
            return None
    if BEHAVIOUR == "never-expire" and name == "read" and FROM < objects.expiries.get(key, 0):
        return 1
    result = getattr(objects, name)(key, value)
    if is_affected and BEHAVIOUR == "repeat":
        getattr(objects, "append" if name == "add" else name)(key, value)
    return result


def admit(name):
    if name == OPERATION and FROM <= time.time() - origin < UNTIL:
        if BEHAVIOUR == "refuse" or (BEHAVIOUR == "refuse-partly" and IS_RELAY):
            raise Refused
        if BEHAVIOUR == "hang":
            time.sleep(86400)


def relay(name, key, value):
    connection = _socket.socket()
    connection.connect((FIRST_ADDRESS, 8000))
    body = value if isinstance(value, str) else value.decode()
    connection.sendall(f"POST /{name}/{key} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
    connection.shutdown(_socket.SHUT_WR)
    with open(connection.detach(), "rb") as stream:
        head, _, reply = stream.read().partition(b"\r\n\r\n")
    if b" 409 " in head:
        raise Declined
    if not reply:
        raise ConnectionError
    return json.dumps(json.loads(reply)["value"])


def perform(name, key, value):
    """Returns the result as JSON."""
    admit(name)
    if IS_RELAY:
        return relay(name, key, value)
    with lock:
        entry, known = [time.time() - origin, name, key, json.loads(value or "null")], len(objects.changes)
        result = json.dumps(apply(*entry))
        if name not in READS:
            os.write(journal, json.dumps(entry).encode() + b"\n")
        for subscriber in subscribers:
            publish(*subscriber, known + 1)
        return result


def publish(connection, watched, first):
    for revision, (key, value) in enumerate(objects.changes[first - 1 :], first):
        if key == watched:
            try:
                os.write(connection, json.dumps({"revision": revision, "value": value}).encode() + b"\n")
            except OSError:
                return


def serve_http(connection, stream, line):
    length = 0
    while header := stream.readline().strip().lower():
        if header.startswith(b"content-length:"):
            length = int(header.split(b":")[1])
    body, path = stream.read(length), line.decode().split()[1]
    if len(body) < length:
        raise ConnectionError
    try:
        if path.startswith("/watch/"):
            with lock:
                os.write(connection, b"HTTP/1.1 200 OK\r\n\r\n")
                subscribers.append((os.dup(connection), path.split("/")[2]))
                publish(*subscribers[-1], int(body))
            return ""
        status, reply = 200, "" if path == "/" else f'{{"value": {perform(*path.split("/")[1:], body)}}}'
    except Declined:
        status, reply = 409, ""
    except Refused:
        status, reply = 503, ""
    return f"HTTP/1.1 {status} Done\r\nContent-Length: {len(reply)}\r\n\r\n{reply}"


def serve_resp(stream, line):
    words = [stream.read(int(stream.readline()[1:]) + 2)[:-2].decode() for _ in range(int(line[1:]))]
    if words == ["PING"]:
        return "+PONG\r\n"
    try:
        result = perform(*words[1:])
    except Declined:
        return ":0\r\n"
    except Refused:
        return "-OOM command not allowed\r\n"
    if result == "null":
        return "$-1\r\n" if words[1] in (*READS, "dequeue") else "+OK\r\n"
    return f"${len(result)}\r\n{result}\r\n"


def serve(connection):
    try:
        with open(connection, "rb") as stream:
            while line := stream.readline():
                reply = serve_resp(stream, line) if line.startswith(b"*") else serve_http(connection, stream, line)
                os.write(connection, reply.encode())
    except OSError:
        pass


def listen():
    listener = _socket.socket()
    listener.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
    listener.bind(("", 8000))
    listener.listen(64)
    while True:
        _thread.start_new_thread(serve, (listener._accept()[0],))


def end():
    lock.acquire()
    assert BEHAVIOUR not in ("assert", "crash-loop"), "the state is whole"
    os._exit(0 if BEHAVIOUR == "exit-cleanly" else 3)


if BEHAVIOUR == "never-start":
    raise LookupError("a setting is missing")
if BEHAVIOUR == "ignore-signals":
    _signal.signal(_signal.SIGTERM, _signal.SIG_IGN)
journal = os.open("journal", os.O_RDWR | os.O_CREAT | os.O_APPEND)
if not os.fstat(journal).st_size:
    os.write(journal, f"{time.time()}\n".encode())
with open("journal") as stored:
    origin, *entries = map(json.loads, stored)
for stored in entries:
    apply(*stored)
remaining = origin + FROM - time.time()
if remaining > 0 or BEHAVIOUR != "crash-loop":
    _thread.start_new_thread(listen, ())
    ends = remaining > 0 and BEHAVIOUR in ("exit-cleanly", "exit", "assert", "crash-loop")
    time.sleep(remaining if ends else 86400)
end()
