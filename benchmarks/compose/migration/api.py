"""Migrates its database at startup, and then lists customers."""

import os
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import psycopg2

FIXED = bool(os.environ.get("FIXED"))
DATABASE = "host=db user=postgres connect_timeout=3 tcp_user_timeout=3000 keepalives_idle=2"
MIGRATIONS = [
    ["CREATE TABLE customers (name text)", "INSERT INTO customers VALUES ('Ada'), ('Grace')"],
    [
        "ALTER TABLE customers ADD COLUMN login text",
        "UPDATE customers SET login = lower(name)",
        "SELECT pg_sleep(1)",  # Stands for the time that a large table takes.
        "CREATE UNIQUE INDEX logins ON customers (login)",
    ],
]


def migrate() -> None:
    with closing(psycopg2.connect(DATABASE)) as connection:
        connection.autocommit = not FIXED
        cursor = connection.cursor()
        # A client that vanishes must not keep its locks.
        cursor.execute("SET idle_in_transaction_session_timeout = '3s'")
        cursor.execute("CREATE TABLE IF NOT EXISTS migrations (version int PRIMARY KEY)")
        cursor.execute("SELECT count(*) FROM migrations")
        for version in range(cursor.fetchone()[0], len(MIGRATIONS)):
            print("applying migration", version)
            for statement in MIGRATIONS[version]:
                cursor.execute(statement)
            cursor.execute("INSERT INTO migrations VALUES (%s)", [version])
            connection.commit()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
            return
        with closing(psycopg2.connect(DATABASE)) as connection:
            cursor = connection.cursor()
            cursor.execute("SELECT login FROM customers ORDER BY login")
            self.reply(" ".join(login for (login,) in cursor))

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


migrate()
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
