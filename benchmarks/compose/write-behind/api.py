"""Stores notes. It acknowledges each at once, and saves them in batches."""

import os
import threading
import time
import uuid
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

FIXED = bool(os.environ.get("FIXED"))
store = redis.Redis("redis", socket_timeout=5, decode_responses=True)
unsaved: dict[str, str] = {}


def save() -> None:
    for note, text in list(unsaved.items()):
        store.set(note, text)
        unsaved.pop(note, None)


def save_regularly() -> None:
    while True:
        time.sleep(0.25)
        with suppress(redis.RedisError):
            save()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        note = self.path.removeprefix("/notes/")
        self.reply("ok" if self.path == "/health" else unsaved.get(note) or store.get(note) or "missing")

    def do_POST(self) -> None:
        note = uuid.uuid4().hex
        unsaved[note] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        if FIXED:
            save()
        self.reply(note)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


threading.Thread(target=save_regularly, daemon=True).start()
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
