"""Runs the jobs of server.py. It spends most of its time before a job's effect, or with an argument after it."""

import json
import sys
import time
import urllib.request


def call(path):
    with urllib.request.urlopen(f"http://{sys.argv[1]}:8000{path}") as reply:
        return json.load(reply)


is_slow_to_finish = len(sys.argv) > 2
while True:
    job = call("/take")
    if job is None:
        time.sleep(1)
        continue
    time.sleep(0 if is_slow_to_finish else 0.5)
    call(f"/add/{job}")
    time.sleep(0.5 if is_slow_to_finish else 0)
    call(f"/finish/{job}")
