"""Asks one node of the store in server.py; docs/clients.md says how a client speaks with Duress."""
import json
import sys
import urllib.request
from http.client import HTTPException

url = f"http://{sys.argv[1]}:8000/"


def carry_out(op):
    if op["f"] == "read":
        return {"type": "ok", "value": json.load(urllib.request.urlopen(url + op["key"], timeout=1))}
    if op["f"] == "write":
        body = json.dumps(op["value"]).encode()
        urllib.request.urlopen(urllib.request.Request(url + op["key"], body, method="PUT"), timeout=1).read()
        return {"type": "ok"}
    return {"type": "fail", "error": "unsupported"}


for line in sys.stdin:
    try:
        answer = carry_out(json.loads(line))
    except (OSError, HTTPException) as error:
        # Only who was never asked has certainly done nothing.
        refused = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
        answer = {"type": "fail" if refused else "info", "error": type(error).__name__}
    print(json.dumps(answer), flush=True)
