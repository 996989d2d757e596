"""Books payments in the ledger, and tries again if that does not answer."""

import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen


def call_ledger(path: str, body: bytes | None = None) -> str:
    for _ in range(4):
        try:
            return str(urlopen(f"http://ledger:8001{path}", body, timeout=2).read().decode())
        except OSError:
            time.sleep(0.5)
    raise TimeoutError("the ledger is unavailable")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.reply("ok" if self.path == "/health" else call_ledger(self.path))

    def do_POST(self) -> None:
        self.reply(call_ledger(self.path, uuid.uuid4().hex.encode()))

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
