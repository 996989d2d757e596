#!/usr/bin/env python3
"""Measures the runs per CPU minute of simulated hunts, alternating between builds of Duress.

All runs have the same scripted faults. The CPU time is that of the whole command, with its servers. The first build
provides the Paxos server for all of them. `run.py --install-only libraft` builds libraft's server.
"""

import argparse
import json
import resource
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
HUNT_TIMEOUT_S = 1800
FAULTS = [
    "{at: 1s, duration: 1s, partition: leader-alone}",
    "{at: 3s, duration: 1s, kill: leader}",
    "{at: 5s, duration: 1s, pause: leader}",
    "{at: 7s, duration: 1s, partition: halves}",
]
LAST_FAULT = {
    "libraft": ["{at: 9s, duration: 500ms, kill: follower}"],
    "paxos": ["{at: 9s, duration: 1s, power-loss: follower}"],
    "etcd": [],
}
# Debian's libraft violates another of the scenario's invariants, and a finding would cost further runs.
LIBRAFT_INVARIANTS = (
    "{same-commands: {agree: digest, at: applied}, commit-index: {never_decreases: commit, per: incarnation},"
    " committed-entries: {agree: entry_term, at: entry}}"
)


def settings(system: str, options: argparse.Namespace) -> list[str]:
    own = {
        "libraft": [f"target.command.0={options.libraft_server}", f"target.invariants={LIBRAFT_INVARIANTS}"],
        "paxos": [f"target.command.1={options.binaries[0]}"],
    }
    return [*own.get(system, []), f"faults=[{', '.join(FAULTS + LAST_FAULT[system])}]"]


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def runs_per_cpu_minute(binary: Path, system: str, options: argparse.Namespace) -> float:
    scenario = HERE / system / ("libraft.yaml" if system == "libraft" else "speed.yaml")
    command = [str(binary), "hunt", str(scenario), "--backend=sim", "--seed=1", "--jobs=1"]
    command += [f"--runs={options.runs}", "--json", *(f"--set={setting}" for setting in settings(system, options))]
    with tempfile.TemporaryDirectory() as runs:
        before = cpu_seconds()
        done = subprocess.run(
            [*command, "--runs-dir", runs], capture_output=True, text=True, timeout=HUNT_TIMEOUT_S, check=False
        )
        used = cpu_seconds() - before
    if done.returncode != 0:
        sys.exit(f"the hunt of {system} with {binary} is not valid:\n{done.stderr or done.stdout}")
    return int(json.loads(done.stdout)["runs"]) * 60 / used


def program(name: str) -> Path:
    found = shutil.which(name)
    if found is None:
        raise argparse.ArgumentTypeError(f"{name} is not an executable")
    return Path(found).resolve()


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", type=program, nargs="+", help="builds of duress; ratios refer to the first")
    parser.add_argument("--systems", nargs="+", choices=LAST_FAULT, default=list(LAST_FAULT), help="default: all")
    parser.add_argument("--runs", type=int, default=40, help="runs per hunt (default: 40)")
    parser.add_argument("--rounds", type=int, default=3, help="hunts per system and build (default: 3)")
    parser.add_argument("--libraft-server", type=program, help="default: libraft-server in PATH")
    options = parser.parse_args()
    if "libraft" in options.systems and not options.libraft_server:
        options.libraft_server = shutil.which("libraft-server") or parser.error("pass --libraft-server")
    return options


def main() -> None:
    options = parse_options()
    for system in options.systems:
        rounds = [
            [runs_per_cpu_minute(binary, system, options) for binary in options.binaries] for _ in range(options.rounds)
        ]
        for index, binary in enumerate(options.binaries):
            rate = statistics.median(rates[index] for rates in rounds)
            ratio = statistics.median(rates[index] / rates[0] for rates in rounds)
            print(f"{system:8} {rate:6.1f} runs per CPU minute, ratio {ratio:.2f}: {binary}", flush=True)


if __name__ == "__main__":
    main()
