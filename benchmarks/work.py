#!/usr/bin/env python3
"""Measures how much default hunts get done in a CPU second, alternating between builds of Duress.

The work of a hunt is the geometric mean of its successful operations and its injected faults. The CPU time is that of the
whole command, with its servers. A hunt neither stops at a finding nor shrinks it. It has no runs for races, whose
hundreds of preemptions would swamp the count of the other faults.
"""

import argparse
import json
import math
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
WORK = HERE.parent / "target/benchmarks"
# The arguments that follow `duress hunt`. `run.py --install-only libraft` builds libraft's server.
SYSTEMS: dict[str, list[Path | str]] = {
    "postgres": [HERE / "stacks/postgres.yaml"],
    "mongodb": [HERE / "stacks/mongodb.yaml"],
    "shop": [WORK / "compose/shop/shop.yaml"],
    "libraft": [HERE / "libraft/libraft.yaml", f"--set=target.command.0={WORK}/libraft-0.15.0/bin/libraft-server"],
    "etcd": [HERE / "etcd/etcd.yaml"],
    "flask": [HERE / "stacks/flask.yaml"],
}
# A hunt that takes this many times its limit has hung.
TIMEOUT_FACTOR = 10


@dataclass(frozen=True)
class Rates:
    """The results of one hunt, for each CPU second."""

    operations: float
    faults: float

    @property
    def work(self) -> float:
        return math.sqrt(self.operations * self.faults)


def cpu_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def install_shop() -> None:
    project = WORK / "compose/shop"
    shutil.rmtree(project, ignore_errors=True)
    shutil.copytree(HERE / "stacks/shop", project)
    (project / ".env").write_text("IMAGE=docker-archive:../image.tar\n")
    if not (project.parent / "image.tar").exists():
        subprocess.run([HERE / "compose/image.sh", project.parent / "image.tar"], check=True)


def hunt(binary: Path, system: str, seed: int, seconds: int) -> Rates:
    command: list[Path | str] = [binary, "hunt", *SYSTEMS[system], "--backend=sim", "--jobs=1", f"--seed={seed * 1_000_000}"]
    command += [f"--time-limit={seconds}s", "--keep-going", "--shrink=0s", "--confirm=0", "--json"]
    with tempfile.TemporaryDirectory() as runs:
        before = cpu_seconds()
        command += ["--runs-dir", runs]
        environment = dict(os.environ)
        # A build without such runs refuses these names.
        if b"single_node_race_share" in binary.read_bytes():
            environment["DURESS_TUNING"] = "race_share=0,single_node_race_share=0"
        timeout = seconds * TIMEOUT_FACTOR
        done = subprocess.run(command, capture_output=True, text=True, env=environment, timeout=timeout, check=False)
        used = cpu_seconds() - before
    if done.returncode > 2:
        sys.exit(f"the hunt of {system} with {binary} failed:\n{done.stderr or done.stdout}")
    result = json.loads(done.stdout)
    operations, faults = result["operations"]["ok"], sum(result["real"]["faults"].values())
    counts = f"{result['runs']} runs, {operations} operations and {faults} faults in {used:.0f} CPU s"
    print(f"{system}, seed {seed}, {binary}: {counts}, {result['verdict']}", file=sys.stderr, flush=True)
    return Rates(operations / used, faults / used)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", type=Path, nargs="+", help="builds of duress; ratios refer to the first")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS), help="default: all")
    parser.add_argument("--seconds", type=int, default=90, help="the time limit of each hunt (default: 90)")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3], help="default: 1 2 3")
    options = parser.parse_args()
    if "shop" in options.systems:
        install_shop()
    for system in options.systems:
        hunts = [[hunt(binary, system, seed, options.seconds) for binary in options.binaries] for seed in options.seeds]
        works = [statistics.median(rates.work for rates in own) for own in zip(*hunts, strict=True)]
        for binary, own, work in zip(options.binaries, zip(*hunts, strict=True), works, strict=True):
            operations = statistics.median(rates.operations for rates in own)
            faults = statistics.median(rates.faults for rates in own)
            ratio = work / works[0] if works[0] else math.inf
            print(f"{system:8} {operations:6.1f} operations, {faults:5.2f} faults, ratio {ratio:.2f}: {binary}", flush=True)


if __name__ == "__main__":
    main()
