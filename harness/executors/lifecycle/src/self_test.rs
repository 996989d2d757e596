//! The closing self-test: after the final reads, each kind of operation that has worked must work again.
//!
//! A probe shows only that a node answers. So the workload goes on, one operation at a time, until every kind has
//! succeeded through as many nodes as before, every lock has been granted, and a fresh update has been read back.
//!
//! The test follows the final reads, so that it cannot overwrite the evidence of a loss. Its operations are not part of
//! the history, because checkers take the final reads for the end. Only its result is recorded.

mod breadth;
mod effects;
mod fresh;
mod working;

use std::ops::Range;
use std::time::Duration;

use duress_checker_api::LockOp;
use duress_core::history::recovery::UnprovenOperation;
use duress_core::history::{Completion, Op, Outcome};
use duress_core::plugin::WorkloadScope;
use duress_scheduler::RunConfig;
use duress_workload_api::{Generator, Next, Slot};

pub use self::effects::{TestedObject, stored_elements};
use self::fresh::FreshUpdates;
pub use self::working::WorkingOperations;
use self::working::{Kind, Limits};
use crate::{Session, Sessions};

/// The most operations that are drawn in a row without getting the kind that is to be tested.
const MAX_DRAWS: usize = 300;
/// The pause after a failure is this fraction of the time so far, within these bounds.
const PAUSE_DIVISOR: u32 = 8;
const MIN_PAUSE: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// How one workload of a run is tested.
#[derive(Clone, Debug)]
pub struct TestedWorkload {
    /// The client slots that run it.
    pub slots: Range<usize>,
    /// Its operations.
    pub scope: WorkloadScope,
    /// Whether a lasting definite failure is an outage. If not, a healthy target may refuse any of its operations.
    pub is_refusal_an_outage: bool,
    /// If it takes locks, the longest lease.
    pub lease: Option<Duration>,
    /// The kind of object from which a fresh update is read back, if any is.
    pub object: Option<TestedObject>,
    /// Whether its checker accepts the loss of any update. Only the test can then notice that all of them get lost.
    pub tolerates_loss: bool,
    /// How much longer than `limits.recovery` an update may take to show.
    pub settle: Duration,
}

/// An operation for the driver to perform, without recording it.
#[derive(Clone, Debug)]
pub struct Request {
    /// The session to use. The driver hands it back with the completion.
    pub session: Session,
    /// The operation.
    pub op: Op,
}

/// The origin of the operation in progress.
#[derive(Clone, Copy, Debug)]
enum Source {
    /// A client of the main phase releases its lock.
    Holder,
    /// The test takes, renews or releases a lock.
    Lock { slot: usize },
    /// The workload's generator.
    Generator { slot: usize },
    /// The test reads an update back.
    ReadBack,
}

/// The test in progress. A driver alternates between [`next`](Self::next) and [`completed`](Self::completed).
#[derive(Clone, Debug)]
pub struct ClosingTest {
    working: WorkingOperations,
    limits: Limits,
    session: Session,
    /// The generator's time. It runs ahead, so that the test never waits for the workload's pace.
    time: Duration,
    /// The index of the kind that is being tested.
    current: Option<usize>,
    /// The operations since the last one that the test was after.
    draws: usize,
    /// The remaining operations on the lock that the test holds, last first, each with the slot of its workload.
    grant: Vec<(usize, Op)>,
    /// The workloads whose updates have yet to be read back, last first.
    fresh: Vec<FreshUpdates>,
    /// The operation in progress, and the time of its invocation.
    pending: (Source, Duration),
    unproven: Vec<UnprovenOperation>,
}

impl ClosingTest {
    /// A test that begins at `now`. `is_current` says that the final reads have shown all earlier updates. If they have
    /// not, most checkers report that, and a fresh update would add nothing.
    pub fn new(
        mut working: WorkingOperations,
        is_current: bool,
        config: &RunConfig,
        sessions: &mut Sessions,
        now: Duration,
    ) -> ClosingTest {
        working.add_locks();
        ClosingTest {
            fresh: working.fresh_updates(config.recovery, is_current),
            working,
            limits: Limits { began: now, recovery: config.recovery, nodes: config.serving_nodes },
            session: sessions.open(0, 0),
            time: now,
            current: None,
            draws: 0,
            grant: Vec::new(),
            pending: (Source::Holder, now),
            unproven: Vec::new(),
        }
    }

    /// The next operation. `None` ends the test.
    pub fn next(&mut self, generator: &mut dyn Generator, now: Duration) -> Option<Request> {
        if let Some(release) = self.working.take_release() {
            self.pending = (Source::Holder, now);
            return Some(release);
        }
        if self.working.has_outage() {
            return None;
        }
        let (source, op) = match self.grant.pop() {
            Some((slot, op)) => (Source::Lock { slot }, op),
            None => self.next_of_kind(generator).or_else(|| self.next_for_effect(generator))?,
        };
        self.pending = (source, now);
        Some(Request { session: self.session, op })
    }

