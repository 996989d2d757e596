#!/usr/bin/env python3
"""Estimates how changes to the search affect the rate at which it finds bugs.

    ablate.py --jobs 2 rotation_share=0 mixed_share=0,intercept_share=0   the hardest planted bugs in state machines
    ablate.py rotation_share=0 max_rest=1.5 --programs libraft paxos     the witnessed bugs whose names start with a word

Each hunt gets a random half of the changes, so every hunt tests all of them. A Poisson regression then separates the
effects of the changes from the difficulty of the bugs.
"""

import argparse
import itertools
import json
import math
import random
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import run
import score
import witnesses

# A row of docs/bugs.md: the bug, the target, the options and the median number of runs.
ROW = re.compile(r"\| \[`(.+?)`\]\S* \| (\S+) \| (.*?) \| .*? \| (\S+) \|")
# The seeds with which a hunt begins find the bugs that take fewer runs.
MIN_RUNS = 400
# The time limits of the hunts.
MACHINE_SECONDS, PROGRAM_SECONDS = 12, 45
ROUNDS_OF_FITTING = 50


@dataclass(frozen=True)
class Attempt:
    """The search for one bug in one hunt."""

    bug: str
    changes: frozenset[str]
    seconds: float
    found: bool


Hunt = Callable[[frozenset[str]], list[Attempt]]


def new_seed() -> int:
    return random.randrange(10**3, 10**6)


def hunt_machines(duress: str, options: list[str], changes: frozenset[str]) -> list[Attempt]:
    search, environment = run.search_options(",".join(sorted(changes)), new_seed())
    search.remove("--confirm=0")  # only processes have reruns
    with tempfile.TemporaryDirectory() as out:
        command = [duress, "hunt", *options, *search, "--jobs=1", "--json", f"--runs-dir={out}"]
        command.append(f"--time-limit={MACHINE_SECONDS}s")
        result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, env=environment, check=False).stdout)
    if "error" in result:
        sys.exit(result["error"]["message"])
    return [Attempt(" ".join(options), changes, result["elapsed_s"], result["failed"] > 0)]


def hunts_of_machines(duress: str) -> list[Hunt]:
    rows = filter(None, map(ROW.match, (run.HERE.parent / "docs/bugs.md").read_text().splitlines()))
    hard = (row for row in rows if not row[4].isdigit() or int(row[4]) >= MIN_RUNS)
    options = (["--bug", row[1], "--target", row[2], *row[3].strip("` ").split()] for row in hard)
    return [partial(hunt_machines, duress, one) for one in options]


def hunt_programs(plan: run.HuntPlan, bugs: list[score.Bug], changes: frozenset[str]) -> list[Attempt]:
    result = run.search_for(plan, ",".join(sorted(changes)), new_seed(), PROGRAM_SECONDS, partial(score.have_shown, bugs))
    costs = [(bug.name, bug.cost(result.violations)) for bug in bugs]
    return [Attempt(name, changes, result.cpu if cost is None else cost, cost is not None) for name, cost in costs]


def hunts_of_programs(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> list[Hunt]:
    chosen = witnesses.chosen(parser, arguments.programs).items()
    releases = score.by_release([score.identify(name, one, arguments) for name, one in chosen if not one.get("aside")])
    return [partial(hunt_programs, run.install(release, arguments), bugs) for release, bugs in releases.items()]


def fit(attempts: list[Attempt], changes: list[str]) -> dict[str, float]:
    """The factor of each change, by iterative proportional fitting."""
    rates = dict.fromkeys((one.bug for one in attempts), 1.0)
    factors = dict.fromkeys(changes, 1.0)

    def correction(part: list[Attempt]) -> float:
        expected = sum(one.seconds * rates[one.bug] * math.prod(map(factors.__getitem__, one.changes)) for one in part)
        return sum(one.found for one in part) / expected if expected else 1.0

    for _ in range(ROUNDS_OF_FITTING):
        for bug in rates:
            rates[bug] *= correction([one for one in attempts if one.bug == bug])
        for change in changes:
            factors[change] *= correction([one for one in attempts if change in one.changes])
    return factors


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("changes", nargs="+", metavar="NAME=VALUE", help="commas join settings into one change")
    parser.add_argument("--programs", nargs="+", metavar="NAME", help="as for score.py [default: state machines]")
    parser.add_argument("--minutes", type=float, default=20, help="[default: 20]")
    parser.add_argument("--jobs", type=int, default=1, help="hunts at once, each of which needs a core [default: 1]")
    run.add_common_options(parser)
    arguments = run.resolved(parser, parser.parse_args())
    chosen = hunts_of_programs(parser, arguments) if arguments.programs else hunts_of_machines(arguments.duress)
    hunts, deadline = itertools.cycle(chosen), time.monotonic() + 60 * arguments.minutes

    def work(_: int) -> list[Attempt]:
        attempts = []
        while time.monotonic() < deadline:
            attempts += next(hunts)(frozenset(change for change in arguments.changes if random.getrandbits(1)))
        return attempts

    with ThreadPoolExecutor(arguments.jobs) as pool:
        attempts = [one for part in pool.map(work, range(arguments.jobs)) for one in part]
    found = sum(one.found for one in attempts)
    print(f"{found} findings in {len(attempts)} attempts; the standard error is {2 / math.sqrt(max(found, 1)):.0%}")
    for change, factor in sorted(fit(attempts, arguments.changes).items(), key=lambda pair: pair[1]):
        print(f"{factor:5.2f}  {change}")


if __name__ == "__main__":
    main()
