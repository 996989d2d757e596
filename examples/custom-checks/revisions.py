"""A checker: etcd's revision never goes backwards, and an old revision keeps its value."""

import json
import sys
from collections.abc import Iterator
from typing import TypedDict


class Operation(TypedDict):
    """The fields of an input line that this checker uses."""

    index: int
    type: str
    f: str
    value: object
    result: object
    invoked: int
    completed: int
    fields: dict[str, int]


def revision(op: Operation) -> int:
    return int(op["fields"]["revision"])


def violations(ops: list[Operation]) -> Iterator[tuple[str, list[Operation]]]:
    """Yields a description and the operations to blame. `ops` is in the order of invocation."""
    puts: dict[object, Operation] = {revision(op): op for op in ops if op["f"] == "put"}
    pending = sorted(ops, key=lambda op: op["completed"], reverse=True)
    newest = None
    for op in ops:
        while pending[-1]["completed"] < op["invoked"]:
            completed = pending.pop()
            newest = max(newest or completed, completed, key=revision)
        if newest and revision(op) < revision(newest):
            yield f"The revision went back from {revision(newest)} to {revision(op)}.", [newest, op]
        if op["f"] == "read-at" and op["result"] != puts[op["value"]]["value"]:
            yield f"The value at revision {op['value']} changed.", [puts[op["value"]], op]


def main() -> None:
    ops: list[Operation] = [op for op in map(json.loads, sys.stdin) if op["type"] == "ok"]
    summary, blamed = next(violations(ops), (f"The revisions of {len(ops)} replies are consistent.", []))
    verdict = "invalid" if blamed else "valid"
    print(json.dumps({"verdict": verdict, "summary": summary, "operations": [op["index"] for op in blamed]}))


if __name__ == "__main__":
    main()
