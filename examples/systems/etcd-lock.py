"""Locks of etcd: a key with a lease of its own for each, whose revision is the fencing token."""
import base64
import json
import sys
import urllib.error
import urllib.request
from http.client import HTTPException


def ask(path, **body):
    request = urllib.request.Request(f"http://{sys.argv[1]}:2379/v3/{path}", json.dumps(body).encode())
    with urllib.request.urlopen(request, timeout=1) as answer:
        return json.load(answer)


def carry_out(op):
    key = base64.b64encode(op["key"].encode()).decode()
    if op["f"] == "write":  # whether it serves
        return ask("kv/put", key=key) and {"type": "ok"}
    if op["f"] == "acquire":
        lease = ask("lease/grant", TTL=-(-op["value"]["lease-ms"] // 1000))["ID"]
        free = {"key": key, "target": "CREATE", "create_revision": 0}
        got = ask("kv/txn", compare=[free], success=[{"request_put": {"key": key, "lease": lease}}])
        if got.get("succeeded"):
            return {"type": "ok", "value": int(got["header"]["revision"])}
        ask("lease/revoke", ID=lease)
        return {"type": "fail", "error": "lock-held"}
    token = op["value"]["token"] if op["f"] == "renew" else op["value"]
    for held in ask("kv/range", key=key).get("kvs", []):
        if int(held["create_revision"]) == token:
            ask("lease/keepalive" if op["f"] == "renew" else "lease/revoke", ID=held["lease"])
            return {"type": "ok"}
    return {"type": "fail", "error": "lock-lost"}


for line in sys.stdin:
    try:
        print(json.dumps(carry_out(json.loads(line))))
    except (OSError, HTTPException, ValueError) as error:
        refused = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
        print(json.dumps({"type": "fail" if refused else "info", "error": type(error).__name__}))
