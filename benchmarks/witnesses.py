#!/usr/bin/env python3
"""Runs the scripts in witnesses.toml, each of which makes Duress report one published or planted bug.

    witnesses.py                       all of them
    witnesses.py libraft-323 etcd      those whose names start with these words
    witnesses.py --fixed pysyncobj     on the versions with the fixes, where they must show nothing
"""

import argparse
import json
import re
import subprocess
import sys
import tomllib
from typing import Any

import run

Witness = dict[str, Any]


def chosen(parser: argparse.ArgumentParser, prefixes: list[str]) -> dict[str, Witness]:
    """The witnesses whose names start with one of the prefixes."""
    witnesses = tomllib.loads((run.HERE / "witnesses.toml").read_text())
    matching = {name: witness for name, witness in witnesses.items() if name.startswith(tuple(prefixes))}
    return matching or parser.error("no such witness")


def observe(witness: Witness, release: str, arguments: argparse.Namespace) -> tuple[str, int]:
    """Returns the expected finding or an empty string, and the number of runs that it took."""
    options = [f"--set={setting}" for setting in ["target.vary={}", *witness["set"]]]
    command, _ = run.install(release, arguments)(options)
    for seed in range(1, witness.get("seeds", 3) + 1):
        once = [f"--seed={seed}", "--runs=1", "--keep-going", "--shrink=0s", "--confirm=0", "--no-report", "--json"]
        process = subprocess.run([*command, *once], capture_output=True, text=True, check=False)
        if process.returncode > 2:
            sys.exit(f"the hunt exited with {process.returncode}: {process.stderr}{process.stdout}")
        for found in map(run.finding_name, json.loads(process.stdout)["findings"]):
            if re.search(witness["shows"], found):
                return found, seed
            print(f"another finding: {found}", file=sys.stderr)
    return "", seed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[""], metavar="NAME")
    parser.add_argument("--fixed", action="store_true", help="use the versions without the bugs, if there are any")
    run.add_common_options(parser)
    arguments = run.resolved(parser, parser.parse_args())
    witnesses, key = chosen(parser, arguments.names), "fixed" if arguments.fixed else "version"
    run.print_row("bug", "version", "finding", "runs")
    run.print_row(*["---"] * 4)
    surprises = 0
    for name, witness in witnesses.items():
        if key in witness:
            finding, runs = observe(witness, witness[key], arguments)
            run.print_row(name, witness[key], finding or "none", runs)
            surprises += bool(finding) == arguments.fixed
    sys.exit(1 if surprises else 0)


if __name__ == "__main__":
    main()
