#!/usr/bin/env python3
"""Hunts in each chosen version of a library, replays the findings, and prints them as a Markdown table.

    run.py pysyncobj=0.3.11 libraft                   one version, and all listed versions
    run.py etcd=3.4.16 -- --nodes 1 --time-limit 1m   with more options for `duress hunt`
    run.py paxos --compare default random rare_share=0   the cost of the first finding with each search
"""

import argparse
import hashlib
import itertools
import json
import math
import os
import resource
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
HUNT_OPTIONS = {"--backend": "sim", "--jobs": "1", "--time-limit": "5m"}
POLL_SECONDS = 0.2
MIN_FORGOTTEN_SECONDS = 1
# A hunt with a limit on its CPU time also ends after this multiple of it in wall time.
MAX_SLOWDOWN = 10
HUNT_NUMBERS = itertools.count(1)


def execute(*command: str | Path, **environment: str) -> None:
    subprocess.run(command, check=True, stdout=sys.stderr, env=os.environ | environment)


def is_installed(package: str, version: str) -> bool:
    """Whether this version of a Debian package is installed."""
    query = subprocess.run(["dpkg-query", "-Wf", "${Version}", package], capture_output=True, text=True, check=False)
    return query.stdout.startswith(version + "-")


# Each function installs a version into `prefix`, and returns the scenario settings that select it.


def pysyncobj(version: str, prefix: Path) -> list[str]:
    if not (prefix / "pysyncobj").is_dir():
        execute("python3", "-m", "pip", "install", "--no-deps", "--target", prefix, f"pysyncobj=={version}")
    return [f"target.environment.PYTHONPATH={prefix}"]


def libraft(version: str, prefix: Path) -> list[str]:
    server = prefix / "bin/libraft-server"
    if not is_installed("libraft-dev", version) and not (prefix / "include/raft.h").is_file():
        sys.exit(f"libraft {version} is missing: install Debian's libraft-dev, or another build in {prefix}")
    paths = [f"-I{prefix}/include", f"-L{prefix}/lib", f"-Wl,-rpath,{prefix}/lib"]
    execute("cc", "-O1", "-g", *paths, *sorted(HERE.glob("libraft/*.c")), "-lraft", "-luv", "-o", server)
    return [f"target.command.0={server}"]


def hashicorp_raft(version: str, prefix: Path) -> list[str]:
    server, source = prefix / "bin/hashicorp-raft-server", HERE / "hashicorp-raft/server.go"
    if not is_installed("golang-github-hashicorp-raft-dev", version):
        sys.exit(f"hashicorp/raft {version} is missing: install Debian's golang-github-hashicorp-raft-boltdb-dev")
    execute("go", "build", "-o", server, source, GO111MODULE="off", GOPATH="/usr/share/gocode", CGO_ENABLED="0")
    return [f"target.command.0={server}"]


def crate(name: str) -> Callable[[str, Path], list[str]]:
    def install(version: str, prefix: Path) -> list[str]:
        # All versions share one copy of the package, and therefore its lock file and its compiled dependencies.
        package, server = prefix.parent / "rust", prefix / f"bin/{name}-server"
        sources = [HERE / "rust/Cargo.toml", *HERE.glob("rust/src/**/*.rs")]
        digest, stamp = hashlib.sha256(b"".join(map(Path.read_bytes, sorted(sources)))).hexdigest(), prefix / "sources"
        if not stamp.is_file() or stamp.read_text() != digest:
            shutil.copytree(HERE / "rust", package, dirs_exist_ok=True)
            manifest = f"--manifest-path={package}/Cargo.toml"
            execute("cargo", "update", manifest, name, "--precise", version)
            execute("cargo", "build", manifest, "--release", "--bin", server.name, f"--target-dir={package}/target")
            shutil.copy(package / "target/release" / server.name, server)
            stamp.write_text(digest)
        return [f"target.command.0={server}"]

    return install


