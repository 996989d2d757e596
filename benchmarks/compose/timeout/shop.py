"""Shows a banner, which a thread keeps up to date."""

import os
import threading
import time
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.request import urlopen

FIXED = bool(os.environ.get("FIXED"))
settings = {"banner": b""}


def watch_settings() -> None:
    while True:
        try:
            with urlopen("http://settings:8000/banner", timeout=4 if FIXED else None) as response:
                settings["banner"] = response.read()
        except (OSError, HTTPException) as error:
            print("cannot read the settings:", error)
            time.sleep(1)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(settings["banner"])


threading.Thread(target=watch_settings, daemon=True).start()
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
