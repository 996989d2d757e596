"""n1 sends generated streams to n2 and to itself, which echo them. It prints how each stream came back.

The writes have all sizes and pauses, so a stream keeps changing between direct delivery and the TCP model. With `ticks`, n1
sends numbered messages instead, and n2 prints each one that it reads. With `pairs`, n1 writes to two connections in turn,
and n2 prints whether the first message of each pair has arrived by the time of the second.

Usage: streams.py streams|ticks|pairs NAME ADDRESS_OF_N2
"""

import os
import random
import select
import socket
import sys
import threading
import time

MODE, NAME, PEER = sys.argv[1:]
PORT, SECONDS, TICK_BYTES = 7000, 9, 77


def say(line):
    os.write(1, f"{line}\n".encode())


def connect(address):
    for _ in range(600):
        try:
            return socket.create_connection((address, PORT))
        except ConnectionRefusedError:
            time.sleep(0.01)
    sys.exit(f"{address} does not listen")


def write(connection, choices, written, errors):
    try:
        write_all(connection, choices, written)
    except OSError as error:
        errors.append(error)


def write_all(connection, choices, written):
    for _ in range(choices.randrange(1, 40)):
        data = choices.randbytes(choices.choice([1, 100, 100, 1448, 2036, 5000, 11_584, 11_585, 70_000]))
        written.append(data)
        connection.sendall(data)
        # `sleep` takes at least a millisecond, by when a message has arrived.
        if choices.random() < 0.5:
            time.sleep(choices.choice([0.001, 0.01]))
    connection.shutdown(socket.SHUT_WR)


def exchange(address, seed):
    choices, written, read, errors = random.Random(seed), [], [], []
    read_pause = choices.choice([0, 0, 0.02])
    with connect(address) as connection:
        if choices.random() < 0.25:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 8192)
        writer = threading.Thread(target=write, args=(connection, choices, written, errors))
        writer.start()
        while data := connection.recv(1 << 16):
            read.append(data)
            if read_pause:
                time.sleep(read_pause)
        writer.join()
    # An error is reported once, so the reader may have seen only the end of the stream.
    if errors:
        raise ConnectionResetError
    return "intact" if b"".join(read) == b"".join(written) else "damaged"


def keep_exchanging(address, first_seed):
    end = time.monotonic() + SECONDS
    for seed in range(first_seed, first_seed + 1000):
        try:
            ending = exchange(address, seed)
        except ConnectionError:
            ending = "reset"
        say(f"stream {ending}")
        if time.monotonic() > end:
            break
    say("finished")


def send_ticks():
    connection = connect(PEER)
    time.sleep(1)
    for number in range(1, 41):
        connection.send(f"tick {number}".ljust(TICK_BYTES).encode())
        time.sleep(0.01)


def send_pairs():
    connections = [connect(PEER), connect(PEER)]
    for _ in range(50):
        time.sleep(0.01)
        for connection in connections:
            connection.send(b"x")


def receive_pairs(first, second):
    while second.recv(1):
        say("in order" if select.select([first], [], [], 0)[0] else "overtaken")
        first.recv(1)


def serve(connection):
    with connection:
        while data := connection.recv(1 << 16):
            if MODE == "ticks":
                say(data.decode().strip())
            else:
                connection.sendall(data)


listener = socket.create_server(("", PORT))
if (MODE, NAME) == ("ticks", "n1"):
    threading.Thread(target=send_ticks).start()
if (MODE, NAME) == ("streams", "n1"):
    for index, address in enumerate([PEER, PEER, PEER, "127.0.0.1"]):
        threading.Thread(target=keep_exchanging, args=(address, index * 1000)).start()
if (MODE, NAME) == ("pairs", "n1"):
    threading.Thread(target=send_pairs).start()
say("listening")
if (MODE, NAME) == ("pairs", "n2"):
    receive_pairs(listener.accept()[0], listener.accept()[0])
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],)).start()
