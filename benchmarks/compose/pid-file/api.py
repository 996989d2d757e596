"""A server that uses a PID file to refuse a second instance."""

import atexit
import fcntl
import os
import signal
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

FIXED = bool(os.environ.get("FIXED"))
PID_FILE = Path("/run/api.pid")


def is_already_running() -> bool:
    if FIXED:
        # The kernel releases the lock however the process ends.
        try:
            fcntl.flock(os.open(PID_FILE, os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        return False
    try:
        os.kill(int(PID_FILE.read_text()), 0)
    except (FileNotFoundError, ProcessLookupError, ValueError):
        return False
    return True


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"Hello, {self.path[1:]}".encode())


if is_already_running():
    sys.exit(f"another instance is running; see {PID_FILE}")
PID_FILE.write_text(str(os.getpid()))
atexit.register(PID_FILE.unlink)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
