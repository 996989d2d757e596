"""A web service that stores payments in Redis over one pooled connection, and retries once.

Usage: pooled.py DATABASE_HOST [repeats|hangs|caches]
"""

import json
import socket
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

HOST, BUG = sys.argv[1], sys.argv[-1]
if BUG == "caches":
    HOST = socket.gethostbyname(HOST)
STORE, LIST = ("RPUSH paid", "LRANGE paid 0 -1") if BUG == "repeats" else ("SADD paid", "SMEMBERS paid")
pool = []


def connect():
    connection = socket.create_connection((HOST, 6379), timeout=0.3)
    connection.settimeout(None if BUG == "hangs" else 1)
    return connection.makefile("rwb")


def call(command):
    stream = pool.pop() if pool else connect()
    stream.write(f"{command}\r\n".encode())
    stream.flush()
    head = stream.readline()
    if head[:1] not in (b":", b"*"):
        raise ConnectionError(head)
    items = [stream.readline() for _ in range(2 * int(head[1:]))] if head[:1] == b"*" else []
    pool.append(stream)
    return [int(item) for item in items[1::2]]


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.answer(f"{STORE} {self.path[1:]}")

    def do_GET(self):
        self.answer(LIST)

    def answer(self, command):
        for _ in range(2):
            try:
                status, body = 200, json.dumps(call(command))
                break
            except OSError as error:
                status, body = 500, str(error)
        self.wfile.write(f"HTTP/1.0 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Server(HTTPServer):
    def handle_error(self, *_):
        """Clients that have given up are no failure."""


Server(("", 8000), Handler).serve_forever()
