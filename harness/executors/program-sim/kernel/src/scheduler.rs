//! The run queue and the deadlines. Exactly one thread runs at any moment, and the seed picks the next. When all threads
//! wait, time jumps to the next deadline. Each decision is a function of the [event](crate::event) at which it is taken.

use core::sync::atomic::AtomicU32;

use crate::Maybe::{Just, Nothing};
use crate::event::Decision;
use crate::shared::shared;
use crate::{Call, Kernel, Nanos, State, ThreadId, Wait, Wake};

/// Threads that become runnable within this time of each other run in random order. No thread starves, since its rank
/// is the time at which it was queued plus a jitter below this bound.
const MAX_JITTER: Nanos = 50_000;
/// A demoted thread ranks behind those that become runnable within this time after it.
const DEMOTION: Nanos = 1_000_000;
/// A thread loses its turn at one in this many stops.
const MEAN_TURN: u64 = 32;
/// The largest number of stops in one turn. One turn in 3,000 reaches it.
const MAX_TURN: u64 = 256;
/// Later deadlines, about 146 years away, are a program's way to wait forever.
const FOREVER: Nanos = 1 << 62;
/// The interval at which the supervisor catches up with the programs while threads are runnable.
const SETTLE_INTERVAL: Nanos = 100_000;
/// The number of stops after which the supervisor gets a turn even without work, so that it can check its limits.
const MAX_UNSUPERVISED_STOPS: u64 = 1_024;

shared! {
    pub(crate) struct Scheduler {
        /// The thread that has the turn.
        current: Option<ThreadId>,
        /// The number of stops that remain in its turn.
        remaining: u64,
        /// The last instant at which the supervisor had no unnoticed work.
        settled_at: Nanos,
        /// Whether a call may have made work for the supervisor since then.
        is_unsettled: bool,
        /// Whether that work must be done before any thread continues.
        is_urgent: bool,
        unsupervised_stops: u64,
    }
}

/// The next step of a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// This thread has the turn.
    Thread(ThreadId),
    /// The supervisor must fire due timers and catch up with the programs, starting with [`Kernel::begin_settling`].
    Settle,
    /// The supervisor must [report](Kernel::report_delivery) the latest deliveries. This step does not change the run.
    Report,
    /// All threads wait without a timeout.
    Deadlock,
}

fn deadline(state: &State) -> Option<Nanos> {
    match state {
        State::Parked(Wait { deadline, .. }) | State::Held(deadline) => deadline.get().filter(|&at| at < FOREVER),
        _ => None,
    }
}

impl Kernel {
    /// Moves a thread between the queues. A thread that stops waiting leaves its futex and its watches.
    pub fn set_state(&mut self, id: ThreadId, state: State) {
        let old = core::mem::replace(&mut self.threads[id].state, state);
        match old {
            State::Ready(rank) => self.ready.remove(rank, id),
            _ => deadline(&old).into_iter().for_each(|at| self.deadlines.remove(at, id)),
        }
        match state {
            State::Ready(rank) => self.ready.insert(rank, id),
            _ => deadline(&state).into_iter().for_each(|at| self.deadlines.insert(at, id)),
        }
        if !matches!(state, State::Parked(_)) {
            self.leave_futex(id);
            self.clear_watches(id);
        }
        if !matches!(state, State::Running) {
            self.scheduler.current.take_if(|current| *current == id);
        }
    }

    /// Whether a thread has the turn.
    pub fn has_turn(&self, id: ThreadId) -> bool {
        self.scheduler.current == Some(id)
    }

    /// Puts a thread in the run queue.
    pub fn enqueue(&mut self, id: ThreadId) {
        let demotion = if self.now < self.threads[id].demoted_until { DEMOTION } else { 0 };
        let rank = self.now + demotion + self.decide(id, Decision::Rank) % MAX_JITTER;
        self.set_state(id, State::Ready(rank));
    }

    /// Blocks a thread in its call.
    pub fn park(&mut self, call: &Call, wait: Wait) {
        let thread = &mut self.threads[call.thread];
        (thread.call, thread.yields, thread.polls) = (Just(Call { progress: wait.progress, ..*call }), 0, 0);
        (thread.has_spun, thread.free_writes) = (false, 0);
        self.set_state(call.thread, State::Parked(wait));
    }

    /// Ends the wait of a thread, if it is parked.
    pub fn unpark(&mut self, id: ThreadId, reason: Wake) {
        let thread = &mut self.threads[id];
        if let (State::Parked(_), Just(call)) = (thread.state, &mut thread.call) {
            call.woken = Just(reason);
            self.enqueue(id);
        }
    }

    /// Queues a thread, if it is held. It is held again if its process is still stopped when its turn comes.
    pub fn release_thread(&mut self, id: ThreadId) {
        if let State::Held(_) = self.threads[id].state {
            self.enqueue(id);
        }
    }

