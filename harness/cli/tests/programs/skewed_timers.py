"""Prints when each of several timerfds first expires, in true seconds since the start, and the number of its expirations."""

import ctypes
import os
import select
import time

C = ctypes.CDLL(None)
ABSOLUTE = 1


def timer(clock, flags, seconds, interval=0):
    fd, start = C.timerfd_create(clock, 0), time.clock_gettime_ns(clock) if flags == ABSOLUTE else 0
    setting = (ctypes.c_long * 4)(interval, 0, *divmod(start + seconds * 10**9, 10**9))
    assert C.timerfd_settime(fd, flags, setting, None) == 0
    return fd


began = time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
names = {
    timer(time.CLOCK_REALTIME, ABSOLUTE, 60): "wall",
    timer(time.CLOCK_REALTIME, ABSOLUTE, 60, interval=100): "periodic",
    timer(time.CLOCK_REALTIME, 0, 2): "relative",
    timer(time.CLOCK_MONOTONIC, ABSOLUTE, 7, interval=100): "monotonic",
}
while names:
    for fd in select.select(list(names), [], [])[0]:
        elapsed = time.clock_gettime(time.CLOCK_MONOTONIC_RAW) - began
        print(f"timer {names.pop(fd)} at {elapsed:.0f} s, count {os.eventfd_read(fd)}", flush=True)
