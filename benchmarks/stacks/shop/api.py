"""Accepts and lists orders, and queues a job for the invoice of each."""

from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from stores import execute, jobs


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.reply("ok" if self.path == "/health" else execute("SELECT coalesce(json_agg(id), '[]')::text FROM orders"))

    def do_POST(self) -> None:
        order = self.path.removeprefix("/orders/")
        execute("INSERT INTO orders VALUES (%s, 'pending') ON CONFLICT DO NOTHING", order)
        jobs.rpush("jobs", order)
        self.reply(order)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
