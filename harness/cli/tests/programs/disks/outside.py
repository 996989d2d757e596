"""Writes to its data directory, and uses files in another directory in the ways that their names say."""

import contextlib
import itertools
import mmap
import os
import sys
import time

journal = os.open("journal", os.O_WRONLY | os.O_CREAT)
os.chdir(sys.argv[1])
for name in "keys", "run":
    os.makedirs(name, exist_ok=True)
# The power loss may have left the last key empty.
latest_key = sorted(key.path for key in os.scandir("keys") if key.stat().st_size)[-1:]
for name in ["appended", "replaced", "reopened", "lock", "run/lock", *latest_key]:
    with contextlib.suppress(FileNotFoundError):
        os.read(os.open(name, os.O_RDONLY), 9)


def create(name, flags=os.O_TRUNC):
    return os.open(name, os.O_RDWR | os.O_CREAT | flags)


os.write(create("lock"), b"written at start-up")
appended, log, scratch = create("appended", os.O_APPEND), create("log", os.O_APPEND), create("scratch")
mapped = create("mapped", os.O_APPEND)
memory = mmap.mmap(mapped, os.write(mapped, b"x"))
if not os.path.exists("reopened"):
    # No call creates a file under this name.
    os.close(create("original"))
    os.link("original", "reopened")
print("started", flush=True)
for number in itertools.count(1000):
    if number in (1000, 1008):
        with contextlib.suppress(FileNotFoundError):
            os.remove("run/lock")
        os.write(create("run/lock"), b"written by each of two servers")
    new, key, reopened = create("new"), create(f"keys/{number}"), os.open("reopened", os.O_WRONLY)
    for file in journal, appended, log, scratch, mapped, new, key, reopened:
        os.write(file, b"x" * (number - 999))
    os.pread(scratch, 1, 0)
    os.close(new)
    os.close(key)
    os.close(reopened)
    os.rename("new", "replaced")
    time.sleep(0.1)
