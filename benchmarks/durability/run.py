#!/usr/bin/env python3
"""Simulates real databases under slow and failing syncs and torn and reordered writes, and counts the verdicts."""

import argparse
import collections
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
EMBEDDED = "benchmarks/durability/embedded.yaml"
# Each system's scenario, its safe variable, and the variable that turns its syncs off.
SYSTEMS = {
    "sqlite-wal": (EMBEDDED, "ENGINE=wal", "MODE=unsafe"),
    "sqlite-rollback": (EMBEDDED, "ENGINE=delete", "MODE=unsafe"),
    "lmdb": (EMBEDDED, "ENGINE=lmdb", "MODE=unsafe"),
    "postgres": ("examples/systems/postgres.yaml", "WAIT='on'", "WAIT='off'"),
    "etcd": ("examples/systems/etcd.yaml", "ETCD_UNSAFE_NO_FSYNC='false'", "ETCD_UNSAFE_NO_FSYNC='true'"),
    "redis": ("examples/systems/redis-power-loss.yaml", "FSYNC=always", "FSYNC=everysec"),
}
# The first two power losses interrupt slow calls. The third follows failed syncs.
FAULTS = """[
  {at: 1s, duration: 550ms, slow-disk: {hosts: all, by: 20ms}},
  {at: 1500ms, duration: 100ms, power-loss: {hosts: all, torn: true}},
  {at: 4s, duration: 550ms, slow-disk: {hosts: all, by: 20ms}},
  {at: 4500ms, duration: 100ms, power-loss: {hosts: all, reorder: true}},
  {at: 7s, duration: 700ms, sync-fails: n1},
  {at: 9s, duration: 100ms, power-loss: {hosts: all, torn: true, reorder: true}}]"""
VERDICTS = {0: "valid", 1: "invalid", 2: "unknown"}


def simulate(duress: str, name: str, seed: int, is_safe: bool) -> str:
    """Returns the verdict of one run, and keeps its directory if that is not the expected one."""
    scenario, *variables = SYSTEMS[name]
    runs = ROOT / "target/benchmarks/durability" / f"{name}-{'safe' if is_safe else 'unsafe'}-{seed}"
    command = [duress, "run", str(ROOT / scenario), "--backend=sim", f"--seed={seed}", f"--runs-dir={runs}"]
    command += ["--no-report", "--duration=10s", "--rate=30", "--concurrency=3"]
    command += ["--set=limits.recovery=20s", f"--set=faults={FAULTS}"]
    command += [f"--set=target.environment.{variable}" for variable in variables[: 1 if is_safe else 2]]
    if name == "etcd" and not is_safe:
        # Otherwise the first power loss erases the list of members, and no later read can show the lost writes.
        command += ["--set=target.setup=[{on: each, run: [find, '{data}', -exec, sync, '{}', +]}]"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600, check=False)
    if done.returncode not in VERDICTS:
        sys.exit(done.stderr)
    if done.returncode == (0 if is_safe else 1):
        shutil.rmtree(runs)
    return VERDICTS[done.returncode]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duress", default=str(ROOT / "target/release/duress"))
    parser.add_argument("--seeds", type=int, default=50, help="for the safe setting; the unsafe one gets a tenth")
    parser.add_argument("systems", nargs="*", default=list(SYSTEMS), help=", ".join(SYSTEMS))
    args = parser.parse_args()
    failed = []
    for name in args.systems:
        for is_safe, seeds in (True, args.seeds), (False, max(1, args.seeds // 10)):
            counts = collections.Counter(simulate(args.duress, name, 1 + seed, is_safe) for seed in range(seeds))
            print(name, "safe:" if is_safe else "unsafe:", dict(counts), flush=True)
            if counts["valid" if is_safe else "invalid"] != seeds:
                failed.append(name)
    if failed:
        sys.exit(f"unexpected verdicts: {', '.join(failed)}; the runs are in target/benchmarks/durability")


if __name__ == "__main__":
    main()
