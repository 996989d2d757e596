//! The run queue, and the deadlines and descriptors for which threads wait.

use std::collections::BTreeSet;
use std::os::fd::AsRawFd;

use super::thread::{State, Thread};
use crate::{Call, Context, Nanos, Tid, Wait, Wake, sys};

/// Threads that become runnable within this time of each other run in random order. No thread starves, since its rank
/// is the time at which it was queued plus a jitter below this bound.
const MAX_JITTER: Nanos = 50_000;
/// The largest number of stops in one turn.
const MAX_TURN: u64 = 64;
/// Later deadlines, about 146 years away, are a program's way to wait forever.
const FOREVER: Nanos = 1 << 62;

/// The calls of a busy wait.
#[rustfmt::skip]
const POLLING: [i64; 10] = [
    libc::SYS_clock_gettime, libc::SYS_gettimeofday, libc::SYS_time, libc::SYS_poll, libc::SYS_ppoll, libc::SYS_select,
    libc::SYS_pselect6, libc::SYS_epoll_wait, libc::SYS_epoll_pwait, libc::SYS_epoll_pwait2,
];
/// After this many polling calls in a row, each further call takes a step longer, up to the maximum.
const FREE_POLLS: u64 = 1_000;
const POLL_BACKOFF_STEP: Nanos = 1_000;
const MAX_POLL_BACKOFF: Nanos = 1_000_000;

/// Indexes of the threads' states.
#[derive(Default)]
pub(crate) struct Queues {
    ready: BTreeSet<(u64, Tid)>,
    deadlines: BTreeSet<(Nanos, Tid)>,
    /// The descriptors of parked threads, kept in the form that `poll` takes.
    descriptors: Vec<libc::pollfd>,
    /// The thread that waits for each element of `descriptors`.
    pollers: Vec<Tid>,
}

impl Queues {
    fn insert(&mut self, tid: Tid, state: &State) {
        self.deadlines.extend(deadline(state).map(|deadline| (deadline, tid)));
        match state {
            State::Ready(rank) => assert!(self.ready.insert((*rank, tid)), "thread {tid} is queued twice"),
            State::Parked(wait) => {
                for (fd, events) in &wait.descriptors {
                    self.descriptors.push(libc::pollfd { fd: fd.as_raw_fd(), events: *events, revents: 0 });
                    self.pollers.push(tid);
                }
            }
            _ => {}
        }
    }

    fn remove(&mut self, tid: Tid, state: &State) {
        if let Some(deadline) = deadline(state) {
            self.deadlines.remove(&(deadline, tid));
        }
        match state {
            State::Ready(rank) => _ = self.ready.remove(&(*rank, tid)),
            State::Parked(wait) => {
                if let Some(first) = self.pollers.iter().position(|&poller| poller == tid) {
                    let own = first..first + wait.descriptors.len();
                    self.descriptors.drain(own.clone());
                    let is_contiguous = self.pollers.drain(own).all(|poller| poller == tid);
                    assert!(is_contiguous, "the descriptors of thread {tid} are not contiguous");
                }
            }
            _ => {}
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.ready.is_empty()
    }

    pub(crate) fn next_deadline(&self) -> Option<Nanos> {
        self.deadlines.first().map(|&(deadline, _)| deadline)
    }
}

fn deadline(state: &State) -> Option<Nanos> {
    match state {
        State::Parked(Wait { deadline, .. }) | State::Held(deadline) => deadline.filter(|&at| at < FOREVER),
        _ => None,
    }
}

impl Context {
    pub(crate) fn set_state(&mut self, tid: Tid, state: State) {
        let Some(thread) = self.threads.get_mut(&tid) else { return };
        match state {
            State::Parked(_) => assert!(thread.call.is_some(), "thread {tid} is parked outside a call"),
            _ => self.futexes.leave(thread),
        }
        self.queues.remove(tid, &thread.state);
        self.queues.insert(tid, &state);
        thread.state = state;
    }

