"""A Maelstrom broadcast node with a thread pool. See README.md."""

import json
import random
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

JOURNAL = Path("journal")
JOURNAL.touch()
seen = {int(line) for line in JOURNAL.read_text().split()}
lock = threading.RLock()
init = json.loads(sys.stdin.readline())
me = init["body"]["node_id"]


def send(dest: str, **body: object) -> None:
    with lock:
        print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def gossip(values: list[int]) -> None:
    for peer in init["body"]["node_ids"]:
        if peer != me:
            send(peer, type="gossip", messages=values)


def snapshot() -> list[int]:
    with lock:
        return list(seen)


def handle(message: dict[str, Any]) -> None:
    body = message["body"]
    if body["type"] == "gossip":
        with lock:
            seen.update(body["messages"])
        return
    if body["type"] == "broadcast":
        with lock:
            print(body["message"], file=journal, flush=True)
            seen.add(body["message"])
        gossip([body["message"]])
    fields = {"messages": snapshot()} if body["type"] == "read" else {}
    send(message["src"], type=body["type"] + "_ok", in_reply_to=body["msg_id"], **fields)


def anti_entropy() -> None:
    while True:
        time.sleep(random.uniform(0.5, 1))
        gossip(snapshot())


print(f"started at {time.time()} with nonce {random.random()}", file=sys.stderr)
threading.Thread(target=anti_entropy, daemon=True).start()
with JOURNAL.open("a") as journal, ThreadPoolExecutor(4) as pool:
    handle(init)
    for line in sys.stdin:
        pool.submit(handle, json.loads(line))
