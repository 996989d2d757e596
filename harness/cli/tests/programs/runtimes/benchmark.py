#!/usr/bin/env python3
"""Measures the determinism and speed of simulated programs.

Each system runs on three nodes at 20 requests per second, under partitions, kills and
pauses. Each seed runs twice, the second time with a busy loop on every core. Speed is
virtual seconds per CPU second of the first runs, including start-up.

Exits with 1 if hashes differ or a simulation fails, and with 2 if seeds were skipped.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[4]
SERVERS = ["redis", "etcd"]
SYSTEMS = ["go", "tokio", "python", "node", "java", *SERVERS]
BUILD = {"go": ["go", "build", "-o", "go-node", "node.go"], "java": ["javac", "Node.java"]}
VERDICTS = {0: "valid", 1: "invalid", 2: "unknown"}
# A run that takes longer counts as a hang.
RUN_TIMEOUT_S = 300
# The loop ends by itself if this script is killed.
BUSY_LOOP = f"import os\nwhile os.getppid() == {os.getpid()}: pass"


class RunFailed(Exception):
    """The simulation was aborted, hung, or gave no result."""


@dataclass
class Run:
    hashes: tuple[str, str]
    verdict: str
    virtual_s: float
    cpu_s: float


@dataclass
class Totals:
    seeds: int = 0
    identical: int = 0
    runs: list[Run] = field(default_factory=list)

    def __str__(self) -> str:
        cpu_s = sum(run.cpu_s for run in self.runs)
        speed = sum(run.virtual_s for run in self.runs) / cpu_s if cpu_s else 0
        verdicts = Counter(run.verdict for run in self.runs)
        counts = "".join(f", {count} {name}" for name, count in sorted(verdicts.items()))
        return f"{self.identical} of {self.seeds} identical, {speed:.1f} virtual s per CPU s{counts}"


@contextmanager
def load(count: int) -> Iterator[None]:
    loops = [subprocess.Popen([sys.executable, "-Sc", BUSY_LOOP]) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def prepare(system: str, programs: Path, tokio_node: Path) -> Path:
    """Builds the system's program and returns its scenario."""
    if system in SERVERS:
        return ROOT / "examples" / "systems" / f"{system}.yaml"
    if system in BUILD:
        subprocess.run(BUILD[system], cwd=programs, check=True)
    if system == "tokio":
        shutil.copy(tokio_node, programs / "tokio-node")
    return programs / f"{system}.yaml"


def simulate(command: list[str]) -> Run:
    with tempfile.TemporaryDirectory() as runs:
        try:
            done = subprocess.run(
                [*command, "--runs-dir", runs], capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise RunFailed(f"no result within {RUN_TIMEOUT_S} s") from error
    if done.returncode not in VERDICTS:
        raise RunFailed(f"exit code {done.returncode}: {(done.stderr or done.stdout).strip()}")
    record = json.loads(done.stdout)["simulation"]
    if record.get("aborted"):
        raise RunFailed(record["aborted"])
    hashes = (record["trace_hash"], record["message_hash"])
    return Run(hashes, VERDICTS[done.returncode], record["virtual_s"], record["cpu_s"])


def compare(command: list[str], busy_loops: int, totals: Totals) -> str:
    """Runs one seed twice and describes the outcome."""
    totals.seeds += 1
    try:
        first = simulate(command)
        totals.runs.append(first)
        with load(busy_loops):
            second = simulate(command)
    except RunFailed as error:
        return f"FAILED: {error}"
    if first.hashes != second.hashes:
        return f"DIFFERENT: {first.hashes} and {second.hashes}"
    totals.identical += 1
    return f"{first.hashes[0]} twice"


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path, help="the duress binary")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=SYSTEMS, help="default: all")
    parser.add_argument("--seeds", type=int, default=50, help="seeds per system (default: 50)")
    parser.add_argument("--first-seed", type=int, default=1, help="default: 1")
    parser.add_argument("--duration", default="20s", help="virtual duration of the workload (default: 20s)")
    parser.add_argument("--time-limit", type=float, default=3600, help="start no seed after this many seconds")
    parser.add_argument(
        "--busy-loops",
        type=int,
        default=len(os.sched_getaffinity(0)),
        help="load during each second run; use 0 on a machine that is already busy (default: one per core)",
    )
    parser.add_argument(
        "--tokio-node",
        type=Path,
        default=ROOT / "target/debug/examples/tokio-node",
        help="the result of `cargo build --example tokio-node`",
    )
    options = parser.parse_args()
    for program in [options.binary, *([options.tokio_node] if "tokio" in options.systems else [])]:
        if not program.is_file():
            parser.error(f"{program} does not exist; see --help")
    return options


def main() -> int:
    options = parse_options()
    # `python3` may be a version manager's shell script, whose start-up would be measured too.
    os.environ["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), *os.get_exec_path()])
    command = [str(options.binary.resolve()), "run", "--backend", "sim", "--json", "--rate", "20"]
    command += ["--faults", "partition,kill,pause", "--duration", options.duration]
    totals = {system: Totals() for system in options.systems}
    deadline = time.monotonic() + options.time_limit
    with tempfile.TemporaryDirectory() as programs:
        shutil.copytree(HERE, programs, dirs_exist_ok=True)
        scenarios = {system: prepare(system, Path(programs), options.tokio_node) for system in totals}
        # The systems take turns, so that all have results at the time limit.
        for seed in range(options.first_seed, options.first_seed + options.seeds):
            for system, scenario in scenarios.items():
                if time.monotonic() < deadline:
                    run = [*command, "--seed", str(seed), str(scenario)]
                    outcome = compare(run, options.busy_loops, totals[system])
                    print(f"{system:6} seed {seed:<3} {outcome}; {totals[system]}", flush=True)
    print()
    for system, total in totals.items():
        print(f"{system:6} {total}")
    if any(total.identical < total.seeds for total in totals.values()):
        return 1
    skipped = sum(options.seeds - total.seeds for total in totals.values())
    if skipped:
        print(f"{skipped} seeds were skipped at the time limit")
    return 2 if skipped else 0


if __name__ == "__main__":
    sys.exit(main())
