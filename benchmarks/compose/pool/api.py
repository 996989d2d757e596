"""Stores notes in PostgreSQL, through a pool of connections that it opens at startup."""

import os
import queue
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import psycopg2

FIXED = bool(os.environ.get("FIXED"))
pool: queue.Queue[Any] = queue.Queue()


def connect() -> Any:
    return psycopg2.connect("host=db user=postgres connect_timeout=3 tcp_user_timeout=3000 keepalives_idle=2")


def execute(statement: str, *values: str) -> str:
    connection = pool.get(timeout=5)
    try:
        if FIXED and connection.closed:
            connection = connect()
        with connection, connection.cursor() as cursor:
            cursor.execute(statement, values)
            return str(cursor.fetchone()[0]) if cursor.description else ""
    finally:
        pool.put(connection)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
        else:
            self.reply(execute("SELECT text FROM notes WHERE id = %s", self.path.removeprefix("/notes/")))

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.reply(execute("INSERT INTO notes (text) VALUES (%s) RETURNING id", text))

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


for _ in range(2):
    pool.put(connect())
execute("CREATE TABLE IF NOT EXISTS notes (id serial PRIMARY KEY, text text)")
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
