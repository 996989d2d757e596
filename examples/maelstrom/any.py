"""A node for any of Maelstrom's workloads, which is its argument: n0 does the work, and the others ask it.

With `alone` as a second argument each node works by itself, which is wrong, and an echo says nothing.
"""
import copy
import json
import sys

workload, alone = sys.argv[1], "alone" in sys.argv
me, last_id, asked = "", 0, {}  # asked: whom an answer of n0 is for
total, elements, store, logs, committed = 0, [], {}, {}, {}


def send(dest, body):
    print(json.dumps({"src": me, "dest": dest, "body": body}), flush=True)


def step(f, key, value):
    if f == "append":
        store.setdefault(key, []).append(value)
    elif f == "w":
        store[key] = value
    # What was read must not change with the next step.
    return [f, key, copy.copy(store.get(key)) if f == "r" else value]


def work(kind, body):
    global total, last_id
    if kind == "echo":
        return {"echo": None if alone else body["echo"]}
    if kind == "generate":
        last_id += 1
        return {"id": last_id}
    if kind == "txn":
        return {"txn": [step(*each) for each in body["txn"]]}
    if kind in ("broadcast", "add") and "delta" not in body:
        elements.append(body.get("message", body.get("element")))
    elif kind == "add":
        total += body["delta"]
    elif kind == "send":
        log = logs.setdefault(body["key"], [])
        log.append([len(log), body["msg"]])
        return {"offset": len(log) - 1}
    elif kind == "poll":
        return {"msgs": {key: logs.get(key, [])[offset:][:20] for key, offset in body["offsets"].items()}}
    elif kind == "commit_offsets":
        committed.update(body["offsets"])
    elif kind == "list_committed_offsets":
        return {"offsets": {key: committed[key] for key in body["keys"] if key in committed}}
    elif kind == "read" and workload != "lin-kv":
        return {"messages" if workload == "broadcast" else "value": total if "counter" in workload else elements}
    elif kind == "write":
        store[body["key"]] = body["value"]
    elif body["key"] not in store:
        return {"type": "error", "code": 20, "text": "there is no such key"}
    elif kind == "read":
        return {"value": store[body["key"]]}
    elif store[body["key"]] != body["from"]:
        return {"type": "error", "code": 22, "text": "it holds something else"}
    else:
        store[body["key"]] = body["to"]
    return {}


for line in sys.stdin:
    message = json.loads(line)
    source, body = message["src"], message["body"]
    if body["type"] == "init":
        me = body["node_id"]
    if body["type"] in ("init", "topology"):
        send(source, {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]})
    elif "in_reply_to" in body:
        source, number = asked.pop(body["in_reply_to"])
        send(source, {**body, "in_reply_to": number})
    elif me == "n0" or alone:
        send(source, {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], **work(body["type"], body)})
    else:
        last_id += 1
        asked[last_id] = source, body["msg_id"]
        send("n0", {**body, "msg_id": last_id})
