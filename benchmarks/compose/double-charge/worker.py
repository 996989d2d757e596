"""Charges for each queued order. A job stays in Redis until it is done."""

import os

from stores import execute, jobs

CHARGE = "INSERT INTO charges VALUES (%s)"
if os.environ.get("FIXED"):
    execute("CREATE UNIQUE INDEX IF NOT EXISTS one_charge ON charges (id)")
    CHARGE += " ON CONFLICT DO NOTHING"

while True:
    if order := jobs.lindex("active", 0) or jobs.blmove("jobs", "active", 2):
        execute(CHARGE, order)
        jobs.lrem("active", 1, order)
