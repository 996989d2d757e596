"""Accepts orders, and queues a job that charges for each."""

import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from stores import execute, jobs


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        order = self.path.removeprefix("/orders/")
        self.reply("ok" if self.path == "/health" else execute("SELECT count(*) FROM charges WHERE id = %s", order))

    def do_POST(self) -> None:
        order = uuid.uuid4().hex
        jobs.rpush("jobs", order)
        self.reply(order)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


execute("CREATE TABLE IF NOT EXISTS charges (id text)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
