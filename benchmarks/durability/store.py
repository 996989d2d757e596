"""Serves a set from an embedded database: `store.py wal|delete|lmdb safe|unsafe`."""

import json
import os
import sqlite3
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

ENGINE, IS_SAFE = sys.argv[1], sys.argv[2] == "safe"
# Makes the tree split its pages often.
PADDING = b"x" * 700


class Sqlite:
    def __init__(self) -> None:
        self.db = sqlite3.connect("db", isolation_level=None)
        # With a rollback journal, only EXTRA syncs the removal of the journal, which is the commit.
        self.db.execute(f"PRAGMA synchronous = {'EXTRA' if IS_SAFE else 'OFF'}")
        self.db.execute(f"PRAGMA journal_mode = {ENGINE}")
        self.db.execute("PRAGMA wal_autocheckpoint = 50")
        self.db.execute("CREATE TABLE IF NOT EXISTS elements (value INTEGER PRIMARY KEY, padding BLOB)")

    def add(self, value: int) -> None:
        self.db.execute("INSERT INTO elements VALUES (?, ?)", (value, PADDING))

    def read(self) -> list[int]:
        return [value for (value,) in self.db.execute("SELECT value FROM elements")]


class Lmdb:
    def __init__(self) -> None:
        import lmdb

        self.db = lmdb.open(".", sync=IS_SAFE)

    def add(self, value: int) -> None:
        with self.db.begin(write=True) as transaction:
            transaction.put(str(value).encode(), PADDING)

    def read(self) -> list[int]:
        with self.db.begin() as transaction:
            return [int(key) for key, _ in transaction.cursor()]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.reply(json.dumps(store.read()))

    def do_PUT(self) -> None:
        store.add(int(self.path[1:]))
        self.reply("")

    def reply(self, body: str) -> None:
        self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


class Server(HTTPServer):
    def handle_error(self, *_: object) -> None:
        """Stops after any error of the database, as a server should after a failed sync."""
        error = sys.exc_info()[1]
        if not isinstance(error, ConnectionError):
            print(error, flush=True)
            os._exit(1)


store = Lmdb() if ENGINE == "lmdb" else Sqlite()
Server(("", 8000), Handler).serve_forever()
