#!/usr/bin/env python3
"""Estimates how changes to the search affect the rate at which it finds the hardest planted bugs in state machines.

    ablate.py --minutes 20 --jobs 2 handover_share=0 heal_share=0,intercept_share=0

Each hunt gets a random half of the changes, so every hunt tests all of them. A Poisson regression then separates the
effects of the changes from the difficulty of the bugs.
"""

import argparse
import itertools
import json
import math
import os
import random
import re
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# A row of docs/bugs.md: the bug, the target, the options and the median number of runs.
ROW = re.compile(r"\| \[`(.+?)`\]\S* \| (\S+) \| (.*?) \| .*? \| (\S+) \|")
# The seeds with which a hunt begins find the bugs that take fewer runs.
MIN_RUNS = 400
HUNT_SECONDS = 12
ROUNDS_OF_FITTING = 50


@dataclass(frozen=True)
class Hunt:
    options: tuple[str, ...]
    changes: frozenset[str]
    seconds: float
    found: bool


def hard_bugs() -> list[tuple[str, ...]]:
    """The options of `duress hunt` for each bug."""
    rows = filter(None, map(ROW.match, (ROOT / "docs/bugs.md").read_text().splitlines()))
    hard = (row for row in rows if not row[4].isdigit() or int(row[4]) >= MIN_RUNS)
    return [("--bug", row[1], "--target", row[2], *row[3].strip("` ").split()) for row in hard]


def hunt(duress: str, options: tuple[str, ...], changes: frozenset[str]) -> Hunt:
    with tempfile.TemporaryDirectory() as out:
        command = [duress, "hunt", *options, "--jobs=1", "--shrink=0s", "--json", "--no-report", f"--runs-dir={out}"]
        command += [f"--time-limit={HUNT_SECONDS}s", f"--seed={random.randrange(10**8, 10**9)}"]
        environment = {**os.environ, "DURESS_TUNING": ",".join(sorted(changes))}
        result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, env=environment, check=False).stdout)
    if "error" in result:
        sys.exit(result["error"]["message"])
    return Hunt(options, changes, result["elapsed_s"], result["failed"] > 0)


def fit(hunts: list[Hunt], changes: list[str]) -> dict[str, float]:
    """The factor of each change, by iterative proportional fitting."""
    rates = dict.fromkeys((one.options for one in hunts), 1.0)
    factors = dict.fromkeys(changes, 1.0)

    def correction(part: list[Hunt]) -> float:
        expected = sum(one.seconds * rates[one.options] * math.prod(map(factors.__getitem__, one.changes)) for one in part)
        return sum(one.found for one in part) / expected if expected else 1.0

    for _ in range(ROUNDS_OF_FITTING):
        for options in rates:
            rates[options] *= correction([one for one in hunts if one.options == options])
        for change in changes:
            factors[change] *= correction([one for one in hunts if change in one.changes])
    return factors


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("changes", nargs="+", metavar="NAME=VALUE", help="commas join settings into one change")
    parser.add_argument("--duress", default=str(ROOT / "target/release/duress"), help="the binary")
    parser.add_argument("--minutes", type=float, default=20, help="[default: 20]")
    parser.add_argument("--jobs", type=int, default=1, help="hunts at once, each of which needs a core [default: 1]")
    arguments = parser.parse_args()
    bugs, deadline = itertools.cycle(hard_bugs()), time.monotonic() + 60 * arguments.minutes

    def work(_: int) -> list[Hunt]:
        hunts = []
        while time.monotonic() < deadline:
            changes = frozenset(change for change in arguments.changes if random.getrandbits(1))
            hunts.append(hunt(arguments.duress, next(bugs), changes))
        return hunts

    with ThreadPoolExecutor(arguments.jobs) as pool:
        hunts = [one for part in pool.map(work, range(arguments.jobs)) for one in part]
    found = sum(one.found for one in hunts)
    print(f"{found} findings in {len(hunts)} hunts; the standard error is {2 / math.sqrt(max(found, 1)):.0%}")
    for change, factor in sorted(fit(hunts, arguments.changes).items(), key=lambda pair: pair[1]):
        print(f"{factor:5.2f}  {change}")


if __name__ == "__main__":
    main()
