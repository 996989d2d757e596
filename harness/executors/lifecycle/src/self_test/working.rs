//! The kinds of operation that have worked in a run, and their attempts in the closing self-test.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_checker_api::{LockOp, recovery, stored_keys};
use duress_core::history::recovery::{Symptom, UnprovenOperation};
use duress_core::history::{Completion, Function, Op, Outcome, Value};

use super::breadth::Breadth;
use super::fresh::FreshUpdates;
use super::{Request, TestedWorkload};
use crate::Session;

/// How often each node must refuse a conditional operation. A client program names a mismatch as it likes.
const MAX_REFUSALS: usize = 50;
/// How often each node may refuse an operation of unknown meaning before the test moves on.
const MAX_UNCLEAR_REFUSALS: usize = 10;

/// After a round, a kind of operation is not waited for if the workload has not drawn it among this many operations.
const MAX_RESUMED_OPERATIONS: usize = 20;

/// The bounds of the test.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) began: Duration,
    pub(super) recovery: Duration,
    /// The number of nodes that serve clients.
    pub(super) nodes: usize,
}

/// One kind of operation of one workload.
#[derive(Clone, Debug)]
pub(super) struct Kind {
    workload: usize,
    /// An operation of this kind.
    sample: Op,
    /// The slot and the node with which it last succeeded.
    pub(super) slot: usize,
    pub(super) node: usize,
    state: State,
    /// The unsuccessful attempts of the test, and those among them that began after the deadline.
    failures: usize,
    late_failures: usize,
    /// Whether it has been answered since the workload resumed after a round. `None` if it has not been attempted.
    is_resumed: Option<bool>,
    breadth: Breadth,
    /// The nodes through which it has worked in the test.
    served_by: BTreeSet<usize>,
}

#[derive(Clone, Debug, PartialEq)]
enum State {
    Open,
    Works,
    Unproven(UnprovenOperation),
}

/// Whether an operation is a deletion or a read-only transaction. Each is a kind of its own.
fn is_variant(op: &Op) -> bool {
    match op.f {
        Function::Write => op.value.is_nil(),
        Function::Txn => stored_keys::written(op).next().is_none(),
        _ => false,
    }
}

/// Whether a healthy target refuses an operation if its state does not suit it.
fn is_conditional(op: &Op) -> bool {
    matches!(op.name(), "cas" | "transfer" | "remit" | "dequeue" | "remove")
        || (op.f == Function::Add && op.key.is_some())
}

/// Whether the target has carried an operation out, or has found that its condition does not hold.
pub(super) fn is_answered(Completion { op, outcome, error, .. }: &Completion) -> bool {
    let is_declined = *outcome == Outcome::Fail && error.as_deref().is_some_and(recovery::is_refusal);
    recovery::was_served(*outcome, error.as_deref()) || (is_declined && is_conditional(op))
}

impl Kind {
    fn new(workload: usize, sample: Op, slot: usize, node: usize) -> Kind {
        Kind {
            workload,
            sample,
            slot,
            node,
            state: State::Open,
            failures: 0,
            late_failures: 0,
            is_resumed: None,
            breadth: Breadth::default(),
            served_by: BTreeSet::new(),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        self.state == State::Open
    }

    /// The first node from `node` on through which it has yet to work.
    pub(super) fn next_node(&self, node: usize, nodes: usize) -> usize {
        (node..node + nodes).map(|node| node % nodes).find(|node| !self.served_by.contains(node)).unwrap_or(node)
    }

    pub(super) fn give_up(&mut self) {
        // The generator has run out of such operations, but they do work.
        if !self.served_by.is_empty() {
            self.state = State::Works;
            return;
        }
        self.end(Symptom::Untested, Duration::ZERO, None);
    }

    fn end(&mut self, symptom: Symptom, waited: Duration, last: Option<&Completion>) {
        let is_deletion = self.sample.f == Function::Write && is_variant(&self.sample);
        self.state = State::Unproven(UnprovenOperation {
            function: if is_deletion { "delete" } else { self.sample.name() }.into(),
            symptom,
            attempts: self.failures,
            waited_ms: waited.as_millis() as u64,
            error: last.and_then(|last| last.error.clone()),
            nodes: (!self.served_by.is_empty()).then(|| (self.served_by.len(), self.breadth.nodes())),
        });
    }

    fn outage(&self) -> Symptom {
        match &self.sample.f {
            Function::Acquire => Symptom::NeverGranted,
            Function::Txn if is_variant(&self.sample) => Symptom::ReadFails,
            f if f.is_read() || matches!(f.name(), "contains" | "poll" | "watch") => Symptom::ReadFails,
            _ => Symptom::UpdateFails,
        }
    }

    pub(super) fn into_unproven(self) -> Option<UnprovenOperation> {
        if let State::Unproven(unproven) = self.state { Some(unproven) } else { None }
    }
}

/// The kinds of operation that have succeeded so far, and the locks that clients hold.
#[derive(Clone, Debug, Default)]
pub struct WorkingOperations {
    workloads: Arc<[TestedWorkload]>,
    pub(super) kinds: Vec<Kind>,
    /// The `acquire` of each lock that has been granted. Each is a kind of its own, because one lock alone may be stuck.
    locks: BTreeMap<Value, Kind>,
    /// For each slot that holds a lock, the release.
    releases: BTreeMap<usize, Request>,
    /// The number of operations since the workload resumed after a round.
    resumed_operations: usize,
}

impl WorkingOperations {
    /// The state at the start of a run of these workloads.
    pub fn new(workloads: Arc<[TestedWorkload]>) -> WorkingOperations {
        WorkingOperations { workloads, ..WorkingOperations::default() }
    }

