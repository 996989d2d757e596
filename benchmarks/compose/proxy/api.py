"""Greets the name in the path."""

from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"Hello, {self.path[1:]}".encode())


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
