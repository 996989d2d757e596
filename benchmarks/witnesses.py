#!/usr/bin/env python3
"""Runs the scripts in witnesses.toml, each of which makes Duress report one published or planted bug.

    witnesses.py                       all of them
    witnesses.py libraft-323 etcd      those whose names start with these words
"""

import argparse
import json
import re
import subprocess
import sys
import tomllib
from typing import Any

import run


def observe(witness: dict[str, Any], arguments: argparse.Namespace) -> tuple[str, int]:
    """Returns the expected finding or an empty string, and the number of runs that it took."""
    name, _, version = witness["version"].partition("=")
    options = [f"--set={setting}" for setting in ["target.vary={}", *witness["set"]]]
    command, _ = run.prepare(name, version, arguments, options)
    for seed in range(1, witness.get("seeds", 3) + 1):
        once = [f"--seed={seed}", "--runs=1", "--keep-going", "--shrink=0s", "--confirm=0", "--no-report", "--json"]
        process = subprocess.run([*command, *once], capture_output=True, text=True, check=False)
        if process.returncode > 2:
            sys.exit(f"the hunt exited with {process.returncode}: {process.stderr}{process.stdout}")
        for finding in json.loads(process.stdout)["findings"]:
            found = f"{finding['property']} {finding['signature']}".strip()
            if re.search(witness["shows"], found):
                return found, seed
            print(f"another finding: {found}", file=sys.stderr)
    return "", seed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[""], metavar="NAME")
    run.add_common_options(parser)
    arguments = run.resolved(parser, parser.parse_args())
    witnesses = tomllib.loads((run.HERE / "witnesses.toml").read_text())
    chosen = [name for name in witnesses if name.startswith(tuple(arguments.names))] or parser.error("no such witness")
    run.print_row("bug", "finding", "runs")
    run.print_row(*["---"] * 3)
    missed = 0
    for name in chosen:
        finding, runs = observe(witnesses[name], arguments)
        run.print_row(name, finding or "none", runs)
        missed += not finding
    sys.exit(1 if missed else 0)


if __name__ == "__main__":
    main()
