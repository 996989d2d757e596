#!/usr/bin/env python3
"""Runs the scenarios of this folder, each as often as asked, and writes docs/systems/record.md of what came out.

    examples/systems/record.py --duress target/debug/duress --runs 5            all of them
    examples/systems/record.py --runs 15 --jobs 3 redis postgres                those whose file begins so, three at a time

What was not run this time stays as it was: record.json beside the page has every figure. Earlier runs count for as long as
the scenario and the system's version are the same, the last twenty of each.
"""
import argparse
import concurrent.futures
import datetime
import hashlib
import json
import pathlib
import subprocess
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/systems/record.md"
PACKAGES = {"etcd": "etcd-server", "redis": "redis-server", "redlock": "redis-server", "postgres": "postgresql-15",
            "patroni": "patroni", "zookeeper": "zookeeper", "nats": "nats-server", "rabbitmq": "rabbitmq-server",
            "mariadb": "mariadb-server"}
# File, what is changed in it, the verdict that its first lines announce, and what that shows.
ROWS = [
    ("etcd", [], "valid", "reads and writes are linearizable"),
    ("etcd-serializable", [], "invalid", "serializable reads are stale"),
    ("etcd-lock", [], "valid", "locks with their revision as fencing token"),
    ("etcd-lock", ["workload.fencing=false"], "invalid", "without fencing, a lock has two holders"),
    ("etcd-watch", [], "valid", "watches deliver every change once and in order"),
    ("mongodb", [], "valid", "majority writes survive a failover"),
    ("mongodb", ["target.client.mongodb.add.command="
                 """'{"insert": "set", "documents": [{"_id": {value}}], "writeConcern": {"w": 1}}'"""],
     "invalid", "writes with w:1 are rolled back"),
    ("redis-cluster", [], "valid", "masters without replicas are linearizable"),
    ("redis-cluster-failover", [], "invalid", "a failover loses acknowledged writes"),
    ("redis-pubsub", [], "invalid", "subscribers lose messages when they reconnect"),
    ("redis", [], "invalid", "a failover loses acknowledged writes"),
    ("redis", ["target.environment.REPLICAS=1"], "invalid", "min-replicas-to-write only reduces the loss"),
    ("redlock", [], "valid", "a lock across five servers, with fencing"),
    ("redlock", ["workload.fencing=false"], "invalid", "without fencing, a lock has two holders"),
    ("postgres", [], "valid", "serializable transactions under power loss"),
    ("postgres", ["target.client.postgres.begin=BEGIN"], "invalid", "read committed loses updates"),
    ("postgres", ["target.environment.WAIT=off"], "invalid", "synchronous_commit=off loses commits"),
    ("patroni", [], "valid", "synchronous replication and failover"),
    ("patroni", ["target.environment.WAIT=false"], "invalid", "asynchronous replication loses commits at failover"),
    ("zookeeper", [], "valid", "reads after a sync are linearizable"),
    ("zookeeper", ["target.client.zookeeper.read=get /{key}"], "invalid", "reads without a sync are stale"),
    ("nats", ["faults=[{at: 8s, every: 20s, times: 8, lasts: 1s, crash: all}]", "time=155s", "workload.rate=2000"], "invalid", "killed processes lose acknowledged messages"),
    ("nats", [], "invalid", "a power loss on all nodes loses acknowledged messages"),
    ("nats-kv", [], "valid", "reads and writes are linearizable"),
    ("nats-kv", ["target.client.nats.cas=cas {key} {from} {to}", "faults=none"], "invalid",
     "two compare-and-sets on one revision both succeed"),
    ("rabbitmq", [], "valid", "quorum queues"),
    ("rabbitmq", ['target.client.amqp={enqueue: "publish {key}", dequeue: "get {key}"}', "workload.depth=1000", "workload.mix.enqueue=100",
                  "target.environment.PARTITIONS=autoheal"],
     "invalid", "mirrored queues lose confirmed messages"),
    ("mariadb", [], "invalid", "updates are lost without any fault"),
]


