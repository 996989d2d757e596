"""Sends an invoice for each queued order. After an error it exits, and relies on its restart policy."""

import os
import time

import redis

FIXED = bool(os.environ.get("FIXED"))
store = redis.Redis("redis", socket_timeout=5, decode_responses=True)


def send_invoice(order: str) -> None:
    time.sleep(0.5)  # Stands for rendering and mailing.
    store.sadd("invoices", order)
    print("invoiced", order)


while True:
    if FIXED:
        # The job stays in Redis until it is done.
        if order := store.lindex("active", 0) or store.blmove("jobs", "active", 2):
            send_invoice(order)
            store.lrem("active", 1, order)
    elif job := store.blpop("jobs", 2):
        send_invoice(job[1])
