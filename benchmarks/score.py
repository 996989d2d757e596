#!/usr/bin/env python3
"""Hunts with each library's general scenario, and prints the CPU seconds until each bug in witnesses.toml showed.

    score.py --jobs 2                              the bugs that are not set aside
    score.py libraft --search default rare_share=0    those whose names start with a word, with two searches
    score.py --aside --search default random       all bugs; use it for the final figures, never for tuning
    score.py --aside --fixed                       whatever equal hunts find in the versions with the fixes
"""

import argparse
import itertools
import re
import statistics
import sys
from collections import defaultdict
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import run
import witnesses

# The limits of the hunts, in CPU seconds.
PUBLISHED_LIMIT, PLANTED_LIMIT = 300, 60
# Separates the frames of a crash from the rest of its signature.
FRAMES = " @ "

# By release, search and seed.
Hunts = dict[tuple[str, str, int], Future[run.HuntResult]]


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
    # A kind of fault with which it may.
    excludes: str | None
    is_aside: bool

    @property
    def group(self) -> str:
        return "set aside" if self.is_aside else "planted" if is_planted(self.release) else "tuning"

    def cost(self, violations: list[run.Violation]) -> float | None:
        """The CPU seconds until the bug showed."""
        named = (one for one in violations if re.search(self.pattern, one.name) and re.search(self.says, one.summary))
        own = (one for one in named if self.needs in {None, *one.faults} and self.excludes not in one.faults)
        return next((one.cpu for one in own), None)


def is_planted(release: str) -> bool:
    return release.startswith("paxos=")


def identify(name: str, witness: witnesses.Witness, arguments: argparse.Namespace) -> Bug:
    """A crash is recognized by the frames that its witness shows, because they depend on the build."""
    pattern: str = witness.get("identified_by") or witness["shows"]
    if pattern == "frames":
        finding, _ = witnesses.observe(witness, witness["version"], arguments)
        pattern = re.escape(finding[finding.index(FRAMES) :]) if FRAMES in finding else sys.exit(f"{name}: no crash")
    needs, excludes = witness.get("needs"), witness.get("excludes")
    return Bug(name, witness["version"], pattern, witness.get("says", ""), needs, excludes, witness.get("aside", False))


def by_release(bugs: list[Bug]) -> dict[str, list[Bug]]:
    return {bug.release: [one for one in bugs if one.release == bug.release] for bug in bugs}


def have_shown(bugs: list[Bug], violations: list[run.Violation]) -> bool:
    """Whether a hunt for these bugs can end. A hunt for none takes its whole time."""
    return bool(bugs) and all(bug.cost(violations) is not None for bug in bugs)


def limit(release: str, arguments: argparse.Namespace) -> int:
    return int(arguments.seconds or (PLANTED_LIMIT if is_planted(release) else PUBLISHED_LIMIT))


def print_scores(bugs: list[Bug], hunts: Hunts, arguments: argparse.Namespace) -> None:
    """Prints a row for each bug and search as its hunts end, and then the totals of each group of bugs."""
    totals: dict[tuple[str, str], list[tuple[bool, float]]] = defaultdict(list)
    run.print_row("bug", "group", "search", "found", "CPU s by seed", "mean")
    run.print_row(*["---"] * 6)
    for bug, search in itertools.product(bugs, arguments.search):
        costs = [bug.cost(hunts[bug.release, search, seed].result().violations) for seed in arguments.seeds]
        is_found = 2 * sum(cost is not None for cost in costs) > len(costs)
        each = ", ".join("-" if cost is None else f"{cost:.0f}" for cost in costs)
        # A miss counts as the whole time limit.
        mean = statistics.mean(limit(bug.release, arguments) if cost is None else cost for cost in costs)
        run.print_row(bug.name, bug.group, search, "yes" if is_found else "no", each, f"{mean:.0f}")
        totals[bug.group, search].append((is_found, mean))
    for (group, search), scores in totals.items():
        found, means = zip(*scores, strict=True)
        run.print_row("all", group, search, f"{sum(found)} of {len(found)}", "", f"{statistics.mean(means):.0f}")


def print_findings(hunts: Hunts) -> None:
    """Prints every finding of each hunt, for a reader to explain."""
    run.print_row("version", "search", "seed", "runs", "CPU s", "findings")
    run.print_row(*["---"] * 6)
    for key, hunt in hunts.items():
        result = hunt.result()
        names = "; ".join(sorted({one.name for one in result.violations}))
        run.print_row(*key, result.report["runs"], f"{result.cpu:.0f}", names or "none")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[""], metavar="NAME")
    parser.add_argument("--aside", action="store_true", help="include the bugs that are set aside")
    parser.add_argument("--fixed", action="store_true", help="hunt in the versions with the fixes, and print all findings")
    parser.add_argument("--search", nargs="+", default=["default"], help="as for `run.py --compare` [default: default]")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3], help="[default: 1 2 3]")
    parser.add_argument("--seconds", type=int, help="of CPU time for each hunt [default: 300, or 60 for a planted bug]")
    parser.add_argument("--jobs", type=int, default=1, help="hunts at once [default: 1]")
    run.add_common_options(parser)
    arguments = run.resolved(parser, parser.parse_args())
    named = witnesses.chosen(parser, arguments.names).items()
    chosen = {name: one for name, one in named if arguments.aside or not one.get("aside")}
    bugs = [] if arguments.fixed else [identify(name, one, arguments) for name, one in chosen.items()]
    releases = {one["fixed"]: [] for one in chosen.values() if "fixed" in one} if arguments.fixed else by_release(bugs)
    plans = {release: run.install(release, arguments) for release in releases}

    def hunt(release: str, search: str, seed: int) -> run.HuntResult:
        is_enough = partial(have_shown, releases[release])
        return run.search_for(plans[release], search, seed, limit(release, arguments), is_enough)

    with ThreadPoolExecutor(arguments.jobs) as pool:
        hunts = {key: pool.submit(hunt, *key) for key in itertools.product(releases, arguments.search, arguments.seeds)}
        if arguments.fixed:
            print_findings(hunts)
        else:
            print_scores(bugs, hunts, arguments)


if __name__ == "__main__":
    main()
