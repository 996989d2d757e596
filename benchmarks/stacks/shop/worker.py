"""Invoices each queued order. After an error it exits, and relies on its restart policy."""

from stores import execute, jobs

while True:
    # The job stays in Redis until it is done.
    if order := jobs.lindex("active", 0) or jobs.blmove("jobs", "active", 2):
        execute("UPDATE orders SET state = 'invoiced' WHERE id = %s", order)
        jobs.lrem("active", 1, order)
