"""Invoices each queued order."""

import time

import psycopg2
import redis
from stores import execute, jobs

while True:
    try:
        # The job stays in Redis until it is done.
        if order := jobs.lindex("active", 0) or jobs.blmove("jobs", "active", 2):
            execute("UPDATE orders SET state = 'invoiced' WHERE id = %s", order)
            jobs.lrem("active", 1, order)
    except (psycopg2.Error, redis.RedisError) as error:
        print(f"retrying after {error}")
        time.sleep(1)