    /// Ends the turn of a thread at whose call a stall or a trap is due.
    pub(crate) fn hold_if_due(&mut self, id: ThreadId) {
        let thread = &mut self.threads[id];
        let left = &mut self.processes[thread.process].calls_until_stall;
        let stalls = *left == 1;
        *left = left.saturating_sub(1);
        thread.is_stalled |= stalls;
        let is_watched = core::mem::take(&mut thread.is_watched);
        if stalls || is_watched {
            self.enqueue(id);
            self.scheduler.is_urgent |= is_watched;
        }
    }

    pub(crate) fn count_stop(&mut self, id: ThreadId) {
        self.scheduler.remaining = self.scheduler.remaining.saturating_sub(1);
        if self.decide(id, Decision::Preemption).is_multiple_of(MEAN_TURN) {
            self.scheduler.remaining = 0;
        }
        self.scheduler.unsupervised_stops += 1;
    }

    /// Ends the turn of a thread if it has used all of its stops. Preemption precedes the dispatch of a call, so a file
    /// that a handler found ready is still ready when Linux runs the call.
    pub fn preempt(&mut self, id: ThreadId) -> bool {
        let is_due = self.scheduler.remaining == 0;
        if is_due {
            self.enqueue(id);
        }
        is_due
    }

    /// Notes that the supervisor has work to do soon.
    pub(crate) fn unsettle(&mut self) {
        self.scheduler.is_unsettled = true;
    }

    /// Notes that Linux has run a call, which may have changed any foreign file.
    pub fn disturb(&mut self) {
        self.unsettle();
        self.has_stale_events = true;
    }

    /// Makes the supervisor settle before any thread continues.
    pub fn request_supervisor(&mut self) {
        self.scheduler.is_urgent = true;
    }

    /// Whether the supervisor must settle before any thread continues.
    pub fn needs_supervisor(&self) -> bool {
        self.scheduler.is_urgent
    }

    /// Notes that the supervisor is about to do all its pending work.
    pub fn begin_settling(&mut self) {
        let scheduler = &mut self.scheduler;
        (scheduler.is_unsettled, scheduler.is_urgent, scheduler.unsupervised_stops) = (false, false, 0);
        scheduler.settled_at = self.now;
    }

    /// Decides on the next step. The answer stays the same until that step has been taken.
    pub fn schedule(&mut self) -> Next {
        loop {
            let Scheduler { current, settled_at, is_unsettled, is_urgent, unsupervised_stops, .. } = self.scheduler;
            if let Some(id) = current.filter(|_| !is_urgent) {
                return Next::Thread(id);
            }
            let is_behind = is_unsettled && (self.ready.first().is_none() || self.now - settled_at >= SETTLE_INTERVAL);
            if is_urgent || is_behind || self.alarm <= self.now || unsupervised_stops >= MAX_UNSUPERVISED_STOPS {
                return Next::Settle;
            }
            if self.deliver_due_messages() {
                continue;
            }
            if self.messages.inspects_deliveries && self.messages.has_unreported() {
                return Next::Report;
            }
            self.fire_due_timers();
            while let Some((_, id)) = self.deadlines.first().filter(|(at, _)| *at <= self.now) {
                self.unpark(id, Wake::Deadline);
                self.release_thread(id);
            }
            if let Some((_, id)) = self.ready.first() {
                self.begin_turn(id);
                continue;
            }
            match self.next_event() {
                Nanos::MAX => return Next::Deadlock,
                next => (self.now, self.scheduler.settled_at) = (next, next),
            }
        }
    }

    /// The instant to which time jumps when all threads wait.
    fn next_event(&self) -> Nanos {
        let deadline = self.deadlines.first().map_or(Nanos::MAX, |(at, _)| at);
        let arrival = self.messages.next_arrival().unwrap_or(Nanos::MAX);
        let timer = self.timers.first().map(|(at, _)| at).filter(|at| *at < FOREVER).unwrap_or(Nanos::MAX);
        deadline.min(arrival).min(timer).min(self.alarm)
    }

    fn begin_turn(&mut self, id: ThreadId) {
        let thread = &self.threads[id];
        let stalled = thread.is_stalled.then_some(State::Held(Nothing));
        let trapped = (self.now < thread.trapped_until).then_some(State::Held(Just(thread.trapped_until)));
        if let Some(held) = stalled.or(self.process_of(id).hold(self.now)).or(trapped) {
            return self.set_state(id, held);
        }
        self.set_state(id, State::Running);
        (self.scheduler.current, self.scheduler.remaining) = (Some(id), MAX_TURN);
    }

    /// Whether a thread's calls may run in the shim.
    pub fn may_use_shim(&self, id: ThreadId) -> bool {
        self.is_shim_enabled
            && !self.threads[id].signalled
            && !self.process_of(id).is_stepped
            && !self.hosts[self.process_of(id).host as usize].is_drifting
    }

    /// The futex word on which a thread sleeps in the shim until the word is set.
    pub fn turn_word(&self, id: ThreadId) -> &AtomicU32 {
        &self.turns[id.index()]
    }

    /// The thread that has the turn.
    pub fn current(&self) -> Option<ThreadId> {
        self.scheduler.current
    }
}
