"""A small shop. The web service queues orders, and a worker charges them. Redis is the database and the queue.

Usage: shop.py web|worker DATABASE_HOST
"""

import json
import socket
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

ROLE, DATABASE = sys.argv[1:]


class Redis:
    """A minimal client, so that the example needs no package."""

    def __init__(self) -> None:
        self.stream = socket.create_connection((DATABASE, 6379), timeout=2).makefile("rwb")

    def call(self, *words: object) -> Any:
        self.stream.write(" ".join(map(str, words)).encode() + b"\r\n")
        self.stream.flush()
        return self.reply()

    def reply(self) -> Any:
        line = self.stream.readline().decode().strip()
        kind, text = line[:1], line[1:]
        if kind in ("", "-"):
            raise ConnectionError(text or "connection closed")
        if kind in "$*" and text == "-1":
            return None
        if kind == "*":
            return [self.reply() for _ in range(int(text))]
        return self.stream.readline().decode().strip() if kind == "$" else text


class Shop(BaseHTTPRequestHandler):
    """POST /orders accepts an order, and GET /charges lists the charges."""

    def do_POST(self) -> None:
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if self.path != "/orders":
            return self.reply(404, {"error": "no such path"})
        try:
            Redis().call("RPUSH", "orders", int(order["id"]))
        except OSError as error:
            return self.reply(503, {"error": str(error)})
        self.reply(202, {})

    def do_GET(self) -> None:
        if self.path != "/charges":
            return self.reply(404, {"error": "no such path"})
        try:
            charged = Redis().call("LRANGE", "charges", 0, -1)
        except OSError as error:
            return self.reply(503, {"error": str(error)})
        self.reply(200, {"charges": [{"order": int(order), "amount": "9.99"} for order in charged]})

    def reply(self, status: int, value: object) -> None:
        body = json.dumps(value).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def charge_orders(redis: Redis) -> None:
    """An order stays in `taken` until it is done, so that the worker can resume it after a crash."""
    while True:
        order = redis.call("LINDEX", "taken", 0) or redis.call("BLMOVE", "orders", "taken", "LEFT", "RIGHT", 1)
        if order is not None:
            redis.call("RPUSH", "charges", order)
            time.sleep(0.02)  # Sends the receipt.
            redis.call("LREM", "taken", 1, order)


def work() -> None:
    while True:
        try:
            charge_orders(Redis())
        except OSError as error:
            print(f"reconnecting: {error}", flush=True)
            time.sleep(0.2)


if ROLE == "web":
    ThreadingHTTPServer(("", 8000), Shop).serve_forever()
else:
    work()
