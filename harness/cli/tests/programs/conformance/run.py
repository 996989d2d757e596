"""Runs checks and prints one line for each. Usage: run.py [FAMILY | FAMILY.CHECK]...

A check is a public generator function of a family. Its line has each yielded value after the number of the source line.
"""

import gc
import mmap
import os
import pipes
import signal
import sys
import threading

import descriptors
import epoll
import events
import files
import interfaces
import ipv6
import polling
import shortcuts
import signals
import static
import tcp
import threads
import timing
import udp
import unix
from support import error_name

FAMILIES = [descriptors, pipes, unix, events, epoll, polling, tcp, udp, interfaces, ipv6]
FAMILIES += [threads, signals, timing, static, files, shortcuts]
# The simulator handles a call differently once it has seen it at the same address.
ROUNDS = 3
TIMEOUT_S = 20


def checks():
    for family in FAMILIES:
        for name, check in vars(family).items():
            if getattr(check, "__module__", None) == family.__name__ and not name.startswith("_"):
                for label, arguments in getattr(check, "cases", {"": ()}).items():
                    yield f"{family.__name__}.{name}{label}", check, arguments


def run_rounds(name, check, arguments, output):
    """Writes each value at once, so that it survives a crash or a timeout."""
    for number in range(getattr(check, "rounds", ROUNDS)):
        os.mkdir(f"{name}.{number}")
        os.chdir(f"{name}.{number}")
        signal.alarm(TIMEOUT_S)
        output.write(b"\n")
        values = check(*arguments)
        try:
            for value in values:
                output.write(f"{values.gi_frame.f_lineno}: {value!r} | ".encode())
        except Exception as error:  # noqa: BLE001
            line = (error.__traceback__.tb_next or error.__traceback__).tb_lineno
            output.write(f"{line}: FAILED with {error_name(error)} | ".encode())
            return
        for thread in threading.enumerate()[1:]:
            thread.join()
        gc.collect()
        os.closerange(3, 1 << 16)
        signal.pthread_sigmask(signal.SIG_SETMASK, [])
        os.chdir("..")


def run(name, check, arguments):
    output = mmap.mmap(-1, 1 << 16)
    child = os.fork()
    if child == 0:
        try:
            run_rounds(name, check, arguments, output)
            os._exit(0)
        finally:
            os._exit(1)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    rounds = [line.removesuffix(" | ") for line in output[: output.find(b"\0")].decode().split("\n")[1:]]
    text = rounds[0] if len(set(rounds)) == 1 else " | NEXT ROUND | ".join(rounds)
    return text + (f" | FAILED with status {status}" if status else "")


def main():
    gc.disable()
    gc.freeze()
    for wanted in sys.argv[1:] or [family.__name__ for family in FAMILIES]:
        selected = [check for check in checks() if f"{check[0]}.".startswith(f"{wanted}.")]
        if not selected:
            sys.exit(f"no family or check is named {wanted}")
        for name, check, arguments in selected:
            os.write(1, f"check {name} {run(name, check, arguments)}\n".encode())
    print("all checks ran")


main()
