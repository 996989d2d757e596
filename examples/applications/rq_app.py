"""A Flask service that submits jobs to RQ. Each job records its own execution in Redis."""

import os
import time

import redis
from flask import Flask
from rq import Queue, Retry

database = redis.Redis(os.environ["BROKER"])
web = Flask(__name__)

RECORD_ONCE = "if redis.call('sadd', 'seen', ARGV[1]) == 1 then redis.call('rpush', 'done', ARGV[1]) end"


def work(job: int) -> None:
    time.sleep(0.03)
    if os.environ.get("IDEMPOTENT") == "yes":
        database.eval(RECORD_ONCE, 0, job)
    else:
        database.rpush("done", job)
    time.sleep(0.03)


def submit(job: int) -> tuple[str, int]:
    # Without a retry, the job of a dead worker ends in the registry of failed jobs.
    retry = Retry(max=10) if os.environ.get("RETRY") == "yes" else None
    Queue(connection=database).enqueue("rq_app.work", job, job_timeout=5, retry=retry)
    return "", 202


web.add_url_rule("/jobs/<int:job>", view_func=submit, methods=["POST"])
