//! The interface between the supervisor and the code that simulates system calls.

use crate::context::calls;
use crate::{Access, Call, Context, Errno, Nanos, Outcome, Pause, Pid, Rule, Tid};

/// A simulated part of the kernel. All traced threads are stopped while a method runs.
#[expect(unused_variables, reason = "the default methods name their parameters")]
pub trait Subsystem {
    /// The address of this subsystem in [`control::call`](crate::control::call).
    fn name(&self) -> &'static str;

    /// The system calls that this subsystem handles or knows to be harmless.
    fn rules(&self) -> Vec<Rule> {
        Vec::new()
    }

    /// Runs once, before the first process starts.
    fn start(&mut self, cx: &mut Context) {}

    /// Reports the calls on stored files that the kernel has handled itself. Linux has finished them, and no other
    /// method has run since the first.
    fn accessed(&mut self, cx: &mut Context, accesses: &[Access]) {}

    /// The kernel has delivered messages directly, which the network must [report](duress_kernel::Kernel::report_delivery).
    /// The moment depends on where calls run, unless deliveries are
    /// [inspected](duress_kernel::Messages::inspects_deliveries).
    fn delivered(&mut self, cx: &mut Context) {}

    /// Precedes each call that reaches the subsystems. Linux has finished the previous one.
    fn before_call(&mut self, cx: &mut Context, call: &Call) {}

    /// Handles a call that the kernel has passed on. Subsystems are asked in order, and before the supervisor's own
    /// handlers.
    ///
    /// # Errors
    /// The error with which the call fails.
    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        Ok(Outcome::Next)
    }

    /// Precedes the dispatch of every call, after [`Context::report_calls`]. Returns whether the subsystem wants the result,
    /// which then costs a stop.
    fn watches(&mut self, cx: &Context, call: &Call) -> bool {
        false
    }

    /// A [watched](Self::watches) call has returned this value, or a negated error number.
    fn returned(&mut self, cx: &Context, call: &Call, result: i64) {}

    /// A signal interrupts a call that this subsystem has just parked.
    fn interrupted(&mut self, cx: &mut Context, call: &Call) {}

    /// Answers a control call from thread `tid` of the first process; see [`control::serve`](crate::control::serve).
    ///
    /// # Errors
    /// If the request is malformed.
    fn control(&mut self, cx: &mut Context, tid: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        Err(Errno(libc::ENOSYS))
    }

    /// A process has loaded a program and is about to run its first instruction. The stack pointer is at `argc`.
    fn exec(&mut self, cx: &mut Context, pid: Pid) {}

    /// A process has created another, which has not run yet.
    fn fork(&mut self, cx: &mut Context, parent: Pid, child: Pid) {}

    /// A process has created a thread, which has not run yet.
    fn thread_created(&mut self, cx: &mut Context, pid: Pid) {}

    /// A process has exited with a `wait` status, and its descriptors are closed.
    fn exit(&mut self, cx: &mut Context, pid: Pid, status: i32) {}

    /// A thread may have hit a breakpoint, which is a general protection fault. Returns whether the instruction must run
    /// again. The stop is then hidden from the simulation and from the other subsystems.
    fn breakpoint(&mut self, cx: &mut Context, tid: Tid) -> bool {
        false
    }

    /// A thread is at a breakpoint of [`Context::set_trap_breakpoint`]. Returns whether its turn ends there, for which the
    /// subsystem must have removed the breakpoint.
    fn trapped(&mut self, cx: &mut Context, tid: Tid) -> bool {
        false
    }

    /// A thread is at a breakpoint of [`Context::set_preemption_point`]. Returns the time for which it is held there.
    fn preempts(&mut self, cx: &mut Context, tid: Tid) -> Option<Nanos> {
        None
    }

    /// A thread is about to execute an instruction, after [`Context::set_observed`] or [`Context::set_stepping`]. It may
    /// not complete it.
    fn executes(&mut self, cx: &mut Context, tid: Tid) {}

    /// A thread has stopped at a signal, which it receives next.
    fn signal(&mut self, cx: &mut Context, tid: Tid, signal: i32) {}

    /// Lets a debugger inspect the programs, after [`Context::report_pauses`].
    fn pause(&mut self, cx: &mut Context, pause: Pause) {}

    /// An instruction raised a general protection fault, as a trapped `rdtsc` does. `code` starts with the instruction.
    /// Returns `None` unless the subsystem has emulated it.
    fn emulate(&mut self, cx: &mut Context, tid: Tid, code: &[u8]) -> Option<Emulated> {
        None
    }

    /// The next instant at which [`settle`](Self::settle) has work to do. Virtual time never jumps past it.
    fn next_deadline(&self) -> Option<Nanos> {
        None
    }

    /// Fires due timers and catches up with the programs. Runs at the subsystems' deadlines, within 100 µs of a call
    /// that may have changed a socket or a foreign file, and about every thousand stops.
    fn settle(&mut self, cx: &mut Context) {}

    /// The simulation is over. The remaining processes are killed afterwards.
    fn finish(&mut self, cx: &mut Context) {}
}

/// The kind of an [emulated](Subsystem::emulate) instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emulated {
    /// It has read a clock, which is a stop of the simulation.
    ClockRead,
    /// The simulation does not see it, because it traps on only some machines.
    Hidden,
}

/// The supervisor's own handlers, which follow all other subsystems.
pub(crate) struct Builtin;

impl Subsystem for Builtin {
    fn name(&self) -> &'static str {
        "supervisor"
    }

    fn rules(&self) -> Vec<Rule> {
        calls::rules()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        calls::handle(cx, call)
    }
}
