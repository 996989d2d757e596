"""Futexes, threads, child processes and System V semaphores."""

import mmap

from support import *

FUTEX, WAIT, WAKE, REQUEUE, CMP_REQUEUE, WAKE_OP, WAIT_BITSET, WAKE_BITSET = 202, 0, 1, 3, 4, 5, 9, 10
PRIVATE, REALTIME = 128, 256


def _futex(word, operation, value, timeout=None, other=None, third=0):
    return C.syscall(FUTEX, word, operation, value, timeout, other, third)


def _word(pages):
    return (ctypes.c_int * 1).from_buffer(pages)


def futex_errors():
    word = ints(1, 0)
    yield _futex(word, WAIT, 0), _futex(word, WAKE, 1), _futex(word, 99, 0), _futex(BAD_POINTER, WAIT | PRIVATE, 0)
    yield _futex(ctypes.addressof(word) + 1, WAKE, 1), _futex(word, WAIT, 1, longs(0, -1))
    yield _futex(word, WAIT, 1, BAD_POINTER), _futex(word, WAIT_BITSET, 1), _futex(word, WAKE_BITSET, 1)
    yield _futex(word, CMP_REQUEUE, 1, 1, ints(0), 2), _futex(word, WAIT, 1, longs(0, 0))


def futex_timeouts():
    word = ints(0)
    yield lasts(0.002, _futex, word, WAIT | PRIVATE, 0, longs(0, 2 * MS))
    for clock, flag in (time.CLOCK_MONOTONIC, 0), (time.CLOCK_REALTIME, REALTIME):
        deadline = time.clock_gettime_ns(clock) + 2 * MS
        result = _futex(word, WAIT_BITSET | flag, 0, longs(*divmod(deadline, 1000 * MS)), None, -1)
        yield result, time.clock_gettime_ns(clock) >= deadline, _futex(word, WAKE, 1)


def futex_wakes_in_order():
    word = ints(0)
    waiters = [Background(_futex, word, WAIT | PRIVATE, 0) for _ in range(4)]
    for count in 1, 2, 99:
        yield _futex(word, WAKE | PRIVATE, count), [waiter.state() for waiter in waiters]


def futex_bitsets():
    word = ints(0)
    waiters = [Background(_futex, word, WAIT_BITSET, 0, None, None, bits) for bits in (1, 2, 6)]
    for bits in 8, 2, -1:
        yield _futex(word, WAKE_BITSET, 9, None, None, bits), [waiter.state() for waiter in waiters]


def futex_requeue():
    for operation in REQUEUE, CMP_REQUEUE:
        first, second = ints(0), ints(0)
        waiters = [Background(_futex, first, WAIT, 0) for _ in range(4)]
        yield _futex(first, operation, 1, 2, second), _futex(second, WAKE, 9), _futex(first, WAKE, 9)
        yield [waiter.result() for waiter in waiters]


def futex_wake_op():
    first, second = ints(0), ints(0)
    waiters = [Background(_futex, word, WAIT, 0) for word in (first, second)]
    add_five_and_compare_with_zero = 1 << 28 | 5 << 12
    yield _futex(first, WAKE_OP, 1, 1, second, add_five_and_compare_with_zero), second[0]
    yield [waiter.result() for waiter in waiters]


def futex_between_processes():
    for flags in mmap.MAP_SHARED, mmap.MAP_PRIVATE:
        word = _word(mmap.mmap(-1, 4096, flags))
        child = fork(lambda: _futex(word, WAIT, 0))
        settle(child)
        yield _futex(word, WAKE | PRIVATE, 1), _futex(word, WAKE, 1), flags == mmap.MAP_SHARED and reap(child)
    yield kill(child)


def futex_in_a_file_mapped_twice():
    file = create(data=bytes(8192))
    whole, tail = mmap.mmap(file, 8192), mmap.mmap(file, 4096, offset=4096)
    waiter = Background(_futex, _word(tail), WAIT, 0)
    yield _futex(_word(whole), WAKE, 1), _futex(_word(memoryview(whole)[4096:]), WAKE, 1), waiter.result()


