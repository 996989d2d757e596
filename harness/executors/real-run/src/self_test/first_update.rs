//! Performs a workload's first updates before any fault, and reads their effect back.
//!
//! The operations come from the workload's own generator and are part of the history. So the target gets no key or value
//! that it would not get anyway, and the checkers know every change. Only the added reads are not recorded.

mod feed;

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_lifecycle::{Session, TestedObject, stored_elements};
use duress_workload_api::{Next, Slot};
use tokio::time::{Instant, sleep};

use super::diagnosis;
use crate::clients::{Clients, SharedGenerator};
use crate::{RunError, UpdateTest};

/// The most operations that are taken from the generator.
const MAX_OPERATIONS: usize = 32;
/// The number of elements that a list must show. A count, or only the latest element, looks like a list of one.
const LIST_ELEMENTS: usize = 2;
/// How long an error must recur to count as permanent. An application may create its tables after it has opened its port.
const MAX_START_DELAY: Duration = Duration::from_secs(4);
/// After an error that may pass, every node is tried this often.
const ATTEMPTS_PER_NODE: usize = 2;
/// The pause before an operation is repeated is as long as the wait so far, within these bounds.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_secs(1);

/// One test in progress.
struct Trial<'a> {
    test: UpdateTest,
    clients: &'a Arc<Clients>,
    generator: &'a SharedGenerator,
    session: Session,
    /// The generator's time. It runs ahead, so that the test does not wait for the workload's rate.
    time: Duration,
    /// The elements of all updates so far.
    sent: Vec<Value>,
    /// The updates that were acknowledged.
    acknowledged: Vec<Completion>,
    /// Whether an operation is indeterminate, so that it may take effect at any time.
    has_unknown: bool,
}

impl UpdateTest {
    pub(super) async fn run(self, clients: &Arc<Clients>, generator: &SharedGenerator) -> Result<(), RunError> {
        let mut trial = Trial::new(self, clients, generator);
        if let TestedObject::Feed(slot) = self.object {
            return trial.watch(Trial::new(UpdateTest { slot, ..self }, clients, generator)).await;
        }
        let is_list = matches!(self.object, TestedObject::List | TestedObject::ListWithPending);
        for _ in 0..if is_list { LIST_ELEMENTS } else { 1 } {
            if !trial.update().await? {
                break;
            }
        }
        Ok(())
    }
}

impl<'a> Trial<'a> {
    fn new(test: UpdateTest, clients: &'a Arc<Clients>, generator: &'a SharedGenerator) -> Self {
        let session = clients.sessions().open(test.slot, test.slot);
        let (time, sent, acknowledged) = Default::default();
        Trial { test, clients, generator, session, time, sent, acknowledged, has_unknown: false }
    }

    /// Performs the next update and reads it back. Returns false if that was inconclusive.
    async fn update(&mut self) -> Result<bool, RunError> {
        let began = Instant::now();
        let object = self.test.object;
        let nodes = self.clients.cluster.members.serving_nodes;
        let mut failures: Vec<Completion> = Vec::new();
        for _ in 0..MAX_OPERATIONS {
            let Some(op) = self.next() else { break };
            let Some(read) = object.read_back(&op) else {
                self.perform(op).await;
                continue;
            };
            let before = if object.is_sum() { Some(self.read(&read).await) } else { None };
            self.sent.extend(stored_elements(&op));
            let update = self.perform(op).await;
            if update.outcome == Outcome::Ok {
                self.acknowledged.retain(|earlier| earlier.op.key == update.op.key);
                self.acknowledged.push(update.clone());
                return self.read_back(before, update, read).await;
            }
            failures.push(update);
            let may_pass = !self.test.must_succeed && !failures.iter().all(diagnosis::is_permanent);
            if failures.len() >= ATTEMPTS_PER_NODE * nodes && (may_pass || self.has_waited(began, MAX_START_DELAY)) {
                break;
            }
            self.session.assign((self.session.node + 1) % nodes);
            // Each attempt uses up an operation, and the few that a slot has must last until an error counts as permanent.
            sleep(if may_pass { began.elapsed().clamp(MIN_PAUSE, MAX_PAUSE) } else { MAX_PAUSE }).await;
        }
        let is_wrong = self.test.must_succeed
            || (failures.iter().all(diagnosis::is_permanent) && self.has_waited(began, MAX_START_DELAY));
        match failures.first().filter(|_| is_wrong && self.acknowledged.is_empty()) {
            Some(first) => Err(self.error(&format!("no `{}` succeeded", first.op.name()), std::slice::from_ref(first))),
            None => Ok(false),
        }
    }

