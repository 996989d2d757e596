"""A key-value store: one primary, which keeps its log on disk, and backups that copy it.

    server.py ADDRESS PRIMARY        serves GET /KEY and PUT /KEY at ADDRESS:8000

Whatever a backup is asked, it asks the primary. With READS=local in its environment it answers reads
by itself, from a copy that may be old: that is quicker, and no longer linearizable.
"""
import json
import os
import sys
import threading
import time
import urllib.request
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

address, primary = sys.argv[1:]
leads = address == primary
local = os.environ.get("READS") == "local"
store, log, lock = {}, [], threading.Lock()


def apply(entry):
    log.append(entry)
    store[entry[0]] = entry[1]


def ask(path, body=None):
    method = "GET" if body is None else "PUT"
    request = urllib.request.Request(f"http://{primary}:8000{path}", body, method=method)
    return urllib.request.urlopen(request, timeout=1).read()


def copy():
    """A backup's work: asks the primary for what is new, for ever."""
    while True:
        try:
            for entry in json.loads(ask(f"/?from={len(log)}")):
                apply(entry)
        except (OSError, HTTPException):
            pass
        time.sleep(0.02)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        if self.path.startswith("/?from="):
            answer = log[int(self.path[7:]):][:1000]
        elif leads or local:
            with lock:
                answer = store.get(self.path[1:])
        else:
            return self.forward()
        self.answer(json.dumps(answer).encode())

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if not leads:
            return self.forward(body)
        entry = [self.path[1:], json.loads(body)]
        with lock:
            disk.write(json.dumps(entry) + "\n")
            disk.flush()
            os.fsync(disk.fileno())
            apply(entry)
        self.answer(b"")

    def forward(self, body=None):
        try:
            self.answer(ask(self.path, body))
        except (OSError, HTTPException):
            self.answer(b"", 502)

    def answer(self, body, status=200):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if leads:
    disk = open("log", "a+")  # in the data directory, where programs are started
    disk.seek(0)
    for line in disk.read().split("\n")[:-1]:  # what comes after the last line's end was never acknowledged
        apply(json.loads(line))
    disk.truncate(len("".join(json.dumps(entry) + "\n" for entry in log)))
else:
    threading.Thread(target=copy, daemon=True).start()
ThreadingHTTPServer.request_queue_size = 100
ThreadingHTTPServer((address, 8000), Handler).serve_forever()