def version(file):
    if file == "mongodb":
        return subprocess.check_output(["mongod", "--version"], text=True).split()[2].lstrip("v")
    package = PACKAGES[file.split("-")[0]]
    return subprocess.run(["dpkg-query", "-W", "-f=${Version}", package], capture_output=True, text=True).stdout


def run(duress, file, changes):
    command = [duress, "run", f"examples/systems/{file}.yaml", "--json"]
    for change in changes:
        command += ["--set", change]
    began = time.monotonic()
    said = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    took = round(time.monotonic() - began)
    if not said.stdout.strip():
        return {"verdict": "none", "took": took, "summary": said.stderr.strip()[-300:]}
    results = json.loads(said.stdout)["results"]
    telling = [report for report in results["reports"] if report["verdict"] == results["verdict"]]
    return {"verdict": results["verdict"], "took": took, "summary": telling[0]["summary"] if telling else ""}


def digest(file):
    """Of what the scenario says now, comments apart, so that runs of another one aren't counted with it."""
    lines = (ROOT / f"examples/systems/{file}.yaml").read_text().splitlines(keepends=True)
    return hashlib.sha256("".join(line for line in lines if line[0] != "#").encode()).hexdigest()[:16]


def written(rows, found):
    lines = ["# Results by scenario", "",
             "Each row is a scenario from `examples/systems`, with the listed `--set` overrides. See",
             "[results for real systems](README.md) for the method and the explanations.",
             "`examples/systems/record.py` generates this page.", "",
             "| scenario | shows | expected | runs as expected | median seconds | version | last run |", "|---|---|---|---|---|---|---|"]
    details = ["", "## Sample checker summaries", ""]
    for file, changes, expected, shows in rows:
        name = " ".join([file, *changes])
        if not (one := found.get(name)):
            continue
        runs = one["runs"]
        as_expected = sum(run["verdict"] == expected for run in runs)
        seconds = sorted(run["took"] for run in runs)[len(runs) // 2]
        changed = "".join(f"<br>`{change}`" for change in changes)
        lines.append(f"| [`{file}.yaml`](../../examples/systems/{file}.yaml){changed} | {shows} | {expected} | "
                     f"{as_expected} of {len(runs)} | {seconds} | {one['version']} | {one['day']} |")
        telling = next((run for run in runs if run["verdict"] == expected), runs[0])
        others = [run for run in runs if run["verdict"] != telling["verdict"]]
        rest = f" Otherwise in {len(others)} of {len(runs)} runs: {others[0]['verdict']}. {others[0]['summary']}" if others else ""
        details.append(f"- `{name}`: {telling['verdict']}. {telling['summary']}{rest}")
    return "\n".join(lines + details) + "\n"


def main():
    options = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    options.add_argument("--duress", default="target/debug/duress", help="the program")
    options.add_argument("--runs", type=int, default=1, help="how often each is run")
    options.add_argument("--jobs", type=int, default=1, help="how many runs of a scenario at a time")
    options.add_argument("files", nargs="*", help="only those whose name begins so")
    asked = options.parse_args()
    duress = str((ROOT / asked.duress).resolve())
    stored = PAGE.with_suffix(".json")
    found = json.loads(stored.read_text()) if stored.exists() else {}
    for file, changes, expected, _ in ROWS:
        if asked.files and not file.startswith(tuple(asked.files)):
            continue
        name = " ".join([file, *changes])
        same = {"scenario": digest(file), "version": version(file)}
        known = found.get(name, {})
        runs = known["runs"] if same.items() <= known.items() else []
        with concurrent.futures.ThreadPoolExecutor(asked.jobs) as pool:
            for one in pool.map(lambda _: run(duress, file, changes), range(asked.runs)):
                runs.append(one)
                print(f"{name}: {one['verdict']} in {one['took']} s (expected {expected})", flush=True)
        found[name] = {"runs": runs[-20:], **same, "day": str(datetime.date.today())}
        PAGE.parent.mkdir(exist_ok=True)
        stored.write_text(json.dumps(found, indent=1) + "\n")
        PAGE.write_text(written(ROWS, found))


if __name__ == "__main__":
    main()
