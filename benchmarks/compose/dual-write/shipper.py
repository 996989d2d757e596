"""Ships each queued order. A job stays in Redis until it is done."""

import os

from stores import execute, jobs

FIXED = bool(os.environ.get("FIXED"))

while True:
    if order := jobs.lindex("active", 0) or jobs.blmove("jobs", "active", 4):
        execute("UPDATE orders SET state = 'shipped' WHERE id = %s", order)
        jobs.lrem("active", 1, order)
    elif FIXED:
        execute("UPDATE orders SET state = 'shipped' WHERE state = 'new' AND created < now() - interval '45s'")
