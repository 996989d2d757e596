"""Welcomes each new user. After an error it exits, and relies on its restart policy."""

import os

import redis

store = redis.Redis("redis", socket_timeout=5, decode_responses=True, health_check_interval=2)

if os.environ.get("FIXED"):
    while True:
        for _, entries in store.xread({"signups": 0}, block=2000):
            for entry, fields in entries:
                store.sadd("welcomed", fields["user"])
                store.xdel("signups", entry)
else:
    subscription = store.pubsub(ignore_subscribe_messages=True)
    subscription.subscribe("signups")
    while True:
        if message := subscription.get_message(timeout=2):
            store.sadd("welcomed", message["data"])
