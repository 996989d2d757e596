#!/usr/bin/env python3
"""Measures the time in which Chromium starts, draws a report with 100,000 events and exits, beside that for an empty page."""

import argparse
import os
import re
import statistics
import subprocess
import time
from pathlib import Path

from findings import FINDINGS
from run import PACKAGES, ROOT, Trial

# Each operation has about five events.
RUN = """run store.yaml --backend sim --seed 1 --duration 45s --rate 600
--set 'faults=[{at: 44s, duration: 250ms, power-loss: n1}]'"""
OFFLINE = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--no-first-run"]
TIMEOUT_S = 60


def chromium(directory: Path, *arguments: str) -> str:
    command = ["chromium", "--headless", "--disable-gpu", *OFFLINE, f"--user-data-dir={directory}/profile"]
    if os.geteuid() == 0:
        command.append("--no-sandbox")
    return subprocess.run([*command, *arguments], capture_output=True, text=True, timeout=TIMEOUT_S, check=True).stdout


def seconds_to_draw(directory: Path, url: str) -> float:
    start = time.monotonic()
    chromium(directory, f"--screenshot={directory}/page.png", "--window-size=1280,1600", url)
    return time.monotonic() - start


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duress", type=Path, default=ROOT / "target/release/duress")
    parser.add_argument("--work", type=Path, default=PACKAGES / "page", help="the directory for the run")
    parser.add_argument("--repeats", type=int, default=5)
    arguments = parser.parse_args()
    arguments.duress, arguments.work = arguments.duress.resolve(), arguments.work.resolve()

    finding = FINDINGS["c-missing-sync"]
    trial = Trial("c-missing-sync", finding, arguments)
    trial.build([*finding.bug, ("store.c", "MAX_NUMBERS 4096", "MAX_NUMBERS 65536")])
    report = trial.checkout / trial.duress("run", RUN)[0]["report"]
    counts = re.findall(r'class="count">(\d+) of', chromium(trial.directory, "--dump-dom", report.as_uri()))
    print(f"The report has {report.stat().st_size / 1e6:.1f} MB, and lists {counts[-1]} events.")

    times: dict[str, list[float]] = {report.as_uri(): [], "about:blank": []}
    for _ in range(arguments.repeats):
        for url, seconds in times.items():
            seconds.append(seconds_to_draw(trial.directory, url))
    page, empty = map(statistics.median, times.values())
    print(f"Medians: {page:.2f} s for the report, and {empty:.2f} s for an empty page.")


if __name__ == "__main__":
    main()
