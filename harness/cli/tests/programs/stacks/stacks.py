"""Threads print their own stacks as a report would, and then block on the same line."""

import os
import sys
import threading
from collections.abc import Iterator
from types import FrameType

lock = threading.Lock()
lock.acquire()


def announce() -> "threading.Lock":
    frames = []
    frame: FrameType | None = sys._getframe(1)
    while frame and frame.f_code.co_filename == __file__:
        frames.append(f"{frame.f_code.co_qualname} at {os.path.basename(__file__)}:{frame.f_lineno}")
        frame = frame.f_back
    os.write(1, f"expected in {', called by '.join(frames)}\n".encode())
    return lock


class Büro:
    def wait(self, depth: int) -> None:
        for _ in range(3):
            if depth > 0:
                self.wait(
                    depth - 1,
                )
        announce().acquire()


def 数える() -> Iterator[bool]:
    yield announce().acquire()


def through_the_interpreter() -> None:
    # `sorted` is written in C.
    sorted([1], key=lambda _: next(数える()))


threading.Thread(target=Büro().wait, args=[2]).start()
threading.Thread(target=through_the_interpreter).start()
announce().acquire()
