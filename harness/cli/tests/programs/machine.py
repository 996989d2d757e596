"""Checks timers and file metadata, with assertions that also hold on Linux itself, and prints values that differ
between any two real runs."""

import ctypes
import mmap
import os
import resource
import select
import signal
import struct
import time

libc = ctypes.CDLL(None, use_errno=True)
MS = 1_000_000


def longs(*values):
    return (ctypes.c_long * len(values))(*values)


def read(path):
    with open(path, "rb") as file:
        return file.read()


def clocks():
    end, reads = time.monotonic_ns() + MS, 0
    while time.monotonic_ns() < end:
        reads += 1
    before, direct = time.time_ns(), longs(0, 0)
    libc.syscall(228, time.CLOCK_REALTIME, direct)
    assert before <= direct[0] * 1000 * MS + direct[1] <= time.time_ns()
    assert libc.syscall(228, 0, None) == -1 and libc.syscall(228, 99, direct) == -1
    code = mmap.mmap(-1, 3, prot=mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
    code.write(b"\x0f\x31\xc3")
    rdtsc = ctypes.CFUNCTYPE(ctypes.c_uint)(ctypes.addressof(ctypes.c_char.from_buffer(code)))
    signal.signal(signal.SIGSEGV, lambda *_: None)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGSEGV])
    cycles = rdtsc()
    assert signal.SIGSEGV in signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGSEGV])
    signal.raise_signal(signal.SIGSEGV)
    signal.signal(signal.SIGSEGV, signal.SIG_DFL)
    return reads, cycles, time.process_time_ns(), os.times(), resource.getrusage(resource.RUSAGE_SELF)


def interval_timer():
    signal.signal(signal.SIGALRM, lambda *_: None)
    signal.setitimer(signal.ITIMER_REAL, 0.01, 0.01)
    left = longs(0, 0)
    assert libc.nanosleep(longs(60, 0), left) == -1 and 0 < left[0] <= 60
    signal.alarm(100)
    assert 0 < signal.alarm(0) <= 100 and signal.getitimer(signal.ITIMER_REAL) == (0, 0)
    return list(left)


def posix_timer():
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGRTMIN])
    timer = ctypes.c_void_p()
    assert libc.timer_create(time.CLOCK_MONOTONIC, struct.pack("qi52x", 0, signal.SIGRTMIN), ctypes.byref(timer)) == 0
    libc.timer_settime(timer, 0, longs(0, MS, 0, MS), None)
    time.sleep(0.01)
    assert signal.sigwaitinfo([signal.SIGRTMIN]).si_code == -2
    overruns = libc.timer_getoverrun(timer)
    assert overruns >= 8 and libc.timer_delete(timer) == 0
    return overruns


def timer_descriptor():
    original = libc.timerfd_create(time.CLOCK_REALTIME, 0)
    libc.timerfd_settime(original, 1, longs(0, MS, *divmod(time.time_ns() + MS, 1000 * MS)), None)
    timer = os.dup(original)
    os.close(original)
    time.sleep(0.01)
    counts = struct.unpack("qq", os.read(timer, 8) + os.read(timer, 8))
    assert counts[0] >= 9 and counts[1] >= 1
    poller = select.epoll()
    poller.register(timer, select.EPOLLIN)
    assert poller.poll(60)
    os.close(timer)
    assert not poller.poll(0.005)
    return counts


def files():
    os.mkdir("d")
    with open("d/f", "wb", buffering=0) as file:
        created = os.stat("d/f")
        assert abs(created.st_mtime - time.time()) < 60
        time.sleep(0.02)
        file.write(b"x")
        written = os.fstat(file.fileno())
    assert written.st_mtime_ns > created.st_mtime_ns and os.path.samestat(created, written)
    os.utime("d/f", (5, 7))
    os.rename("d/f", "d/g")
    assert os.stat("d/g").st_mtime == 7 and os.stat("d").st_mtime_ns >= written.st_mtime_ns
    # The listing takes several calls, between which entries disappear.
    for number in range(200):
        os.link("d/g", f"d/{number:0200}")
    for entry in os.scandir("d"):
        os.unlink(entry)
    os.rmdir("d")
    pipe = os.pipe()[0]
    assert os.readlink(f"/proc/self/fd/{pipe}") == f"pipe:[{os.fstat(pipe).st_ino}]"
    return written, os.fstat(pipe), os.stat(__file__).st_mtime_ns, os.statvfs("/usr")


def randomness():
    libc.getauxval.restype = ctypes.c_void_p
    at_random = ctypes.string_at(libc.getauxval(25), 16)
    device = os.dup(os.open("/dev/urandom", os.O_RDONLY))
    return os.urandom(8), os.read(device, 8), at_random, read("/proc/sys/kernel/random/uuid")


def system():
    names = ["uptime", "stat", "meminfo", "loadavg", "self/stat", "self/statm", "self/status", "self/maps", "self/mountinfo"]
    names += ["1/stat", "self/fdinfo/1", "self/io", "self/limits", "self/smaps_rollup", "net/dev", "vmstat"]
    return os.cpu_count(), os.sched_getaffinity(0), libc.sched_getcpu(), [read(f"/proc/{name}") for name in names]


for check in clocks, interval_timer, posix_timer, timer_descriptor, files, randomness, system:
    print(f"{check.__name__}:", check())
