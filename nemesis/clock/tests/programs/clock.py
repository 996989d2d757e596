# Answers each line with the wall clock and the monotonic clock, in nanoseconds. If the line holds a
# number, two timed waits of that many milliseconds come first.
import sys, threading, time
for line in sys.stdin:
    if line.strip():
        time.sleep(int(line) / 1000)
        threading.Event().wait(int(line) / 1000)
    print(time.time_ns(), time.monotonic_ns(), flush=True)
