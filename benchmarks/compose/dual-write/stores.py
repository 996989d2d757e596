"""The project's two stores. Each statement has a connection of its own, so none can go stale."""

from contextlib import closing

import psycopg2
import redis

jobs = redis.Redis("redis", socket_timeout=5, decode_responses=True)


def execute(statement: str, *values: str) -> str:
    """Returns the first value of the result, if there is one."""
    connection = psycopg2.connect("host=db user=postgres connect_timeout=3 tcp_user_timeout=3000 keepalives_idle=2")
    with closing(connection), connection, connection.cursor() as cursor:
        cursor.execute(statement, values)
        row = cursor.fetchone() if cursor.description else None
        return str(row[0]) if row else ""
