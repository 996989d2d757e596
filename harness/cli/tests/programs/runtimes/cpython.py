#!/usr/bin/env python3
"""Runs modules of CPython's test suite natively and simulated, and lists the tests that pass only natively.

The interpreter needs its `test` package, which is libpython3.11-testsuite on Debian. Useful modules are test_socket,
test_select, test_poll, test_epoll, test_signal, test_threading, test_os and test_asyncio.

Exits with 1 if a test passes only natively.
"""

import argparse
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CLASS_TIMEOUT_S = 120
# These change the machine, query name servers, or need a lot of time or space.
EXCLUDED = "clock_settime|sethostname|host_resolution|test_idna|test_getnameinfo|LargeMmap|Chown|StressTest|fuzz"
# Without its constant, a protocol's tests are skipped. Some of these protocols reach beyond a network namespace.
PROTOCOLS = "VSOCK|VM_SOCKETS|_CAN$|_RDS|TIPC|BLUETOOTH|QIPCRTR|AF_ALG|IPPROTO_SCTP|IPPROTO_UDPLITE"


class Reporter(unittest.TestResult):
    def report(self, test, outcome):
        print(f"\nRESULT {test.id()} {outcome}", flush=True)

    def startTest(self, test):
        self.report(test, "did not end")

    def addSuccess(self, test):
        self.report(test, "ok")

    def addSkip(self, test, reason):
        self.report(test, f"skipped: {reason!r}")

    def addError(self, test, error):
        self.report(test, repr(error[1])[:200])

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            self.addError(test, error)


def flatten(suite):
    for test in suite:
        yield from flatten(test) if isinstance(test, unittest.TestSuite) else [test]


def run_in_node(module, skip):
    """Runs each class in its own process, so that a crash or a hang loses only that class."""
    for name in filter(re.compile(PROTOCOLS).search, dir(socket)):
        delattr(socket, name)
    from test import support

    support.use_resources, support.verbose = [], 0
    classes = {}
    for test in flatten(unittest.defaultTestLoader.loadTestsFromName(f"test.{module}")):
        if not re.search(skip, test.id()):
            classes.setdefault(type(test), []).append(test)
    for tests in classes.values():
        child = os.fork()
        if child == 0:
            try:
                unittest.TestSuite(tests).run(Reporter())
            finally:
                os._exit(0)
        ended = os.pidfd_open(child)
        if not select.select([ended], [], [], CLASS_TIMEOUT_S)[0]:
            os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        os.close(ended)


def outcomes(options, module, backend):
    """Returns the last reported outcome of each test."""
    script = '"$0" "$@"; exec redis-server --protected-mode no --save ""'
    skip = f"{EXCLUDED}|{options.skip}" if options.skip else EXCLUDED
    target = {
        "kind": "exec",
        "nodes": 1,
        "command": ["sh", "-c", script, options.python, "{here}/cpython.py", "--in-node", "--skip", skip, module],
        "port": 6379,
        "ready": {"log": "Server initialized"},
        "client": {"redis": {"read": "GET {key}", "write": "SET {key} {value}"}},
    }
    scenario = {"target": target, "workload": {"kind": "register", "rate": 20}, "faults": "none"}
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "cpython.py").write_text(Path(__file__).read_text())
        Path(directory, "s.yaml").write_text(json.dumps(scenario))
        command = [options.duress, "run", f"{directory}/s.yaml", "--backend", backend, "--seed", "1", "--no-report"]
        command += ["--duration", "1s", "--set", "target.ready.within=10m"]
        run = subprocess.run([*command, "--runs-dir", directory], capture_output=True, text=True, check=False)
        if run.returncode:
            print(f"{module} on {backend} exited with {run.returncode}:\n{run.stdout}{run.stderr}", file=sys.stderr)
        log = Path(directory, "s/latest/nodes/n1/log")
        text = log.read_text(errors="replace") if log.exists() else ""
    return dict(re.findall(r"^RESULT (\S+) (.*)$", text, re.MULTILINE))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("modules", nargs="+", metavar="MODULE")
    parser.add_argument("--duress", default="duress", help="the binary to test")
    parser.add_argument("--python", default="/usr/bin/python3", help="the interpreter whose tests run")
    parser.add_argument("--skip", metavar="REGEX", help="tests to leave out, such as one that ends the simulation")
    parser.add_argument("--in-node", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.in_node:
        return run_in_node(options.modules[0], options.skip)
    status = 0
    for module in options.modules:
        passed = [test for test, outcome in outcomes(options, module, "local").items() if outcome == "ok"]
        if not passed:
            sys.exit(f"no test of {module} passes natively; does {options.python} have it?")
        simulated = outcomes(options, module, "sim")
        failed = [test for test in passed if simulated.get(test) != "ok"]
        for test in failed:
            print(f"{test}: {simulated.get(test, 'not reached')}")
        print(
            f"{module}: {len(passed) - len(failed)} of the {len(passed)} tests that pass natively also pass simulated"
        )
        status |= bool(failed)
    return status


if __name__ == "__main__":
    sys.exit(main())
