#!/usr/bin/env python3
"""Hunts for each finding, and tests its repro on another machine and with other builds. Prints a Markdown table.

The exit code is 1 if a replay is not exact, a bug that remains is not found, or a right fix is not called fixed.
"""

import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from findings import BUILD, FINDINGS, Edit, Finding

BENCHMARKS = Path(__file__).resolve().parents[1]
ROOT = BENCHMARKS.parent
PACKAGES = ROOT / "target/benchmarks"
# No container sees this directory. Elsewhere, the discovery of tests would examine the repro, and take longer.
REPRO = "duress-runs/bug.repro.yaml"
MACHINES = ["checkout", "packages", "no cpuid trap"]
BUILDS = ["optimization", "log lines", "edit", "wrong fix"]
COLUMNS = ["finding", "rate", *MACHINES, *BUILDS, "fix", "runs", "CPU s"]
# Installing a library makes the loader's cache larger.
LARGER_CACHE = 'cat /etc/ld.so.cache /etc/ld.so.cache >../cache && mount --bind ../cache /etc/ld.so.cache && exec "$@"'


class StepError(Exception):
    """A command of Duress has ended without a verdict."""


class Trial:
    """The checkouts of one finding."""

    def __init__(self, name: str, finding: Finding, arguments: argparse.Namespace) -> None:
        self.finding, self.arguments = finding, arguments
        self.directory: Path = arguments.work / name
        self.checkout = self.directory / "reporter"
        shutil.rmtree(self.directory, ignore_errors=True)

    def build(self, edits: list[Edit]) -> None:
        """Gives the checkout the project's sources with these edits, and builds them."""
        self.checkout.mkdir(parents=True, exist_ok=True)
        for source in map(BENCHMARKS.joinpath, self.finding.project.sources):
            for file in source.iterdir() if source.is_dir() else [source]:
                shutil.copy(file, self.checkout)
        (self.checkout / BUILD).write_text(self.finding.project.build)
        for name, old, new in edits:
            text = (self.checkout / name).read_text()
            if old not in text:
                sys.exit(f"{self.checkout / name} does not contain {old!r}")
            (self.checkout / name).write_text(text.replace(old, new))
        environment = os.environ | {"PACKAGES": str(PACKAGES)}
        subprocess.run(["sh", "-e", BUILD], cwd=self.checkout, env=environment, check=True)

    def duress(self, step: str, line: str, wrapper: tuple[str | Path, ...] = ()) -> tuple[dict[str, Any], float]:
        """The JSON output of a command, and its CPU seconds. The output stays in a file with the name of the step."""
        subcommand, *words = shlex.split(line)
        command = [*wrapper, self.arguments.duress, subcommand, "--json", *words]
        output = self.directory / f"{step}.json"
        with output.open("w") as stdout, output.with_suffix(".log").open("w") as stderr:
            process = subprocess.Popen(command, cwd=self.checkout, stdout=stdout, stderr=stderr)
            _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode not in (0, 1, 2):
            raise StepError(f"{step} exited with {process.returncode}; see {output.with_suffix('.log')}")
        return json.loads(output.read_text()), usage.ru_utime + usage.ru_stime

    def replay(self, step: str, wrapper: tuple[str | Path, ...] = ()) -> str:
        replay, _ = self.duress(step, f"replay {REPRO} --allow-programs", wrapper)
        return "exact" if replay["same_run"] else "differs"

    def check(self, step: str, edits: list[Edit]) -> tuple[str, int, float]:
        """The answer for a build, with its runs and CPU seconds."""
        self.build(edits)
        replay, cpu = self.duress(step, f"replay {REPRO} --allow-programs --check-fix --search {self.arguments.search}")
        return replay["fix"]["answer"], 1 + replay.get("search", {}).get("runs", 0), cpu

    def hunt(self) -> dict[str, Any]:
        """Builds the project with its bug, and returns the JSON output of a hunt."""
        finding, arguments = self.finding, self.arguments
        self.build(finding.bug)
        options = f"--backend sim --no-report --jobs 1 --seed {arguments.seed} --time-limit 5m --shrink {arguments.shrink}"
        return self.duress("hunt", f"hunt {options} {finding.project.scenario} {finding.options}")[0]

    def run(self) -> dict[str, str]:
        """The cells of the finding's row."""
        finding, arguments, hunt = self.finding, self.arguments, self.hunt()
        if not hunt["findings"]:
            return {"rate": "not found"}
        text = (self.checkout / hunt["findings"][0]["repro"]).read_text()
        (self.checkout / REPRO).write_text(text)
        rate = re.search(r"^    rate: \{shown: (\d+), reached: (\d+)", text, re.MULTILINE)
        row = {"rate": f"{rate[1]} of {rate[2]}" if rate else "none"}
        if arguments.bundles:
            self.duress("bundle", f"bundle {REPRO} --standalone --allow-programs -o ../bug.zip")

        self.checkout = self.checkout.rename(self.directory / "maintainer")
        row["checkout"] = self.replay("checkout")
        row["packages"] = self.replay("packages", ("unshare", "-Urm", "sh", "-c", LARGER_CACHE, "sh"))
        row["no cpuid trap"] = self.replay("no cpuid trap", (arguments.work / "no-cpuid-trap",))
        for name, edits in (finding.project.changes | {"wrong fix": finding.wrong_fix}).items():
            row[name] = self.check(name, finding.bug + edits)[0]
        answer, runs, cpu = self.check("fix", [] if finding.fix is None else finding.bug + finding.fix)
        return row | {"fix": answer, "runs": str(runs), "CPU s": f"{cpu:.0f}"}