    fn workload_of(&self, slot: usize) -> Option<usize> {
        self.workloads.iter().position(|workload| workload.slots.contains(&slot))
    }

    fn find(&self, workload: usize, op: &Op) -> Option<usize> {
        let is_by_key = op.f == Function::Acquire && self.workloads[workload].lease.is_some();
        self.kinds.iter().position(|Kind { workload: own, sample, .. }| {
            *own == workload
                && sample.f == op.f
                && is_variant(sample) == is_variant(op)
                && (!is_by_key || sample.key == op.key)
        })
    }

    /// Notes the completion of an operation that the generator gave to `slot`.
    pub fn record(&mut self, slot: usize, session: &Session, completion: &Completion) {
        let Some(workload) = self.workload_of(slot) else { return };
        if self.workloads[workload].lease.is_some() && !self.record_lock(workload, slot, session, completion) {
            return;
        }
        self.record_resumption(workload, completion);
        if completion.outcome != Outcome::Ok {
            return;
        }
        match self.find(workload, &completion.op) {
            Some(index) => (self.kinds[index].slot, self.kinds[index].node) = (slot, session.contact),
            None => self.kinds.push(Kind::new(workload, completion.op.clone(), slot, session.contact)),
        }
    }

    /// Notes through which node the operation of [`record`](Self::record) went. The test then requires each kind to work
    /// through as many nodes as have served it side by side.
    pub fn record_node(&mut self, slot: usize, session: &Session, completion: &Completion) {
        let Some(workload) = self.workload_of(slot) else { return };
        let TestedWorkload { lease: None, is_refusal_an_outage: true, .. } = self.workloads[workload] else { return };
        if let Some(index) = self.find(workload, &completion.op) {
            self.kinds[index].breadth.record(session.home, is_answered(completion));
        }
    }

    /// Notes that the workload resumes after a round.
    pub fn resume(&mut self) {
        self.resumed_operations = 0;
        self.kinds.iter_mut().for_each(|kind| kind.is_resumed = None);
    }

    /// Whether each kind of operation has worked since the workload [resumed](Self::resume).
    pub fn all_work_again(&self) -> bool {
        let skips_rare_kinds = self.resumed_operations >= MAX_RESUMED_OPERATIONS;
        self.kinds.iter().all(|kind| kind.is_resumed.unwrap_or(skips_rare_kinds))
    }

    fn record_resumption(&mut self, workload: usize, completion: &Completion) {
        self.resumed_operations += 1;
        let may_refuse = !self.workloads[workload].is_refusal_an_outage;
        let has_worked = is_answered(completion) || (may_refuse && completion.outcome == Outcome::Fail);
        if let Some(index) = self.find(workload, &completion.op) {
            *self.kinds[index].is_resumed.get_or_insert(false) |= has_worked;
        }
    }

    /// Follows the lock that a slot holds. Returns whether the operation is of an ordinary kind.
    fn record_lock(&mut self, workload: usize, slot: usize, session: &Session, completion: &Completion) -> bool {
        let Completion { op, outcome, result, process, .. } = completion;
        if *outcome != Outcome::Ok || op.f == Function::Release {
            self.releases.remove(&slot);
            return true;
        }
        if op.f != Function::Acquire {
            if let Some(release) = self.releases.get_mut(&slot) {
                release.session = *session;
            }
            // An access never reaches the target.
            return op.name() != "access";
        }
        if let (Some(token), Some(lock)) = (LockOp::granted_token(result, *process), &op.key) {
            self.releases.insert(slot, Request { session: *session, op: LockOp::Release { token }.on(lock.clone()) });
            self.locks.insert(lock.clone(), Kind::new(workload, op.clone(), slot, session.contact));
        }
        false
    }

