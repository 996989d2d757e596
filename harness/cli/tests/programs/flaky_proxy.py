"""An unreliable proxy in front of a registry. Usage: flaky_proxy.py REGISTRY MODE COMMAND...

Runs the command with the proxy's address in place of PROXY, and prints each range that is asked for.
"""

import subprocess
import sys
import threading
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

registry, mode, *command = sys.argv[1:]
refusals = [429, 503]
cuts = [100_000] * (100 if mode == "always-cut" else 2)


class Proxy(BaseHTTPRequestHandler):
    # A TLS handshake need not contain a line end.
    timeout = 2

    def do_GET(self):
        if "/manifests/" in self.path and refusals:
            self.send_response(refusals.pop())
            self.send_header("Retry-After", "0")
            self.end_headers()
            return
        if "Range" in self.headers:
            print(self.headers["Range"], flush=True)
        if mode == "no-ranges":
            del self.headers["Range"]
        connection = HTTPConnection(registry)
        connection.request("GET", self.path, headers=dict(self.headers))
        response = connection.getresponse()
        body = response.read()
        self.send_response(response.status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body[: cuts.pop()] if cuts and len(body) > cuts[-1] else body)

    def log_message(self, *_):
        pass


server = ThreadingHTTPServer(("127.0.0.1", 0), Proxy)
threading.Thread(target=server.serve_forever, daemon=True).start()
address = f"127.0.0.1:{server.server_port}"
sys.exit(subprocess.call([word.replace("PROXY", address) for word in command]))