    pub(crate) fn has_turn(&self, tid: Tid) -> bool {
        self.end.is_none() && self.thread(tid).is_ok_and(|thread| matches!(thread.state, State::Running))
    }

    pub(crate) fn enqueue(&mut self, tid: Tid) {
        let jitter = self.random("rank", self.host(tid).into()) % MAX_JITTER;
        self.set_state(tid, State::Ready(self.now + jitter));
    }

    /// Ends the wait of a parked thread with [`Wake::Explicit`].
    pub fn wake(&mut self, tid: Tid) {
        self.unpark(tid, Wake::Explicit);
    }

    pub(crate) fn unpark(&mut self, tid: Tid, reason: Wake) {
        if let Ok(Thread { state: State::Parked(_), call: Some(call), .. }) = self.thread_mut(tid) {
            call.woken = Some(reason);
            self.enqueue(tid);
        }
    }

    pub(crate) fn unpark_all(&mut self, reason: Wake, select: impl Fn(&Thread) -> bool) {
        let selected: Vec<Tid> =
            self.threads.values().filter(|thread| select(thread)).map(|thread| thread.tid).collect();
        for tid in selected {
            self.unpark(tid, reason);
        }
    }

    /// Queues a held thread. It is held again if its process is still stopped when its turn comes.
    pub(crate) fn release(&mut self, tid: Tid) {
        if let Ok(Thread { state: State::Held(_), .. }) = self.thread(tid) {
            self.enqueue(tid);
        }
    }

    pub(crate) fn expire_deadlines(&mut self) {
        while self.queues.next_deadline().is_some_and(|deadline| deadline <= self.now)
            && let Some((at, tid)) = self.queues.deadlines.pop_first()
        {
            assert_eq!(deadline(&self.threads[&tid].state), Some(at), "thread {tid} has a stale deadline");
            self.unpark(tid, Wake::Deadline);
            self.release(tid);
        }
    }

    pub(crate) fn poll_descriptors(&mut self) {
        if self.queues.descriptors.is_empty() {
            return;
        }
        if let Err(errno) = sys::poll(&mut self.queues.descriptors) {
            return self.abort(format!("cannot poll the descriptors of blocked threads: {errno}"));
        }
        let polled = self.queues.descriptors.iter().zip(&self.queues.pollers);
        let ready: Vec<Tid> = polled.filter(|(descriptor, _)| descriptor.revents != 0).map(|(_, &tid)| tid).collect();
        for tid in ready {
            self.unpark(tid, Wake::Ready);
        }
    }

    /// Slows down a busy wait, which would otherwise take a million stops per virtual second.
    pub(crate) fn throttle_polling(&mut self, call: &Call) {
        let Ok(thread) = self.thread_mut(call.tid) else { return };
        thread.polls = if POLLING.contains(&call.number) { thread.polls + 1 } else { 0 };
        if let Some(excess) = thread.polls.checked_sub(FREE_POLLS) {
            let backoff = (excess * POLL_BACKOFF_STEP).min(MAX_POLL_BACKOFF);
            self.set_state(call.tid, State::Held(Some(self.now + backoff)));
        }
    }

    /// Picks the next thread, and the number of stops after which it is preempted.
    pub(crate) fn next_turn(&mut self) -> Option<(Tid, u64)> {
        loop {
            let (rank, tid) = self.queues.ready.pop_first()?;
            let is_ready = matches!(self.threads[&tid].state, State::Ready(own) if own == rank);
            assert!(is_ready, "thread {tid} is queued but not ready");
            if let Some(held) = self.process(tid).ok().and_then(|process| process.hold(self.now)) {
                self.set_state(tid, held);
            } else {
                self.set_state(tid, State::Running);
                return Some((tid, 1 + self.random("turn", self.host(tid).into()) % MAX_TURN));
            }
        }
    }
}
