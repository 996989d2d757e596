"""Keeps shopping carts in Redis, which by default saves them only every few minutes."""

import json
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

store = redis.Redis("redis", socket_timeout=5, decode_responses=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.reply("ok" if self.path == "/health" else json.dumps(sorted(store.smembers(self.path))))

    def do_POST(self) -> None:
        self.reply(f"/carts/{uuid.uuid4()}")

    def do_PUT(self) -> None:
        store.sadd(*self.path.rsplit("/", 1))
        self.reply("added")

    def do_DELETE(self) -> None:
        store.srem(*self.path.rsplit("/", 1))
        self.reply("removed")

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
