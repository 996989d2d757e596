"""Clocks, sleeps and timers, and loops that wait without blocking."""

import mmap

from support import *

CLOCKS = [0, 1, 2, 3, 4, 5, 6, 7, 11]
GETTIMEOFDAY, NANOSLEEP, TIME, CLOCK_GETTIME, CLOCK_NANOSLEEP = 96, 35, 201, 228, 230


def clocks():
    for clock in CLOCKS:
        before, direct = time.clock_gettime_ns(clock), longs(0, 0)
        C.syscall(CLOCK_GETTIME, clock, direct)
        yield clock, before <= direct[0] * 1000 * MS + direct[1] <= time.clock_gettime_ns(clock)
    yield time.clock_getres(time.CLOCK_MONOTONIC) <= 0.01, C.syscall(GETTIMEOFDAY, direct, None)
    yield abs(direct[0] - time.time()) < 60, abs(C.syscall(TIME, None) - time.time()) < 60


def errors():
    yield C.syscall(CLOCK_GETTIME, 0, None), C.syscall(CLOCK_GETTIME, 99, longs(0, 0))
    yield [C.syscall(NANOSLEEP, span, None) for span in (longs(0, 0), longs(-1, 0), longs(0, 10**9), BAD_POINTER)]
    yield C.syscall(CLOCK_NANOSLEEP, 99, 0, longs(0, 1), None), C.syscall(GETTIMEOFDAY, BAD_POINTER, None)


def sleeps():
    yield lasts(0.003, C.syscall, NANOSLEEP, longs(0, 3 * MS), None)
    for clock in time.CLOCK_REALTIME, time.CLOCK_MONOTONIC, time.CLOCK_BOOTTIME:
        deadline = time.clock_gettime_ns(clock) + 2 * MS
        result = C.syscall(CLOCK_NANOSLEEP, clock, 1, longs(*divmod(deadline, 1000 * MS)), None)
        yield result, time.clock_gettime_ns(clock) >= deadline, C.syscall(CLOCK_NANOSLEEP, clock, 1, longs(0, 1), None)


def interval_timer():
    block_signals(signal.SIGALRM)
    signal.setitimer(signal.ITIMER_REAL, 0.001, 0.001)
    yield [signal.sigtimedwait([signal.SIGALRM], 10) is not None for _ in range(3)]
    yield signal.setitimer(signal.ITIMER_REAL, 100)[1], reap(fork(lambda: 20 < signal.alarm(0) <= 30))
    yield 60 < signal.alarm(0) <= 100, signal.getitimer(signal.ITIMER_REAL)
    take_signal(signal.SIGALRM)


def posix_timer():
    block_signals(signal.SIGRTMIN)
    timer = longs(0)
    yield C.timer_create(time.CLOCK_MONOTONIC, struct.pack("qi52x", 0, signal.SIGRTMIN), timer)
    yield C.timer_settime(timer[0], 0, longs(0, MS, 0, MS), None), time.sleep(0.01)
    yield signal.sigwaitinfo([signal.SIGRTMIN]).si_code, C.timer_getoverrun(timer[0]) >= 8, C.timer_delete(timer[0])
    take_signal(signal.SIGRTMIN)


@once
def loop_on_a_clock():
    for clock in time.monotonic, time.time, time.process_time, time.thread_time, lambda: time.clock_gettime(6):
        end = clock() + 0.003
        while clock() < end:
            pass
        yield "ended"


@once
def loop_on_process_times():
    start = os.times()
    while sum(os.times()[:2]) == sum(start[:2]):
        pass
    yield "ended"


@once
@each("recv", "read", "poll", "epoll", "select", "yield", "waitpid")
def loop_until_another_process_acts(kind):
    (a, b), (r, w), shared = tcp_pair(), os.pipe2(os.O_NONBLOCK), mmap.mmap(-1, 1)
    epoll, child = watching(r), fork(lambda: (time.sleep(0.005), write(a), write(w), shared.write(b"x")))
    done = {
        "recv": lambda: attempt(b.recv, 1, MSG_DONTWAIT) != "EAGAIN",
        "read": lambda: read(r) != "EAGAIN",
        "poll": lambda: ready(b, IN) != "none",
        "epoll": lambda: epoll.poll(0),
        "select": lambda: select.select([r], [], [], 0)[0],
        "yield": lambda: os.sched_yield() or shared[0],
        "waitpid": lambda: os.waitid(os.P_PID, child, os.WEXITED | os.WNOHANG | os.WNOWAIT),
    }[kind]
    while not done():
        pass
    yield reap(child)


@once
def loop_until_another_thread_acts():
    flag = []
    threading.Timer(0.01, flag.append, [True]).start()
    while not flag:
        pass
    yield flag
