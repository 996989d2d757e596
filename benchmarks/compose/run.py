#!/usr/bin/env python3
"""Hunts in each Compose project and in its corrected twin. Fails unless the first is invalid and the second valid."""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
WORK = ROOT / "target/benchmarks/compose"
# The arguments that follow `duress hunt . --backend sim`.
PROJECTS = {
    "pool": "-- python3 -m unittest",
    "proxy": "--test e2e-tests",
    "pid-file": "",
    "lost-job": "--test tests --audit audit",
    "migration": "--test tests",
    "timeout": "-- python3 -m unittest",
}
VERDICTS = {0: "valid", 1: "invalid", 2: "unknown"}


def cpu_seconds() -> float:
    times = os.times()
    return times.children_user + times.children_system


def hunt(args: argparse.Namespace, name: str, is_fixed: bool) -> bool:
    """Hunts in a copy of a project, and returns whether the verdict is the expected one."""
    project = WORK / (f"{name}-fixed" if is_fixed else name)
    shutil.rmtree(project, ignore_errors=True)
    shutil.copytree(HERE / name, project)
    (project / ".env").write_text(f"IMAGE=docker-archive:../image.tar\nFIXED={'1' if is_fixed else ''}\n")
    command = [args.duress.resolve(), "hunt", ".", "--backend=sim", "--jobs=1", f"--seed={args.seed}"]
    command += [f"--time-limit={args.time_limit}", *PROJECTS[name].split()]
    before = cpu_seconds()
    with project.with_suffix(".log").open("w") as log:
        code = subprocess.run(command, cwd=project, stdout=log, stderr=log, check=False).returncode
    verdict = VERDICTS.get(code, f"exit code {code}")
    print(f"{project.name}: {verdict} after {cpu_seconds() - before:.0f} CPU seconds", flush=True)
    return verdict == ("valid" if is_fixed else "invalid")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duress", type=Path, default=ROOT / "target/release/duress")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--time-limit", default="5m", help="for each hunt")
    parser.add_argument("projects", nargs="*", default=list(PROJECTS), help=", ".join(PROJECTS))
    args = parser.parse_args()
    if unknown := set(args.projects) - set(PROJECTS):
        parser.error(f"unknown projects: {', '.join(sorted(unknown))}")
    WORK.mkdir(parents=True, exist_ok=True)
    if not (WORK / "image.tar").exists():
        subprocess.run([HERE / "image.sh", WORK / "image.tar"], check=True)
    results = [hunt(args, name, is_fixed) for is_fixed in (False, True) for name in args.projects]
    if not all(results):
        sys.exit(f"unexpected verdicts; the logs are in {WORK}")


if __name__ == "__main__":
    main()
