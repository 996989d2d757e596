"""Creates the table of orders."""

from stores import execute

execute("CREATE TABLE IF NOT EXISTS orders (id bigint PRIMARY KEY, state text)")
