"""Stores each order, and then tells the shipper. The order is accepted even if that fails."""

import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis
from stores import execute, jobs


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        order = self.path.removeprefix("/orders/")
        self.reply("ok" if self.path == "/health" else execute("SELECT state FROM orders WHERE id = %s", order))

    def do_POST(self) -> None:
        order = uuid.uuid4().hex
        execute("INSERT INTO orders VALUES (%s, 'new', now())", order)
        try:
            jobs.rpush("jobs", order)
        except redis.RedisError as error:
            print(f"cannot queue {order}: {error}")
        self.reply(order)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


execute("CREATE TABLE IF NOT EXISTS orders (id text PRIMARY KEY, state text, created timestamptz)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
