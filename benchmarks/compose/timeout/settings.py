"""Holds the shop's banner. A request for the banner is a long poll, which waits up to two seconds for a change."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

settings = {"banner": "welcome"}
changed = threading.Condition()


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path == "/health":
            self.reply("ok")
            return
        with changed:
            changed.wait(2)
        self.reply(settings["banner"])

    def do_POST(self) -> None:
        settings["banner"] = self.rfile.read(int(self.headers["Content-Length"])).decode()
        with changed:
            changed.notify_all()
        self.reply("ok")

    def reply(self, text: str) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
