"""A service that stores an order in PostgreSQL, and publishes an event to Redis.

Usage: outbox_app.py DATABASE_HOST BROKER_HOST
"""

import os
import sys
import threading
import time

import psycopg
import redis
from flask import Flask

DATABASE = f"host={sys.argv[1]} user=me dbname=postgres connect_timeout=2"
HAS_OUTBOX = os.environ.get("OUTBOX") == "yes"
broker = redis.Redis(sys.argv[2])
web = Flask(__name__)


def place(order: int) -> tuple[str, int]:
    with psycopg.connect(DATABASE) as database:
        is_new = database.execute("INSERT INTO orders VALUES (%s) ON CONFLICT DO NOTHING", [order]).rowcount
        if is_new and HAS_OUTBOX:
            database.execute("INSERT INTO outbox VALUES (%s)", [order])
    # A dual write: the order is committed, and the event may never follow.
    if is_new and not HAS_OUTBOX:
        broker.sadd("events", order)
    return "", 201 if is_new else 200


def relay() -> None:
    """Publishes each event at least once. The consumer's set ignores repeats."""
    while True:
        try:
            with psycopg.connect(DATABASE) as database:
                for (order,) in database.execute("DELETE FROM outbox RETURNING id").fetchall():
                    broker.sadd("events", order)
        except (psycopg.OperationalError, redis.RedisError) as error:
            print(f"the relay will retry: {error}", flush=True)
        time.sleep(0.5)


with psycopg.connect(DATABASE) as migration:
    for table in ("orders", "outbox"):
        migration.execute(f"CREATE TABLE IF NOT EXISTS {table} (id int PRIMARY KEY)")
if HAS_OUTBOX:
    threading.Thread(target=relay, daemon=True).start()
web.add_url_rule("/orders/<int:order>", view_func=place, methods=["PUT"])
web.run("0.0.0.0", 8000)
