"""The checks of static.c, a static binary."""

from support import *


@once
@each(
    "registers",
    "load_before_call",
    "small_stack",
    "raw_clone",
    "vfork_and_spawn",
    "calls_in_vfork_child",
    "cancellation",
    "calls_in_handlers",
    "jump_from_handler",
    "alternate_stack",
    "signals_under_traffic",
    "condition_variable",
    "robust_mutex",
    "priority_inheritance",
    "main_thread_exits",
    "calibration",
    "repeated_calibration",
    "cycle_counter",
    "timed_computation",
    "spin",
    "bounded_spins",
    "busy_neighbour",
)
def program(name):
    r, w = os.pipe()
    child = fork(lambda: (os.dup2(w, 1), os.execv(os.environ["STATIC"], ["static", name])))
    os.close(w)
    yield from dict.fromkeys(read_all(r).decode().splitlines())
    yield reap(child)
