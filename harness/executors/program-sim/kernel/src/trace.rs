//! The start and the end of calls: the virtual time that they take, the hash that identifies a run, and the limits on
//! programs that never wait.

use core::sync::atomic::{AtomicU64, Ordering};

use crate::Maybe::{Just, Nothing};
use crate::abi::{self, EAGAIN};
use crate::event::mix;
use crate::shared::shared;
use crate::{Call, Kernel, Nanos, State, ThreadId};

/// The virtual time that a stop takes. Computation between stops takes none.
pub const STOP_COST: Nanos = 1_000;
/// The number of stops per virtual second above which they count towards [`Trace::excess`].
pub const SUSTAINABLE_RATE: u64 = 200_000;
const STOP_INTERVAL: Nanos = abi::SECOND / SUSTAINABLE_RATE;
/// After this many calls without any effect, each further call takes a step longer, up to the maximum.
const FREE_POLLS: u64 = 1_000;
const POLL_BACKOFF_STEP: Nanos = 1_000;
const MAX_POLL_BACKOFF: Nanos = 1_000_000;

/// A thread's further writes to a log are ordinary calls until it blocks, so that a loop of them passes time.
const MAX_FREE_WRITES: u32 = 256;
/// The kind of a stop in a spin loop. It lies below those of all signals.
const SPIN: i64 = -100;
/// The kind of a stop at which a thread is preempted.
const PREEMPTION: i64 = -101;

/// The number under which the emulation of `rdtsc` counts as a call.
pub const CLOCK_TRAP: i64 = -1;

/// The reason why a thread stopped running its own code.
#[derive(Clone, Copy, Debug)]
pub enum Cause {
    /// The system call with this number, or [`CLOCK_TRAP`].
    Call(i64),
    /// The delivery of this signal.
    Signal(i32),
    /// A loop that waits for another thread without any call.
    Spin,
    /// A fault that takes the CPU away at an instruction.
    Preemption,
}

shared! {
    /// The summary of all stops so far.
    pub struct Trace {
        /// A hash of every stop's thread, time, cause and simulated result. It has no addresses, which depend on the host.
        pub hash: u64,
        /// The number of stops. The supervisor also reads it while a thread runs.
        pub stops: AtomicU64,
        /// The number of those that were calls in the shim.
        pub shim_calls: u64,
        /// The largest number of stops by which the programs have exceeded the [`SUSTAINABLE_RATE`]. Idle time saves none.
        pub excess: u64,
        /// The instant at which the sustainable rate will have caught up with the stops so far.
        repaid_at: Nanos,
    }
}

impl Trace {
    /// The number of stops.
    pub fn stops(&self) -> u64 {
        self.stops.load(Ordering::Relaxed)
    }

    /// Only the holder of the turn writes, so the addition needs no lock.
    fn add_stop(&mut self) {
        self.stops.store(self.stops() + 1, Ordering::Relaxed);
    }

    fn count(&mut self, now: Nanos) {
        self.add_stop();
        self.repaid_at = self.repaid_at.max(now).saturating_add(STOP_INTERVAL);
        self.excess = self.excess.max((self.repaid_at - now) / STOP_INTERVAL);
    }
}

fn reads_clock(number: i64) -> bool {
    matches!(number, CLOCK_TRAP | abi::CLOCK_GETTIME | abi::GETTIMEOFDAY | abi::TIME | abi::TIMES | abi::GETRUSAGE)
}

/// Whether a call that does not block changes nothing that matters.
fn is_query(number: i64) -> bool {
    let is_epoll = matches!(number, abi::EPOLL_WAIT | abi::EPOLL_PWAIT | abi::EPOLL_PWAIT2);
    let is_poll = matches!(number, abi::POLL | abi::PPOLL | abi::SELECT | abi::PSELECT6);
    let is_status = matches!(number, abi::GETSOCKOPT | abi::IOCTL | abi::FCNTL | abi::WAIT4 | abi::WAITID);
    reads_clock(number) || is_epoll || is_poll || is_status || matches!(number, abi::FUTEX | abi::IO_GETEVENTS)
}

/// Whether a call has no effect if it fails with `EAGAIN`.
fn is_transfer(number: i64) -> bool {
    let receives = matches!(number, abi::READ | abi::READV | abi::RECVFROM | abi::RECVMSG | abi::RECVMMSG);
    receives || matches!(number, abi::WRITE | abi::WRITEV | abi::SENDTO | abi::SENDMSG | abi::ACCEPT | abi::ACCEPT4)
}

