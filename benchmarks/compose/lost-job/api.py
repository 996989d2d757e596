"""Accepts orders, and queues a job for the invoice of each."""

import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis

store = redis.Redis("redis", socket_timeout=5, decode_responses=True)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
        else:
            self.reply("invoiced" if store.sismember("invoices", self.path.removeprefix("/orders/")) else "pending")

    def do_POST(self) -> None:
        order = uuid.uuid4().hex
        store.pipeline().sadd("orders", order).rpush("jobs", order).execute()
        self.reply(order)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
