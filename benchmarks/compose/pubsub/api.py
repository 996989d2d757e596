"""Registers users, and announces each to the mailer."""

import os
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

FIXED = bool(os.environ.get("FIXED"))
store = redis.Redis("redis", socket_timeout=5, decode_responses=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
        else:
            self.reply("welcomed" if store.sismember("welcomed", self.path.removeprefix("/users/")) else "new")

    def do_POST(self) -> None:
        user = uuid.uuid4().hex
        if FIXED:
            store.xadd("signups", {"user": user})
        else:
            store.publish("signups", user)
        self.reply(user)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