def killed_waiter_takes_no_wake():
    word = _word(mmap.mmap(-1, 4096))
    child = fork(_futex, word, WAIT, 0)
    settle(child)
    yield kill(child), _futex(word, WAKE, 1)


def identities():
    r, w = os.pipe()
    thread, child = Background(read, r), fork(lambda: os.getpid() == threading.get_native_id() != os.getppid())
    yield threading.get_native_id() == os.getpid(), Background(os.getpid).result() == os.getpid(), reap(child)
    yield set(os.listdir("/proc/self/task")) >= {str(os.getpid()), str(thread.native_id)}, write(w)


def fork_copies_one_thread():
    r, w = os.pipe()
    reader = Background(read, r)
    yield reap(fork(lambda: len(os.listdir("/proc/self/task")))), reap(Background(fork, lambda: 3).result())
    yield write(w), reader.result()


def exit_and_exec_end_all_threads():
    for end in lambda: os._exit(4), lambda: os.execv("/bin/sh", ["sh", "-c", "exit 5"]):
        r, w = os.pipe()
        child = fork(lambda: (Background(read, r), Background(end), signal.pause()))
        yield reap(child), write(w), read(r)


def waiting_for_children():
    r, w = os.pipe()
    child = fork(lambda: len(read(r)))
    yield os.waitpid(child, os.WNOHANG), os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG)
    yield blocks(lambda: os.waitid(os.P_PID, child, os.WEXITED | os.WNOWAIT).si_status, lambda: write(w))
    yield os.kill(child, 0), os.wait() == (child, 8 << 8), attempt(os.wait), attempt(os.kill, child, 0)


def stop_and_continue():
    r, w = os.pipe()
    child = fork(lambda: len(read(r)))
    settle(child)
    yield os.kill(child, signal.SIGSTOP), os.waitpid(child, os.WUNTRACED)[1], write(w), settle(child), ready(r)
    yield os.kill(child, signal.SIGCONT), reap(child)
    child = fork(signal.pause)
    yield os.kill(child, signal.SIGSTOP), os.waitpid(child, os.WUNTRACED)[1]
    yield os.kill(child, signal.SIGCONT), os.waitpid(child, os.WCONTINUED)[1], kill(child)


def process_groups():
    children = [fork(signal.pause) for _ in range(2)]
    for child in children:
        os.setpgid(child, children[0])
    yield os.killpg(children[0], signal.SIGTERM), list(map(reap, children))
    yield reap(fork(lambda: os.setsid() or os.getsid(0) == os.getpid()))


def priority():
    before = os.nice(0)
    yield os.nice(1) == min(before + 1, 19), os.sched_yield()


def semaphores():
    semaphore = C.semget(0, 1, 0o600)

    def add(amount, timeout=None):
        return C.semtimedop(semaphore, struct.pack("Hhh", 0, amount, 0), 1, timeout)

    yield blocks(lambda: add(-1), lambda: add(1)), lasts(0.001, add, -1, longs(0, 10 * MS))
    yield blocks(lambda: add(-1), lambda: C.semctl(semaphore, 0, 0))


def ipc_status_has_times():
    def ages(*words):
        return [status[word] and -2 < time.time() - status[word] < 60 for word in words]

    semaphore, segment, queue = C.semget(0, 1, 0o600), C.shmget(0, 4096, 0o600), C.msgget(0, 0o600)
    status, remove, stat = longs(*[0] * 16), 0, 2
    yield C.semctl(semaphore, 0, stat, status), ages(6, 8), C.semctl(semaphore, 0, remove)
    yield C.shmctl(segment, stat, status), status[6], ages(7, 8, 9), C.shmctl(segment, remove, None)
    yield C.msgctl(queue, stat, status), ages(6, 7, 8), C.msgctl(queue, remove, None)
