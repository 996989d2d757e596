"""A web service that submits slow jobs to huey, and its worker. Usage: huey_app.py [worker]"""

import logging
import os
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import redis
from huey import RedisHuey

database = redis.Redis(os.environ["BROKER"])
huey = RedisHuey(host=os.environ["BROKER"])


def work(job: int) -> None:
    time.sleep(1)
    database.rpush("done", job)


submit = huey.task()(work)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(204)
        self.end_headers()

    def do_POST(self) -> None:
        submit(int(self.path.removeprefix("/jobs/")))
        self.send_response(204)
        self.end_headers()


if sys.argv[1:] == ["worker"]:
    logging.basicConfig(level=logging.INFO)
    huey.create_consumer().run()
else:
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