    /// Notes the completion of a final operation. A kind that succeeds there needs no further test.
    pub fn record_final(&mut self, Completion { op, outcome, .. }: &Completion) {
        if *outcome == Outcome::Ok
            && let Some(workload) = self.workloads.iter().position(|workload| workload.scope.contains(op))
            && let Some(index) = self.find(workload, op)
        {
            self.kinds[index].state = State::Works;
        }
    }

    /// Puts the locks before the other kinds, which need a grant.
    pub(super) fn add_locks(&mut self) {
        self.kinds.splice(..0, std::mem::take(&mut self.locks).into_values());
    }

    pub(super) fn take_release(&mut self) -> Option<Request> {
        self.releases.pop_first().map(|(_, release)| release)
    }

    /// The `acquire` that leads to a kind, if that belongs to a workload with locks.
    pub(super) fn acquire_for(&self, index: usize) -> Option<Op> {
        let wanted = &self.kinds[index];
        self.workloads[wanted.workload].lease?;
        let mut candidates = [wanted].into_iter().chain(&self.kinds);
        let acquire = candidates.find(|kind| kind.workload == wanted.workload && kind.sample.f == Function::Acquire);
        Some(acquire?.sample.clone())
    }

    /// The read-backs of the workloads in which a suitable update has succeeded.
    pub(super) fn fresh_updates(&self, recovery: Duration, is_current: bool) -> Vec<FreshUpdates> {
        let mut all = Vec::new();
        for (index, TestedWorkload { object, settle, tolerates_loss, .. }) in self.workloads.iter().enumerate() {
            let Some(object) = *object else { continue };
            if !is_current && !tolerates_loss {
                continue;
            }
            let is_update = |kind: &&Kind| kind.workload == index && object.read_back(&kind.sample).is_some();
            if let Some(update) = self.kinds.iter().find(is_update) {
                all.push(FreshUpdates::new(object, update.slot, *settle + recovery));
            }
        }
        all
    }

    pub(super) fn is_open(&self, slot: usize, op: &Op) -> bool {
        let index = self.workload_of(slot).and_then(|workload| self.find(workload, op));
        index.is_some_and(|index| self.kinds[index].is_open())
    }

    pub(super) fn has_outage(&self) -> bool {
        self.kinds.iter().any(|kind| matches!(&kind.state, State::Unproven(one) if one.symptom < Symptom::Declined))
    }

    /// Notes an attempt of the test, and returns the index of its kind if that was open. A kind has failed only once
    /// attempts that began after the deadline have, so a target that recovers within its limit is never blamed.
    pub(super) fn attempted(
        &mut self,
        (slot, node): (usize, usize),
        completion: &Completion,
        invoked: Duration,
        limits: Limits,
    ) -> Option<usize> {
        let workload = self.workload_of(slot)?;
        let index = self.find(workload, &completion.op).filter(|index| self.kinds[*index].is_open())?;
        let kind = &mut self.kinds[index];
        let TestedWorkload { is_refusal_an_outage, lease, .. } = &self.workloads[workload];
        if is_answered(completion) {
            kind.served_by.insert(node);
            if kind.served_by.len() >= kind.breadth.nodes().min(limits.nodes) {
                kind.state = State::Works;
            }
            return Some(index);
        }
        let waited = invoked.saturating_sub(limits.began);
        kind.failures += 1;
        kind.late_failures += usize::from(waited > limits.recovery + lease.unwrap_or_default());
        let is_refused = completion.outcome == Outcome::Fail;
        // A store refuses to compact a revision twice.
        if is_refused && (!is_refusal_an_outage || completion.op.name() == "compact") {
            if kind.failures >= MAX_UNCLEAR_REFUSALS * limits.nodes {
                kind.end(Symptom::Declined, waited, Some(completion));
            }
            return Some(index);
        }
        let attempts_per_node = if is_refused && is_conditional(&completion.op) { MAX_REFUSALS } else { 1 };
        if kind.late_failures >= attempts_per_node * limits.nodes {
            kind.end(kind.outage(), waited, Some(completion));
        }
        Some(index)
    }
}
