#!/usr/bin/env python3
"""Hunts for each finding, and looks for the events of its cause in the first 15 lines of the report. Prints those lines."""

import argparse
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from findings import ETCD_SCRIPT, FINDINGS, Finding, Project
from run import PACKAGES, ROOT, Trial, install

# This bug has no fix yet, so the benchmark of repros lacks it.
ETCD_3_5 = Project(["etcd/lost-rename.yaml"], "lost-rename.yaml", ETCD_SCRIPT.replace("3.4.16", "3.5.30"), {}, ["etcd=3.5.30"])
LOST_RENAME = Finding(ETCD_3_5, """--set 'target.command.0="{here}/etcd.sh"'""", bug=[], wrong_fix=[])
ALL_FINDINGS = FINDINGS | {"etcd-lost-rename": LOST_RENAME}

KILL = r"FAULT kill"
POWER_LOSS = r"FAULT power-loss"
ACKNOWLEDGED = r"ok add \d+"
TWO_IDS = r"(?s)ok generate.*ok generate"
# The two or three events that make up each cause, as regular expressions.
CAUSES = {
    "c-early-truncation": [r"ftruncate\(log", r"not completed rename\(base\.tmp", KILL],
    "c-rewritten-log": [r"ftruncate\(log", r"not completed write\(log", KILL],
    "c-race": [TWO_IDS, r"pwrite64\(counter"],
    "c-missing-sync": [r"write\(log", POWER_LOSS, r"log \(\d+ bytes\)"],
    "go-rewrite-in-place": [r"\(numbers, O_TRUNC", r"not completed write\(numbers", KILL],
    "go-unsynced-rename": [r"renameat\(numbers\.tmp, numbers", POWER_LOSS, r"numbers \((replacement|creation)"],
    "node-early-reply": [ACKNOWLEDGED, r"no write to a file", KILL],
    "node-race": [TWO_IDS, r"write\(counter\.tmp"],
    "rust-remove-before-rename": [r"unlink\(numbers", r"not completed rename\(numbers\.tmp", KILL],
    "rust-late-save": [ACKNOWLEDGED, r"no write to a file", KILL],
    "python-late-reservation": [TWO_IDS, r"no write to a file", KILL],
    "compose-pid-file": [r"FAULT (kill|power-loss)", r"another instance is running"],
    "compose-lost-job": [r"FAULT", r"(?i)blpop|jobs", r"orders without an invoice|is still pending"],
    "compose-pool": [r"FAULT", r"connection already closed|server closed the connection"],
    "pysyncobj-202": [KILL, r"is \w+ in term"],
    "pysyncobj-166": [r"FAULT partition", r"(?m)^ +\d.*commit"],
    "pysyncobj-167": [r"FAULT (reset|delay)", r"(?m)^ +\d.*next"],
    "pysyncobj-133": [r"FAULT remove-node", KILL, r"(?m)^ +\d.*member"],
    "etcd-14370": [r"ok (write|cas)", POWER_LOSS, r"\.wal"],
    "etcd-lost-rename": [r"rename\w*\(\S*\.snap\.db, \S*db\)", POWER_LOSS, r"db \(replacement"],
    "late-go-unlocked-save": [r"renameat\(numbers\.tmp, numbers\) (in|$)", r"fails with ENOENT|no such file"],
    "late-node-unsynced-log": [r"write\(log", POWER_LOSS, r"log \((\d+ bytes|creation)"],
    "late-python-rewritten-reservation": [r"\(reserved, O_TRUNC", KILL, r"ValueError"],
    "late-rust-ignored-error": [r"fails with E", ACKNOWLEDGED, KILL],
    "late-redis-everysec": [r"write\(.*\.aof", POWER_LOSS, r"\.aof \(\d+ bytes"],
}


def opening(name: str, arguments: argparse.Namespace) -> str:
    """The summary and the explanation of a finding. Empty if the hunt misses it."""
    trial = Trial(name, ALL_FINDINGS[name], arguments)
    findings = trial.hunt()["findings"]
    return "\n".join([findings[0]["summary"], *findings[0].get("excerpt", [])]) if findings else ""


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=[""], metavar="NAME", help="the start of a finding's name")
    parser.add_argument("--duress", type=Path, default=ROOT / "target/release/duress")
    parser.add_argument("--work", type=Path, default=PACKAGES / "explanations", help="the directory for checkouts and logs")
    parser.add_argument("--jobs", type=int, default=1, help="the number of findings at once")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--shrink", default="1m", help="the time for shrinking, and that for measuring a rate")
    arguments = parser.parse_args()
    arguments.duress, arguments.work = arguments.duress.resolve(), arguments.work.resolve()
    names = [name for name in CAUSES if name.startswith(tuple(arguments.names))] or parser.error("no such finding")
    for package in sorted({package for name in names for package in ALL_FINDINGS[name].project.packages}):
        install(package, arguments.duress)

    complete = 0
    with ThreadPoolExecutor(arguments.jobs) as pool:
        for name, text in zip(names, pool.map(lambda name: opening(name, arguments), names), strict=True):
            missing = [event for event in CAUSES[name] if not re.search(event, text)]
            complete += not missing
            print(f"## {name}: {'lacks ' + ' and '.join(missing) if missing else 'complete'}\n{text}\n", flush=True)
    print(f"{complete} of {len(names)} explanations have all events of their cause.")


if __name__ == "__main__":
    main()
