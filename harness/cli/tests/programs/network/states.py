"""Holds a connection in each state from n1 to each other node, and prints how each end sees it end.

Usage: states.py NAME NAME=ADDRESS ...
"""

import errno
import os
import select
import socket
import sys
import threading
import time

STATES = ["idle", "half-closed", "keep-alive", "sending", "sending-with-timeout"]
GROUPS = {"multicast": "239.1.2.3", "broadcast": "255.255.255.255"}
PORT, TIMEOUT = 7000, 3.5
NAME, PEERS = sys.argv[1], dict(argument.split("=") for argument in sys.argv[2:])


def start(function, *arguments):
    threading.Thread(target=function, args=arguments).start()


def report(node, state, ending):
    # The end of the run closes all connections, but not so long before it stops this process.
    time.sleep(2)
    os.write(1, f"saw {node} {state} {'client' if NAME == 'n1' else 'server'} {ending}\n".encode())


def watch(node, state, connection):
    if state == "keep-alive":
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in (socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 3):
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
    if state == "sending-with-timeout":
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, int(TIMEOUT * 1000))
    try:
        if (NAME, state) == ("n1", "half-closed"):
            connection.shutdown(socket.SHUT_WR)
        while NAME == "n1" and state.startswith("sending"):
            connection.sendall(bytes(1000))
            time.sleep(0.2)
        while connection.recv(1 << 16):
            pass
        if NAME != "n1" and state == "half-closed":
            errors = select.poll()
            errors.register(connection, 0)
            errors.poll()
            connection.send(b"x")
        report(node, state, "closed")
    except OSError as error:
        report(node, state, "timeout" if error.errno == errno.ETIMEDOUT else "reset")


def keep_connecting(node):
    try:
        while True:
            socket.create_connection((PEERS[node], PORT), TIMEOUT).close()
            time.sleep(0.2)
    except OSError as error:
        report(node, "connecting", "timeout" if isinstance(error, TimeoutError) else "reset")


def exchange_datagrams(kind, port):
    """Every other node announces itself to a group, and n1 reports those that fall silent."""
    channel = socket.socket(type=socket.SOCK_DGRAM)
    channel.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    while NAME != "n1":
        channel.sendto(NAME.encode(), (GROUPS[kind], port))
        time.sleep(0.4)
    channel.bind(("", port))
    channel.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUPS["multicast"]) + bytes(4))
    heard = {}
    while node := channel.recv(9).decode():
        if time.monotonic() > heard.get(node, float("inf")) + TIMEOUT:
            start(report, node, kind, "gap")
        heard[node] = time.monotonic()


def connect(node):
    for _ in range(600):
        try:
            return socket.create_connection((PEERS[node], PORT))
        except ConnectionRefusedError:
            time.sleep(0.1)
    sys.exit(f"{node} does not listen")


def serve(connection):
    try:
        if number := connection.recv(1):
            watch(NAME, STATES[number[0]], connection)
    except OSError:
        pass


for port, kind in enumerate(GROUPS, PORT):
    start(exchange_datagrams, kind, port)
listener = socket.create_server(("", PORT))
for node in PEERS if NAME == "n1" else []:
    for number, state in enumerate(STATES):
        connection = connect(node)
        connection.send(bytes([number]))
        start(watch, node, state, connection)
    start(keep_connecting, node)
os.write(1, b"connected\n")
while True:
    start(serve, listener.accept()[0])