def etcd(version: str, prefix: Path) -> list[str]:
    if is_installed("etcd-server", version):
        return ["target.command.0=/usr/bin/etcd"]
    if not (prefix / "bin/etcd").is_file():
        shutil.rmtree(prefix)
        execute("micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", f"etcd={version}")
    return [f"target.command.0={prefix}/bin/etcd"]


@dataclass(frozen=True)
class Library:
    scenario: str
    versions: str
    # None for the bundled Paxos service, whose versions are planted bugs.
    install: Callable[[str, Path], list[str]] | None


LIBRARIES = {
    "pysyncobj": Library("pysyncobj/pysyncobj.yaml", "0.3.7 0.3.8 0.3.11 0.3.12 0.3.15 0.3.17", pysyncobj),
    "hashicorp-raft": Library("hashicorp-raft/hashicorp-raft.yaml", "1.1.2", hashicorp_raft),
    "libraft": Library("libraft/libraft.yaml", "0.15.0", libraft),
    "etcd": Library("etcd/etcd.yaml", "3.4.16 3.4.23", etcd),
    "async-raft": Library("rust/async-raft.yaml", "0.6.1", crate("async-raft")),
    "openraft": Library("rust/openraft.yaml", "0.7.2 0.7.3", crate("openraft")),
    "paxos": Library(
        "paxos/paxos.yaml",
        """none ack-before-durable last-record-dropped-on-restart acceptor-forgets-after-snapshot
        accept-without-checking-promise highest-accepted-ballot-ignored read-before-apply appends-behind-torn-tail
        torn-record-taken-as-valid commit-index-regresses lost-ballot-on-restart leader-counts-itself-before-durable
        promise-before-durable""",
        None,
    ),
}


def cpu_seconds(process: int) -> float:
    """The CPU time of a process and its descendants. One that exits meanwhile counts from the next call."""
    try:
        ticks = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()[11:15]
        children = " ".join(path.read_text() for path in Path(f"/proc/{process}/task").glob("*/children")).split()
    except OSError:
        return 0
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(cpu_seconds(int(child)) for child in children)


@dataclass
class CpuClock:
    """The CPU time of a hunt. The kernel forgets that of an abandoned run, whose processes nobody waits for."""

    process: int
    forgotten: float = 0
    peak: float = 0
    previous: float = 0

    def read(self) -> float:
        now = cpu_seconds(self.process)
        # A single low reading comes from a process that exited meanwhile.
        if max(now, self.previous) < self.peak - MIN_FORGOTTEN_SECONDS:
            self.forgotten, self.peak = self.forgotten + self.peak - now, now
        self.peak, self.previous = max(self.peak, now), now
        return self.forgotten + self.peak


@dataclass(frozen=True)
class Violation:
    """A violation in one run of a hunt."""

    # The property and the signature.
    name: str
    summary: str
    # The kinds of faults in the run.
    faults: set[str]
    # The CPU seconds that the hunt had used by then.
    cpu: float


@dataclass(frozen=True)
class HuntResult:
    # The contents of `hunt.json`.
    report: dict[str, Any]
    # Those in the hunt's journal.
    violations: list[Violation]
    cpu: float


# Given more options, returns the command of a hunt and a new directory for its runs.
HuntPlan = Callable[[list[str]], tuple[list[str], Path]]


def finding_name(finding: dict[str, Any]) -> str:
    return f"{finding['property']} {finding['signature'] or ''}".strip()


def violations_in(outcome: dict[str, Any], cpu: float) -> list[Violation]:
    faults = {injection["event"]["kind"] for injection in outcome.get("injections", [])}
    pairs = [(check, one) for check in outcome.get("failed", []) for one in check["signatures"] or [""]]
    return [Violation(f"{check['checker']} {one}".strip(), check["summary"], faults, cpu) for check, one in pairs]


def search_options(search: str, seed: int) -> tuple[list[str], dict[str, str]]:
    """The options and the environment of a hunt that only searches."""
    options = [f"--seed={seed * 1_000_000}", "--shrink=0s", "--confirm=0", "--no-report"]
    options.append("--search=random" if search == "random" else "--search=guided")
    return options, os.environ | {"DURESS_TUNING": search if "=" in search else ""}