def measure(name: str, arguments: argparse.Namespace) -> dict[str, str]:
    try:
        return Trial(name, FINDINGS[name], arguments).run()
    except StepError as error:
        return {"rate": str(error)}


def install(package: str, duress: Path) -> None:
    if package != "compose":
        command: list[str | Path] = [BENCHMARKS / "run.py", "--duress", duress, "--install-only", package]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    elif not (PACKAGES / "compose/image.tar").exists():
        (PACKAGES / "compose").mkdir(parents=True, exist_ok=True)
        subprocess.run([BENCHMARKS / "compose/image.sh", PACKAGES / "compose/image.tar"], check=True)


def is_expected(row: dict[str, str]) -> bool:
    is_exact = all(row.get(name) == "exact" for name in MACHINES)
    return is_exact and all(row.get(name, "broken") == "broken" for name in BUILDS) and row["fix"] == "fixed"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", default=[""], metavar="NAME", help="the start of a finding's name")
    parser.add_argument("--duress", type=Path, default=ROOT / "target/release/duress")
    parser.add_argument("--work", type=Path, default=PACKAGES / "repros", help="the directory for checkouts and logs")
    parser.add_argument("--jobs", type=int, default=1, help="the number of findings at once")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--shrink", default="1m", help="the time for shrinking, and that for measuring a rate")
    parser.add_argument("--search", default="2m", help="the time for each check")
    parser.add_argument("--bundles", action="store_true", help="also write a standalone bundle of each finding, for vm.py")
    arguments = parser.parse_args()
    arguments.duress, arguments.work = arguments.duress.resolve(), arguments.work.resolve()
    names = [name for name in FINDINGS if name.startswith(tuple(arguments.names))] or parser.error("no such finding")
    for package in sorted({package for name in names for package in FINDINGS[name].project.packages}):
        install(package, arguments.duress)
    arguments.work.mkdir(parents=True, exist_ok=True)
    source = ROOT / "harness/cli/tests/programs/no_cpuid_trap.c"
    subprocess.run(["cc", source, "-o", arguments.work / "no-cpuid-trap"], check=True)

    print(f"| {' | '.join(COLUMNS)} |\n|{'---|' * len(COLUMNS)}", flush=True)
    surprises = 0
    with ThreadPoolExecutor(arguments.jobs) as pool:
        rows = pool.map(lambda name: measure(name, arguments), names)
        for name, row in zip(names, rows, strict=True):
            print(f"| {' | '.join([name, *(row.get(column, '-') for column in COLUMNS[1:])])} |", flush=True)
            surprises += not is_expected(row)
    sys.exit(1 if surprises else 0)


if __name__ == "__main__":
    main()
