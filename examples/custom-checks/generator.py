"""A generator: overwrites one key, and reads it at the revisions that earlier writes returned."""

import json
import random
import sys

REGISTER = "versioned"


def read_at(revision: int) -> dict[str, object]:
    return {"f": "read-at", "key": REGISTER, "value": revision}


def main() -> None:
    rng = random.Random(json.loads(sys.stdin.readline())["seed"])
    revisions: list[int] = []
    for number, line in enumerate(sys.stdin):
        message = json.loads(line)
        if message["type"] == "next":
            put = {"f": "put", "key": REGISTER, "value": number}
            reads = revisions and rng.random() < 0.5
            print(json.dumps(read_at(rng.choice(revisions)) if reads else put), flush=True)
        elif message["type"] == "final":
            print(json.dumps([read_at(revision) for revision in revisions]), flush=True)
        elif message["type"] == "ok" and message["f"] == "put":
            revisions.append(int(message["fields"]["revision"]))


if __name__ == "__main__":
    main()