def hunt(
    command: list[str],
    runs: Path,
    environment: dict[str, str] | None = None,
    is_enough: Callable[[list[Violation]], bool] = lambda _: False,
    max_cpu: float = math.inf,
) -> HuntResult:
    """Interrupts the hunt once its violations are enough, or it has used `max_cpu` seconds. Later violations do not count."""
    violations: list[Violation] = []
    offset, cpu, running, is_interrupted = 0, 0.0, True, False
    runs.mkdir(parents=True)
    with (
        (runs / "hunt.log").open("w") as log,
        subprocess.Popen(command, stdout=log, stderr=log, env=environment) as process,
    ):
        clock = CpuClock(process.pid)
        while running:
            time.sleep(POLL_SECONDS)
            cpu = clock.read()
            running = process.poll() is None
            for journal in runs.glob("*/latest/runs.jsonl"):
                with journal.open("rb") as file:
                    file.seek(offset)
                    lines = [line for line in file if line.endswith(b"\n")]
                offset += sum(map(len, lines))
                violations += [one for line in lines for one in violations_in(json.loads(line).get("outcome", {}), cpu)]
            if not is_interrupted and (cpu >= max_cpu or is_enough(violations)):
                is_interrupted = True
                process.send_signal(signal.SIGINT)
    for results in runs.glob("*/latest/hunt.json"):
        return HuntResult(json.loads(results.read_text()), [one for one in violations if one.cpu <= max_cpu], cpu)
    sys.exit(f"the hunt exited with {process.returncode}; see {runs}/hunt.log")


def search_for(
    plan: HuntPlan, search: str, seed: int, seconds: int, is_enough: Callable[[list[Violation]], bool]
) -> HuntResult:
    """A hunt that only searches, for at most `seconds` of CPU time, so that the machine's load does not matter."""
    options, environment = search_options(search, seed)
    command, runs = plan([*options, "--keep-going", f"--time-limit={MAX_SLOWDOWN * seconds}s"])
    return hunt(command, runs, environment, is_enough, seconds)


def replays_exactly(duress: str, repro: str, runs: Path) -> bool:
    command = [duress, "replay", repro, "--allow-programs", "--json", "--runs-dir", str(runs / "replays")]
    replay = subprocess.run(command, capture_output=True, text=True, check=False)
    return replay.returncode == 1 and bool(json.loads(replay.stdout)["simulation"]["exact"])


def print_row(*cells: object) -> None:
    print("|", " | ".join(str(cell).replace("|", r"\|") for cell in cells), "|", flush=True)


def install(release: str, arguments: argparse.Namespace) -> HuntPlan:
    """Installs a release such as `etcd=3.4.16`. That must not overlap with its hunts, whose server it replaces."""
    (name, _, version), duress = release.partition("="), arguments.duress
    library = LIBRARIES[name]
    if library.install:
        prefix = arguments.cache / f"{name}-{version}"
        (prefix / "bin").mkdir(parents=True, exist_ok=True)
        settings = library.install(version, prefix)
    else:
        settings = [f"target.command.1={duress}", f"target.environment.BUG={version}"]

    def plan(options: list[str]) -> tuple[list[str], Path]:
        runs = arguments.cache / "runs" / f"{name}-{version}-{time.strftime('%Y%m%dT%H%M%S')}-{next(HUNT_NUMBERS)}"
        command = [duress, "hunt", str(HERE / library.scenario), "--runs-dir", str(runs)]
        given = {option.partition("=")[0] for option in options}
        command += [f"{option}={value}" for option, value in HUNT_OPTIONS.items() if option not in given]
        command += [f"--set={setting}" for setting in settings] + options
        print(*command, file=sys.stderr)
        return command, runs

    return plan