    async fn read_back(&mut self, before: Option<Completion>, update: Completion, read: Op) -> Result<bool, RunError> {
        let test = self.test;
        let name = update.op.name();
        let updates = self.acknowledged.clone();
        let object = test.object;
        let earlier = before.as_ref().map_or(&update.result, |before| &before.result);
        let sent = self.sent.clone();
        let stranger = |last: &Completion| {
            let mut listed = object.listed(&last.result).iter();
            listed.find(|element| !test.may_have_elements && !sent.contains(element)).cloned()
        };
        let shows = |last: &Completion| updates.iter().all(|one| object.shows(&one.op, earlier, &last.result));
        let last =
            self.repeat(&read, |last| last.outcome == Outcome::Ok && (shows(last) || stranger(last).is_some())).await;
        // An indeterminate operation can hide the effect on a sum, a queue or a decision.
        let is_blurred =
            self.has_unknown && (object.is_sum() || matches!(object, TestedObject::Queue | TestedObject::Decision));
        let has_baseline = before.as_ref().is_none_or(|before| before.outcome == Outcome::Ok);
        let why = match stranger(&last) {
            _ if last.outcome != Outcome::Ok && (test.must_succeed || diagnosis::is_permanent(&last)) => {
                format!("no `{}` succeeded", read.name())
            }
            _ if last.outcome != Outcome::Ok || is_blurred || !has_baseline => return Ok(false),
            Some(element) => format!("`{}` returned {element}, which no `{name}` has sent", read.name()),
            None if shows(&last) => return self.list_pending(read).await.map(|()| true),
            None if object == TestedObject::Ids => "two IDs are the same".into(),
            None if object.is_immediate() => format!("`{name}` returned {}, not {}", last.result, update.op.value),
            None => format!("`{}` did not show an acknowledged `{name}` within {:?}", read.name(), test.max_lag),
        };
        Err(self.error(&why, &before.iter().chain(&updates).chain([&last]).cloned().collect::<Vec<_>>()))
    }

    async fn list_pending(&mut self, read: Op) -> Result<(), RunError> {
        if self.test.object != TestedObject::ListWithPending {
            return Ok(());
        }
        let last = self.repeat(&Op { f: Function::named("pending"), ..read }, |last| last.outcome == Outcome::Ok).await;
        match last.result.as_elements().unwrap_or_default().iter().find(|job| !self.sent.contains(job)) {
            _ if last.outcome != Outcome::Ok => Err(self.error("no `pending` succeeded", &[last])),
            Some(job) => {
                Err(self
                    .error(&format!("`pending` returned {job}, which no `add` has sent"), std::slice::from_ref(&last)))
            }
            None => Ok(()),
        }
    }

    /// Repeats a read until it is done, or has lagged or failed for too long. Returns the last one.
    async fn repeat(&mut self, read: &Op, is_done: impl Fn(&Completion) -> bool) -> Completion {
        let began = Instant::now();
        loop {
            let last = self.read(read).await;
            let limit = match last.outcome {
                _ if is_done(&last) || self.test.object.is_immediate() => return last,
                Outcome::Ok if self.has_unknown && self.test.object.is_sum() => return last,
                Outcome::Ok => self.test.max_lag,
                _ if self.test.must_succeed || diagnosis::is_permanent(&last) => MAX_START_DELAY,
                _ => return last,
            };
            if self.has_waited(began, limit) {
                return last;
            }
            sleep((began.elapsed() / 4).clamp(MIN_PAUSE, MAX_PAUSE)).await;
        }
    }

    fn has_waited(&self, since: Instant, limit: Duration) -> bool {
        since.elapsed() >= self.clients.cluster.timeouts.scaled(limit)
    }

    fn slot(&self) -> Slot {
        Slot { index: self.test.slot, process: self.session.process }
    }

    /// The generator's next operation, unless it has none for now.
    fn next(&mut self) -> Option<Op> {
        let mut generator = self.generator.lock();
        for _ in 0..2 {
            match generator.next(self.slot(), self.time) {
                Next::Op(op) => return Some(op),
                Next::Wait(until) => self.time = until,
                Next::Done => break,
            }
        }
        None
    }

    /// Performs an operation of the generator. It completes even if a fault interrupts the test.
    async fn perform(&mut self, op: Op) -> Completion {
        let clients = self.clients.clone();
        let generator = self.generator.clone();
        let mut session = self.session;
        let slot = self.slot();
        let time = self.time;
        let task = tokio::spawn(async move {
            let completion = clients.perform(&mut session, op).await;
            clients.working.lock().record(slot.index, &session, &completion);
            generator.lock().completed(slot, &completion, time);
            (session, completion)
        });
        // A panic ends the whole run.
        let Ok((session, completion)) = task.await else { return std::future::pending().await };
        self.session = session;
        self.has_unknown |= completion.outcome == Outcome::Info;
        completion
    }

    /// Performs an operation of the test's own, and records it only if it changes something.
    async fn read(&mut self, op: &Op) -> Completion {
        if self.test.object == TestedObject::Log {
            // A poll may commit its offsets. It needs a process of its own, because it goes back to the start.
            let mut session = self.clients.sessions().open(self.test.slot, self.session.node);
            return self.clients.perform(&mut session, op.clone()).await;
        }
        if !matches!(op.f, Function::Dequeue | Function::Generate) {
            let mut session = self.clients.sessions().unrecorded(self.session.node);
            self.clients.cluster.members.avoid_non_members(&mut session);
            return self.clients.call(&mut session, op.clone()).await;
        }
        let completion = self.clients.perform(&mut self.session, op.clone()).await;
        self.has_unknown |= completion.outcome == Outcome::Info;
        completion
    }

    fn error(&self, why: &str, transcript: &[Completion]) -> RunError {
        RunError::SelfTest(diagnosis::describe(self.clients, why, transcript))
    }
}
