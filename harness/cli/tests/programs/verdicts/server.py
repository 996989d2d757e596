"""An HTTP server with a set, a register and a job queue. The variable QUIRK selects one peculiarity."""

import json
import os
import sys
import time
import traceback
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

QUIRK = os.environ.get("QUIRK", "")
REDELIVERY_SECONDS = 60
is_restarted = Path("started").exists()
Path("started").touch()
items = []
registers = {}
visible_at = {}


def answer(method, path, body):
    """Returns the status and the body, or the target of a redirect."""
    _, verb, argument = (path + "/").split("/")[:3]
    if QUIRK == "locked-out" and is_restarted and verb == "add":
        return 503, "locked out"
    if len(sys.argv) > 1:
        with urllib.request.urlopen(f"http://{sys.argv[1]}:8000{path}") as reply:
            return 200, reply.read().decode()
    if verb == "old":
        return 307, f"../add/{argument}"
    if verb == "add":
        items.append(int(argument))
    elif verb == "submit":
        visible_at[int(argument)] = 0
    elif verb == "take":
        job = next((job for job, moment in visible_at.items() if moment <= time.monotonic()), None)
        if job is not None:
            visible_at[job] = time.monotonic() + REDELIVERY_SECONDS
        return 200, json.dumps(job)
    elif verb == "finish":
        visible_at.pop(int(argument), None)
    elif verb == "register" and method == "PUT":
        registers[argument] = body
    elif verb == "register":
        return 200, registers.get(argument, "no such key")
    return 200, json.dumps(items)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
        status, text = answer(self.command, self.path, body)
        self.send_response(status)
        self.send_header("Location", text if status == 307 else "/")
        self.end_headers()
        self.wfile.write(text.encode())

    do_PUT = do_GET

    def log_message(self, *_):
        pass


server = HTTPServer(("", 8000), Handler)
while True:
    server.handle_request()
    try:
        if QUIRK in ("handles", "crashes") and len(items) == 10:
            raise LookupError("ten items")
    except LookupError:
        if QUIRK == "crashes":
            raise
        traceback.print_exc()