    /// An operation that leads to the first kind that has yet to work.
    fn next_of_kind(&mut self, generator: &mut dyn Generator) -> Option<(Source, Op)> {
        while let Some(index) = self.working.kinds.iter().position(Kind::is_open) {
            let Kind { slot, node, .. } = self.working.kinds[index];
            if self.current.replace(index) != Some(index) {
                self.session.assign(node);
                self.draws = 0;
            }
            self.draws += 1;
            if self.draws <= MAX_DRAWS {
                if let Some(acquire) = self.working.acquire_for(index) {
                    return Some((Source::Lock { slot }, acquire));
                }
                if let Some(op) = self.draw(generator, slot) {
                    return Some((Source::Generator { slot }, op));
                }
            }
            self.working.kinds[index].give_up();
        }
        if self.current.take().is_some() {
            self.draws = 0;
        }
        None
    }

    /// A fresh update, or a read of one.
    fn next_for_effect(&mut self, generator: &mut dyn Generator) -> Option<(Source, Op)> {
        while let Some(fresh) = self.fresh.last_mut() {
            let slot = fresh.slot;
            if let Some(read) = fresh.take_read() {
                return Some((Source::ReadBack, read));
            }
            if let Some(update) = fresh.take_update() {
                return Some((Source::Generator { slot }, update));
            }
            self.draws += 1;
            match self.draw(generator, slot) {
                Some(op) if self.draws <= MAX_DRAWS => self.fresh.last_mut()?.plan(op),
                _ => {
                    self.fresh.pop();
                    self.draws = 0;
                }
            }
        }
        None
    }

    fn draw(&mut self, generator: &mut dyn Generator, index: usize) -> Option<Op> {
        for _ in 0..2 {
            match generator.next_for_self_test(Slot { index, process: self.session.process }, self.time) {
                Next::Op(op) => return Some(op),
                Next::Wait(until) => self.time = until,
                Next::Done => break,
            }
        }
        None
    }

    /// Takes the result of a [`Request`] and its session, which has a new process after an indeterminate outcome.
    /// Returns the pause before the next one.
    pub fn completed(
        &mut self,
        session: Session,
        completion: &Completion,
        generator: &mut dyn Generator,
        now: Duration,
    ) -> Duration {
        let (source, invoked) = self.pending;
        let slot = match source {
            Source::Holder => return Duration::ZERO,
            Source::ReadBack => None,
            Source::Lock { slot } => {
                self.note_grant(slot, completion);
                Some(slot)
            }
            Source::Generator { slot } => {
                generator.completed(Slot { index: slot, process: completion.process }, completion, self.time);
                Some(slot)
            }
        };
        self.session = session;
        let has_failed = !working::is_answered(completion);
        if has_failed && self.grant.is_empty() {
            // In some systems, only one node accepts the operation.
            self.session.assign((session.home + 1) % self.limits.nodes);
        }
        let must_wait = match (self.current, slot) {
            (Some(current), Some(slot)) => {
                if self.working.attempted((slot, session.home), completion, invoked, self.limits) == Some(current) {
                    self.draws = 0;
                }
                let kind = &self.working.kinds[current];
                let node = kind.next_node(self.session.home, self.limits.nodes);
                if kind.is_open() && node != self.session.home {
                    self.session.assign(node);
                }
                // After the deadline, only a lease is worth waiting for.
                let is_in_time = invoked <= self.limits.began + self.limits.recovery;
                has_failed && (is_in_time || matches!(source, Source::Lock { .. }))
            }
            _ => self.note_effect(source, completion, invoked) || has_failed,
        };
        match must_wait {
            true => (now.saturating_sub(self.limits.began) / PAUSE_DIVISOR).clamp(MIN_PAUSE, MAX_PAUSE),
            false => Duration::ZERO,
        }
    }

    fn note_grant(&mut self, slot: usize, Completion { op, outcome, result, process, .. }: &Completion) {
        if let (Some(LockOp::Acquire { lease_ms }), Outcome::Ok) = (LockOp::from_op(op), outcome)
            && let (Some(token), Some(lock)) = (LockOp::granted_token(result, *process), &op.key)
        {
            self.grant.push((slot, LockOp::Release { token }.on(lock.clone())));
            let renew = LockOp::Renew { token, lease_ms }.on(lock.clone());
            if self.working.is_open(slot, &renew) {
                self.grant.push((slot, renew));
            }
        }
    }

    /// Returns whether a read has missed the fresh updates.
    fn note_effect(&mut self, source: Source, completion: &Completion, invoked: Duration) -> bool {
        let Some(fresh) = self.fresh.last_mut() else { return false };
        let progress = match source {
            Source::ReadBack => fresh.read(completion, invoked),
            _ => fresh.updated(completion, invoked),
        };
        match progress {
            fresh::Progress::Pending => false,
            fresh::Progress::Missed => {
                self.draws = 0;
                true
            }
            fresh::Progress::Ended(failure) => {
                self.unproven.extend(failure);
                self.fresh.pop();
                self.draws = 0;
                false
            }
        }
    }

    /// The kinds of operation that were not shown to work. The driver records them.
    pub fn finish(self) -> Vec<UnprovenOperation> {
        self.working.kinds.into_iter().filter_map(Kind::into_unproven).chain(self.unproven).collect()
    }
}