def first_finding(command: list[str], search: str, seed: int) -> tuple[str, int, float]:
    """Returns the first finding of a hunt or an empty string, the number of runs, and the CPU seconds."""
    options, environment = search_options(search, seed)
    command = [*command, *options, "--json"]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    process = subprocess.run(command, capture_output=True, text=True, env=environment, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if process.returncode > 2:
        sys.exit(f"the hunt exited with {process.returncode}: {process.stderr}{process.stdout}")
    results = json.loads(process.stdout)
    names = [finding_name(finding) for finding in results["findings"]]
    return "".join(names[:1]), results["runs"], after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def compare(name: str, version: str, arguments: argparse.Namespace, options: list[str]) -> None:
    command, _ = install(f"{name}={version}", arguments)(options)
    for search in arguments.compare:
        findings, runs, cpu = zip(*(first_finding(command, search, seed) for seed in arguments.seeds), strict=True)
        found = f"{sum(map(bool, findings))} of {len(findings)}"
        kinds = ", ".join(sorted(set(filter(None, findings))))
        print_row(f"{name} {version}", search, found, ", ".join(map(str, runs)), f"{sum(cpu):.0f}", kinds)


def benchmark(name: str, version: str, arguments: argparse.Namespace, options: list[str]) -> None:
    (command, runs), duress = install(f"{name}={version}", arguments)([*options, "--keep-going"]), arguments.duress
    if arguments.install_only:
        return
    result = hunt(command, runs)
    results, violations = result.report, result.violations
    if not results["findings"]:
        print_row(f"{name} {version}", f"none ({results['verdict']})", "", f"0 of {results['runs']}", "", "", "")
    for finding in results["findings"]:
        first = next((f"{one.cpu:.0f}" for one in violations if one.name == finding_name(finding)), "?")
        size = f"{finding['after']['faults']} faults, {finding['after']['operations']} operations"
        exact = finding["repro"] and replays_exactly(duress, finding["repro"], runs)
        share = f"{finding['runs']} of {results['runs']}"
        signature = finding["signature"] or ""
        print_row(f"{name} {version}", finding["property"], signature, share, first, size, "yes" if exact else "no")


def add_common_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--duress", default="duress", help="the binary [default: duress]")
    parser.add_argument("--cache", type=Path, default=HERE.parent / "target/benchmarks", help="for packages and runs")


def resolved(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> argparse.Namespace:
    arguments.cache = arguments.cache.resolve()
    arguments.duress = os.path.abspath(shutil.which(arguments.duress) or parser.error(f"{arguments.duress} not found"))
    return arguments


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("libraries", nargs="+", metavar="LIBRARY[=VERSION,...]", help=", ".join(LIBRARIES))
    add_common_options(parser)
    parser.add_argument("--install-only", action="store_true", help="print each hunt's command instead of running it")
    searches = "`default`, `random`, or changes to the search's numbers such as `rare_share=0`"
    parser.add_argument("--compare", nargs="+", metavar="SEARCH", help=f"stop at the first finding, with {searches}")
    parser.add_argument("--seeds", nargs="+", type=int, default=[1, 2, 3], help="for --compare [default: 1 2 3]")
    end = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    arguments = resolved(parser, parser.parse_args(sys.argv[1:end]))
    choices = [choice.partition("=") for choice in arguments.libraries]
    for name, _, _ in choices:
        if name not in LIBRARIES:
            parser.error(f"unknown library {name}")
    measure = compare if arguments.compare and not arguments.install_only else benchmark
    if measure is compare:
        print_row("library", "search", "seeds with a finding", "runs", "CPU s", "findings")
        print_row(*["---"] * 6)
    elif not arguments.install_only:
        print_row("library", "checker", "signature", "runs", "CPU s to first", "shrunk to", "exact replay")
        print_row(*["---"] * 7)
    for name, _, versions in choices:
        for version in versions.split(",") if versions else LIBRARIES[name].versions.split():
            try:
                measure(name, version, arguments, sys.argv[end + 1 :])
            except (OSError, subprocess.CalledProcessError) as error:
                sys.exit(f"{name} {version}: {error}")


if __name__ == "__main__":
    main()
