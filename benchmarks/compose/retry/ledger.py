"""Keeps the payments of each account."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

FIXED = bool(os.environ.get("FIXED"))
store = redis.Redis("redis", socket_timeout=5, decode_responses=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
        else:
            self.reply(str(store.scard(self.path) if FIXED else store.llen(self.path)))

    def do_POST(self) -> None:
        payment = self.rfile.read(int(self.headers["Content-Length"]))
        if len(payment) != int(self.headers["Content-Length"]):
            return
        if FIXED:
            store.sadd(self.path, payment)
        else:
            store.rpush(self.path, payment)
        self.reply("booked")

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8001), Handler).serve_forever()
