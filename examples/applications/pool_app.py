"""A service that stores payments in PostgreSQL, through a pool of connections.

Usage: pool_app.py DATABASE_HOST
"""

import os
import sys

from flask import Flask
from sqlalchemy import create_engine, text
from sqlalchemy.exc import OperationalError, SQLAlchemyError

UNIQUE = "PRIMARY KEY" if os.environ.get("IDEMPOTENT") == "yes" else ""
# Without these, Linux retransmits to a silent server for 15 minutes, and waits for its reply for two hours.
TIMEOUTS = {"connect_timeout": 2, "tcp_user_timeout": 2000, "keepalives_idle": 1, "keepalives_interval": 1}
pool = create_engine(
    f"postgresql+psycopg://me@{sys.argv[1]}/postgres",
    pool_size=2,
    max_overflow=0,
    pool_timeout=1,
    pool_pre_ping=True,
    connect_args=TIMEOUTS if os.environ.get("TIMEOUTS") == "yes" else {},
)
web = Flask(__name__)


def execute(statement: str, **values: int) -> list[int]:
    with pool.begin() as transaction:
        result = transaction.execute(text(statement), values)
        return list(result.scalars()) if result.returns_rows else []


def pay(order: int) -> tuple[str, int]:
    insert = "INSERT INTO payments VALUES (:order) ON CONFLICT DO NOTHING"
    try:
        execute(insert, order=order)
    except OperationalError:
        # The first attempt may have committed.
        execute(insert, order=order)
    return "", 201


try:
    execute(f"CREATE TABLE IF NOT EXISTS payments (id int {UNIQUE})")
except OperationalError:
    sys.exit("the database is not available")
web.add_url_rule("/payments/<int:order>", view_func=pay, methods=["POST"])
web.add_url_rule("/payments", "list", lambda: execute("SELECT id FROM payments"))
web.register_error_handler(SQLAlchemyError, lambda error: (type(error).__name__, 500))
web.run("0.0.0.0", 8000)
