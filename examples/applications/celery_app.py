"""A Flask service that submits jobs to Celery. Each job records its own execution in Redis."""

import os
import threading
import time

import redis
from celery import Celery
from flask import Flask

database = redis.Redis(os.environ["BROKER"])
queue = Celery("jobs", broker=f"redis://{os.environ['BROKER']}")
queue.conf.task_acks_late = os.environ.get("ACKS_LATE") == "yes"
queue.conf.task_publish_retry = False
# Workers redeliver a job that is unacknowledged for 5 s. One that is killed meanwhile leaves a lock, by default for 5 min.
queue.conf.broker_transport_options = {"visibility_timeout": 5, "unacked_mutex_expire": 5}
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
    database.sadd("accepted", job)
    task.delay(job)
    return "", 202


def resubmit() -> None:
    """Celery pops a job from Redis before it records the job as unacknowledged, so a kill in between loses it."""
    while True:
        time.sleep(10)
        for job in database.sdiff(["accepted", "seen"]):
            task.delay(int(job))


task = queue.task(work, name="work")
web.add_url_rule("/jobs/<int:job>", view_func=submit, methods=["POST"])
if os.environ.get("RESUBMIT") == "yes":
    threading.Thread(target=resubmit, daemon=True).start()
