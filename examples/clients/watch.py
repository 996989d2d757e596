"""A client program for the watch workload, for etcd's HTTP gateway. Usage: watch.py ADDRESS"""

import base64
import http.client
import json
import queue
import sys
import threading
from typing import Any

Json = dict[str, Any]


def encode(value: object) -> str:
    return base64.b64encode(str(value).encode()).decode()


def post(path: str, body: Json, timeout: float) -> http.client.HTTPResponse:
    connection = http.client.HTTPConnection(sys.argv[1], 2379, timeout=timeout)
    connection.request("POST", path, json.dumps(body))
    return connection.getresponse()


def write(request: Json) -> Json:
    try:
        reply = json.load(post("/v3/kv/put", {"key": encode(request["key"]), "value": encode(request["value"])}, 1.5))
        return {"type": "ok", "revision": int(reply["header"]["revision"])}
    except (OSError, http.client.HTTPException, KeyError, ValueError) as error:
        return {"type": "info", "error": type(error).__name__}


class Stream:
    """One subscription. A thread queues its messages, and None when it ends."""

    def __init__(self, key: str, start: int) -> None:
        self.position: int | None = start
        self.messages: queue.Queue[Json | None] = queue.Queue()
        threading.Thread(target=self.read, args=(key, start), daemon=True).start()

    def read(self, key: str, start: int) -> None:
        try:
            for line in post("/v3/watch", {"create_request": {"key": encode(key), "start_revision": start}}, 5):
                self.messages.put(json.loads(line)["result"])
        except (OSError, http.client.HTTPException, KeyError, ValueError) as error:
            print(f"the stream ended: {error!r}", file=sys.stderr)
        self.messages.put(None)

    def poll(self, wait: float) -> Json:
        result: Json = {"events": []}
        try:
            while (message := self.messages.get(timeout=0 if result["events"] else wait)) is not None:
                for event in message.get("events", []):
                    revision = int(event["kv"]["mod_revision"])
                    value = event["kv"].get("value")  # A deletion has none.
                    result["events"].append([revision, int(base64.b64decode(value)) if value else None])
                    self.position = revision + 1
                if "compact_revision" in message:
                    result["compacted"] = int(message["compact_revision"])
                    break
            self.position = None
        except queue.Empty:
            pass
        if self.position is None and not any(result.values()):
            return {"type": "fail", "error": "disconnected"}
        return {"type": "ok", "value": result}


def main() -> None:
    stream: Stream | None = None
    for request in map(json.loads, sys.stdin):
        if request["f"] == "write":
            reply = write(request)
        elif request["f"] == "watch":
            if stream is None or stream.position != request["value"]["from"]:
                stream = Stream(request["key"], request["value"]["from"])
            reply = stream.poll(request["value"]["wait-ms"] / 1000)
        else:
            reply = {"type": "fail", "error": "unsupported"}
        print(json.dumps(reply), flush=True)


main()
