"""A web service in one process, whose paths answer in the styles of common frameworks.

Usage: application.py [MISBEHAVIOUR]
"""

import json
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

MODE = sys.argv[1] if len(sys.argv) > 1 else ""
PAGE = 7
done, pending, drafts, documents = [], [], [], {}
cents = dict.fromkeys(range(5), 10_000)
lock = threading.Lock()


def run(job):
    with lock:
        pending.remove(job)
        done.append(job)
        if MODE == "redelivers" and job % 10 == 9 and done.count(job) == 1:
            submit(job, 3)


def submit(job, delay):
    pending.append(job)
    if not (MODE == "sticks" and job == 9):
        threading.Timer(delay, run, [job]).start()


def page(start):
    """The newest jobs come first, so a new one shifts all pages."""
    return done[::-1][start : start + PAGE], start + PAGE if start + PAGE < len(done) else None


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        with lock:
            match self.path.strip("/").split("/"):
                case ["jobs"] if "id" not in body:
                    self.reply(422, {"detail": "id is required"})
                case ["jobs"]:
                    if not (MODE == "drops" and body["id"] == 9):
                        submit(body["id"], 0.7 if MODE == "reorders" and body["id"] % 5 == 4 else 0.1)
                    self.reply(202, {})
                case ["payments"]:
                    key = int(self.headers["Idempotency-Key"])
                    if MODE == "forgets" or key not in done:
                        done.append(key)
                    # The effect is committed, and the reply is lost.
                    if key % 4 != 3 or key in drafts:
                        self.reply(201, {})
                    drafts.append(key)
                case ["login"]:
                    self.reply(200, {"token": "a b"})
                case ["drafts"] if self.headers["Authorization"] == "Bearer a b":
                    drafts.append(body["id"])
                    self.reply(201, {"id": len(drafts) - 1})
                case ["drafts", draft, "confirm"]:
                    done.append(drafts[int(draft)])
                    self.reply(200, {})
                case ["transfers"]:
                    cents[body["from"]] -= 100 * body["amount"]
                    cents[body["to"]] += 100 * body["amount"]
                    self.reply(201, {})
                case ["documents", key]:
                    _, version = documents.get(key, (None, 0))
                    if self.headers.get("If-Match", f'"{version}"') != f'"{version}"':
                        return self.reply(412, {})
                    documents[key] = body["value"], version + 1
                    self.reply(200, {})
                case _:
                    self.reply(404, {"detail": "Not Found"})

    def do_GET(self):
        path, _, query = self.path.partition("?")
        query = {name: int(value) for name, value in parse_qsl(query)}
        if MODE == "slow-pages":
            time.sleep(0.4)
        with lock:
            items, following = page(query.get("start", PAGE * (query.get("page", 1) - 1)))
            url = following and f"https://shop.test{path}?start={following}"
            match path.strip("/").split("/"):
                case ["jobs"]:
                    self.reply(200, {"jobs": [{"serial": 100 + at, "id": str(job)} for at, job in enumerate(done)]})
                case ["pending"]:
                    self.reply(200, pending)
                case ["linked"]:
                    self.reply(200, items, {"Link": f'</linked>; rel="first", <{url}>; rel="next"'} if url else {})
                case ["paged"]:
                    self.reply(200, {"results": items, "next": url, "cursor": following})
                case ["circular"]:
                    self.reply(200, {"results": items, "next": url or ("/circular" if query else None)})
                case ["plain"]:
                    self.reply(200, items)
                case ["accounts"]:
                    richest = sorted(cents, key=cents.get, reverse=True)
                    self.reply(200, [{"id": at, "balance": f"{cents[at] / 100 + 0.25:.2f}"} for at in richest])
                case ["documents", key] if key in documents:
                    value, version = documents[key]
                    self.reply(200, {"value": value}, {"ETag": f'"{version}"'})
                case _:
                    self.reply(404, {"detail": "Not Found"})

    def reply(self, status, value, headers=None):
        body = json.dumps(value).encode()
        self.send_response(status)
        for name, text in {"Content-Length": len(body), **(headers or {})}.items():
            self.send_header(name, text)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("", 8000), Handler).serve_forever()
