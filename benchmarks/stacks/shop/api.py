"""Accepts orders, and queues a job for the invoice of each."""

from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from stores import execute, jobs


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
        else:
            self.reply(execute("SELECT state FROM orders WHERE id = %s", self.path.removeprefix("/orders/")))

    def do_POST(self) -> None:
        order = execute("INSERT INTO orders (state) VALUES ('pending') RETURNING id")
        jobs.rpush("jobs", order)
        self.reply(order)

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


execute("CREATE TABLE IF NOT EXISTS orders (id serial PRIMARY KEY, state text)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