impl Kernel {
    /// Counts a stop of the thread that has the turn, with the stack pointer `sp`. A thread in a busy
    /// wait loses its turn, because it would otherwise take a million stops per virtual second.
    pub fn record_stop(&mut self, id: ThreadId, cause: Cause, sp: u64) {
        let cost = STOP_COST + self.collect_reads(id);
        self.now = self.now.saturating_add(cost);
        self.trace.count(self.now);
        let (code, number) = match cause {
            Cause::Call(number) => (number, Some(number)),
            Cause::Signal(signal) => (CLOCK_TRAP - i64::from(signal), None),
            Cause::Spin => (SPIN, None),
            Cause::Preemption => (PREEMPTION, None),
        };
        self.threads[id].events.add(code);
        self.count_stop(id);
        let thread = &mut self.threads[id];
        thread.cpu_time += cost;
        self.trace.hash = mix(self.trace.hash, [self.now, thread.tid as u64, code as u64]);
        let Some(number) = number else { return };
        thread.polls = if is_query(number) || is_transfer(number) { thread.polls + 1 } else { 0 };
        // A busy wait reads the counter in a few places. Computation that times itself keeps reaching others.
        if number == CLOCK_TRAP && !thread.counter_stacks.contains(&sp) {
            thread.counter_stacks.copy_within(1.., 0);
            (thread.counter_stacks[7], thread.polls) = (sp, 0);
        }
        let excess = thread.polls.saturating_sub(FREE_POLLS);
        let backoff = (excess * POLL_BACKOFF_STEP).min(MAX_POLL_BACKOFF);
        let delay = backoff + self.calibration_delay(id, reads_clock(number).then_some(sp));
        if delay > 0 {
            self.set_state(id, State::Held(Just(self.now + delay)));
        }
        self.hold_if_due(id);
    }

    /// Counts the stop of a [free](Call::is_free) call. Only the readings of clocks before it take time.
    fn record_free_stop(&mut self, id: ThreadId) {
        let cost = self.collect_reads(id);
        self.now = self.now.saturating_add(cost);
        self.trace.add_stop();
        let thread = &mut self.threads[id];
        thread.cpu_time += cost;
        thread.free_writes += 1;
    }

    /// Records the call at which a thread has stopped.
    pub fn begin_call(&mut self, id: ThreadId, number: i64, args: [u64; 6], sp: u64) {
        let thread = &self.threads[id];
        let is_free = matches!(number, abi::WRITE | abi::WRITEV)
            && thread.free_writes < MAX_FREE_WRITES
            && self.is_log(thread.process, args[0] as i32);
        if is_free {
            self.record_free_stop(id);
        } else {
            self.record_stop(id, Cause::Call(number), sp);
        }
        let tid = self.threads[id].tid;
        let process = self.process_of(id);
        let started = self.now;
        let pid = process.pid;
        let host = process.host;
        let site = process.site(sp);
        let call =
            Call { thread: id, tid, pid, host, number, args, site, is_free, started, woken: Nothing, progress: 0 };
        self.threads[id].call = Just(call);
    }

    /// Ends a thread's call with a simulated result.
    pub fn complete_call(&mut self, id: ThreadId, result: i64) {
        let thread = &mut self.threads[id];
        let polls = thread.polls;
        let number = thread.call.get().map(|call| call.number);
        // An unrelated file in a directory counts only if the program then acts differently.
        let hashed = if number == Some(abi::GETDENTS64) { result.min(1) } else { result };
        self.trace.hash = mix(self.trace.hash, [self.now, thread.tid as u64, hashed as u64]);
        self.finish_call(id);
        let thread = &mut self.threads[id];
        thread.result = result;
        if result == -i64::from(EAGAIN.0) {
            thread.polls = polls;
        } else if number == Some(abi::FUTEX) && result > 0 {
            thread.polls = 0;
        }
    }

    /// Ends a thread's call, whose result comes from Linux.
    pub fn finish_call(&mut self, id: ThreadId) {
        let thread = &mut self.threads[id];
        if thread.call.take().is_some_and(|call| is_transfer(call.number) && !call.is_free) {
            thread.polls = 0;
        }
        (thread.wall_deadline, thread.executed) = (Nothing, Nothing);
        let pinned = thread.pinned.take();
        self.clear_watches(id);
        if let Some(file) = pinned {
            self.release(file);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sustained_rate_is_an_excess() {
        let first_excess = |time_of: fn(u64) -> Nanos| {
            let mut trace = Trace { hash: 0, stops: 0.into(), shim_calls: 0, excess: 0, repaid_at: 0 };
            (0..10_000).find(|stop| {
                trace.count(time_of(*stop));
                trace.excess > 100
            })
        };
        assert_eq!(first_excess(|stop| stop * STOP_INTERVAL), None);
        assert_eq!(first_excess(|stop| stop / 100 * 100 * STOP_INTERVAL), None, "bursts");
        assert_eq!(first_excess(|stop| stop * STOP_INTERVAL / 2), Some(200));
        assert_eq!(first_excess(|stop| stop.min(1) << 40), Some(101), "idle time saves no stops");
    }
}
