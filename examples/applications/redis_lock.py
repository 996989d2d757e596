"""A client program that takes locks with redis-py. Usage: redis_lock.py REDIS_HOST"""

import json
import sys
from typing import Any

import redis
from redis.lock import Lock

database = redis.StrictRedis(sys.argv[1], socket_timeout=0.5)
locks: dict[str, Lock] = {}


def perform(operation: str, name: str, value: Any) -> bool:
    """Returns whether the operation took effect."""
    if operation == "acquire":
        locks[name] = Lock(database, name, timeout=value["lease-ms"] / 1000)
        return bool(locks[name].acquire(blocking=False))
    if operation == "renew":
        # `extend` adds to the time that remains, so the lock lasts for at least the new lease.
        return name in locks and bool(locks[name].extend(value["lease-ms"] / 1000))
    if operation == "release":
        return name in locks and locks.pop(name).release() is None
    return bool(database.ping())


for request in map(json.loads, sys.stdin):
    try:
        took_effect = perform(request["f"], request["key"], request["value"])
        reply = {"type": "ok"} if took_effect else {"type": "fail", "error": "lock-held"}
    except redis.RedisError as error:
        reply = {"type": "info", "error": type(error).__name__}
    print(json.dumps(reply), flush=True)
