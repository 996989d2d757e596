"""Fails unless every order gets its invoice within 30 seconds."""

import sys
import time

import redis

store = redis.Redis("redis", socket_timeout=5, decode_responses=True)

for _ in range(30):
    missing = store.sdiff("orders", "invoices")
    if not missing:
        sys.exit()
    time.sleep(1)
sys.exit(f"orders without an invoice: {sorted(missing)}")
