#!/usr/bin/env python3
"""Hunts with each library's general scenario, and prints the CPU seconds until each bug in witnesses.toml showed.

    score.py --jobs 2                              the bugs that are not set aside
    score.py libraft --search default code_weight=0   those whose names start with a word, with two searches
    score.py --aside --search default random       all bugs; use it for the final figures, never for tuning
"""

import argparse
import itertools
import re
import statistics
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import run
import witnesses

# The time limits of the hunts, in seconds.
PUBLISHED_LIMIT, PLANTED_LIMIT = 300, 60
# Separates the frames of a crash from the rest of its signature.
FRAMES = " @ "


@dataclass(frozen=True)
class Bug:
    name: str
    release: str
    # Matches the names of its violations.
    pattern: str
    # Matches their summaries.
    says: str
    # A kind of fault without which a violation belongs to another bug.
    needs: str | None
    is_aside: bool

    def cost(self, violations: list[run.Violation]) -> float | None:
        """The CPU seconds until the bug showed."""
        named = (one for one in violations if re.search(self.pattern, one.name) and re.search(self.says, one.summary))
        return next((one.cpu for one in named if self.needs is None or self.needs in one.faults), None)


def identify(name: str, witness: witnesses.Witness, arguments: argparse.Namespace) -> Bug:
    """A crash is recognized by the frames that its witness shows, because they depend on the build."""
    pattern: str = witness.get("identified_by") or witness["shows"]
    if pattern == "frames":
        finding, _ = witnesses.observe(witness, witness["version"], arguments)
        pattern = re.escape(finding[finding.index(FRAMES) :]) if FRAMES in finding else sys.exit(f"{name}: no crash")
    return Bug(name, witness["version"], pattern, witness.get("says", ""), witness.get("needs"), witness.get("aside", False))


def by_release(bugs: list[Bug]) -> dict[str, list[Bug]]:
    return {bug.release: [one for one in bugs if one.release == bug.release] for bug in bugs}


def have_shown(bugs: list[Bug], violations: list[run.Violation]) -> bool:
    return all(bug.cost(violations) is not None for bug in bugs)


def limit(release: str, arguments: argparse.Namespace) -> int:
    return int(arguments.seconds or (PLANTED_LIMIT if release.startswith("paxos=") else PUBLISHED_LIMIT))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[""], metavar="NAME")
    parser.add_argument("--aside", action="store_true", help="include the bugs that are set aside")
    parser.add_argument("--search", nargs="+", default=["default"], help="as for `run.py --compare` [default: default]")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3], help="[default: 1 2 3]")
    parser.add_argument("--seconds", type=int, help="for each hunt [default: 300, or 60 for a planted bug]")
    parser.add_argument("--jobs", type=int, default=1, help="hunts at once, each of which needs a core [default: 1]")
    run.add_common_options(parser)
    arguments = run.resolved(parser, parser.parse_args())
    chosen = witnesses.chosen(parser, arguments.names).items()
    bugs = [identify(name, one, arguments) for name, one in chosen if arguments.aside or not one.get("aside")]

    releases = by_release(bugs)
    plans = {release: run.install(release, arguments) for release in releases}

    def hunt(release: str, search: str, seed: int) -> list[run.Violation]:
        options, environment = run.search_options(search, seed)
        command, runs = plans[release]([*options, "--keep-going", f"--time-limit={limit(release, arguments)}s"])
        return run.hunt(command, runs, environment, partial(have_shown, releases[release])).violations

    run.print_row("bug", "set aside", "search", "found", "CPU s by seed", "mean")
    run.print_row(*["---"] * 6)
    with ThreadPoolExecutor(arguments.jobs) as pool:
        results = {key: pool.submit(hunt, *key) for key in itertools.product(releases, arguments.search, arguments.seeds)}
        for bug, search in [(bug, search) for bug in bugs for search in arguments.search]:
            costs = [bug.cost(results[bug.release, search, seed].result()) for seed in arguments.seeds]
            is_found = 2 * sum(cost is not None for cost in costs) > len(costs)
            each = ", ".join("-" if cost is None else f"{cost:.0f}" for cost in costs)
            # A miss counts as the whole time limit.
            mean = statistics.mean(limit(bug.release, arguments) if cost is None else cost for cost in costs)
            aside, found = "yes" if bug.is_aside else "", "yes" if is_found else "no"
            run.print_row(bug.name, aside, search, found, each, f"{mean:.0f}")


if __name__ == "__main__":
    main()
