//! Client request handling.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use duress_target_api::{ClockReading, Effects, MembershipChange, RequestId};

use super::reconfiguration::is_final_when_chosen;
use super::{Config, Paxos, Reads, RoleState};
use crate::api::{ClientId, Op, Refusal, Request, Response, Step};
use crate::bugs::Bug;
use crate::store::{Begun, Command, Isolation, Outcome};

/// A client and sequence number, which identify a request across retries.
type RequestKey = (ClientId, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RequestQueue {
    /// Writes not yet proposed, which can still fail definitely.
    pub pending: VecDeque<PendingWrite>,
    /// The client attempt waiting for each write, whether proposed or not.
    waiting: BTreeMap<RequestKey, RequestId>,
    /// Reads, in the order of their rounds.
    pub reads: VecDeque<WaitingRead>,
}

/// A write waiting for room in a batch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct PendingWrite {
    request: Request,
    /// The result of the transaction's read phase, if it has a separate one.
    begun: Option<Begun>,
}

/// A read waiting for a majority to confirm the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WaitingRead {
    /// The first round started after the read arrived.
    round: u64,
    kind: WaitingReadKind,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum WaitingReadKind {
    Read {
        id: RequestId,
        op: Op,
    },
    /// The read phase of a transaction. Its client is tracked in `waiting`, as for any write.
    Begin(Request),
}

impl RequestQueue {
    /// Removes and returns the attempt waiting for an applied write.
    pub(super) fn take(&mut self, key: RequestKey) -> Option<RequestId> {
        self.waiting.remove(&key)
    }

    /// Takes the oldest pending write if it is a membership change.
    pub(super) fn next_change(&mut self) -> Option<(Request, MembershipChange)> {
        let Op::Reconfigure(change) = self.pending.front()?.request.op else { return None };
        self.pending.pop_front().map(|pending| (pending.request, change))
    }

    /// Takes the oldest pending writes that fit in one message, up to a membership change, and stamps them `at`.
    pub(super) fn next_batch(&mut self, at: Duration, config: &Config) -> Vec<Command> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(PendingWrite { request, begun }) = self.pending.front() {
            bytes += request.op.size() + begun.as_ref().map_or(0, Begun::size);
            let full = !batch.is_empty() && (bytes > config.message_bytes || batch.len() >= config.batch_entries);
            if full || matches!(request.op, Op::Reconfigure(_)) {
                break;
            }
            batch.extend(self.pending.pop_front().map(|PendingWrite { request, begun }| match begun {
                None => Command::Request { request, at },
                Some(begun) => Command::Transaction { request, at, begun },
            }));
        }
        batch
    }
}

impl Paxos {
    pub(super) fn response(&self, result: Outcome) -> Response {
        Response { node: self.me, term: self.term(), result }
    }

    pub(super) fn refuse(&self, id: RequestId, refusal: Refusal, effects: &mut Effects<Self>) {
        effects.respond(id, self.response(Err(refusal)));
    }

    pub(super) fn request(&mut self, id: RequestId, request: Request, now: ClockReading, effects: &mut Effects<Self>) {
        if self.damaged || !self.is_member() {
            return self.refuse(id, Refusal::Unavailable, effects);
        }
        if let Op::Reconfigure(change) = request.op
            && self.membership.reflects(change)
            && is_final_when_chosen(change, self.membership)
        {
            // Any member answers, because there may be no leader until the client has started the new node.
            return effects.respond(id, self.response(self.store.list_members()));
        }
        let local = match &request.op {
            Op::Scan { .. } => true,
            op if op.is_read() => self.config.reads == Reads::Local || self.holds_lease(now),
            _ => false,
        };
        if local && let Some(reply) = self.store.read(&request.op) {
            return effects.respond(id, self.response(Ok(reply)));
        }
        if !matches!(self.state, RoleState::Leader(_)) {
            return self.refuse(id, Refusal::NotLeader { leader: self.leader }, effects);
        }
        if request.op.is_read() {
            if self.requests.reads.len() >= self.config.max_pending {
                return self.refuse(id, Refusal::Unavailable, effects);
            }
            self.wait_for_majority(WaitingReadKind::Read { id, op: request.op });
            return self.advance_reads(now, effects);
        }
        if !self.bug(Bug::RetryAppliedTwice)
            && let Some(outcome) = self.store.cached_outcome(&request)
        {
            return effects.respond(id, self.response(outcome));
        }
        let key = (request.client, request.sequence);
        if let Some(waiting) = self.requests.waiting.get_mut(&key) {
            // A retry of a request in flight. The latest attempt receives the result.
            let earlier = std::mem::replace(waiting, id);
            return self.refuse(earlier, Refusal::Unknown, effects);
        }
        if self.requests.waiting.len() >= self.config.max_pending {
            return self.refuse(id, Refusal::Unavailable, effects);
        }
        self.requests.waiting.insert(key, id);
        match self.isolation_of(&request.op) {
            Isolation::Serializable => self.requests.pending.push_back(PendingWrite { request, begun: None }),
            _ if self.bug(Bug::StaleSnapshotAfterFailOver) => self.begin(request),
            _ => {
                self.wait_for_majority(WaitingReadKind::Begin(request));
                return self.advance_reads(now, effects);
            }
        }
        self.flush(now, effects);
    }

    fn wait_for_majority(&mut self, kind: WaitingReadKind) {
        let round = self.next_read_round();
        self.requests.reads.push_back(WaitingRead { round, kind });
    }

    /// The isolation level of `op`. An operation that does not both read and write executes at its log position, and so
    /// is serializable.
    fn isolation_of(&self, op: &Op) -> Isolation {
        let Op::Txn { steps } = op else { return Isolation::Serializable };
        match self.config.isolation {
            _ if !steps.iter().any(|(_, step)| *step == Step::Read) => Isolation::Serializable,
            Isolation::Serializable if self.bug(Bug::WriteSkewLetThrough) => Isolation::Snapshot,
            isolation => isolation,
        }
    }

    /// Runs a transaction's read phase on the applied state, and queues the transaction for proposal.
    fn begin(&mut self, request: Request) {
        let Op::Txn { steps } = &request.op else { return };
        let isolation = self.isolation_of(&request.op);
        let begun = if self.bug(Bug::UncommittedRead) {
            let proposed = self.log.entries_from(self.commit() + 1).map(|entry| &entry.command);
            self.store.begin_with_dirty_reads(proposed, steps, isolation)
        } else {
            self.store.begin(steps, isolation)
        };
        self.requests.pending.push_back(PendingWrite { request, begun: Some(begun) });
    }

    /// Serves the reads and begins the transactions whose rounds are confirmed.
    pub(super) fn serve_reads(&mut self, confirmed: u64, effects: &mut Effects<Self>) {
        while self.requests.reads.front().is_some_and(|read| read.round <= confirmed)
            && let Some(read) = self.requests.reads.pop_front()
        {
            match read.kind {
                WaitingReadKind::Read { id, op } => {
                    let outcome = self.store.read(&op).ok_or(Refusal::NotSupported);
                    effects.respond(id, self.response(outcome));
                }
                WaitingReadKind::Begin(request) => self.begin(request),
            }
        }
    }

    /// Responds to all waiting clients after losing leadership. Proposed writes may still be chosen.
    pub(super) fn abort_requests(&mut self, leader: Option<duress_target_api::NodeId>, effects: &mut Effects<Self>) {
        let queue = std::mem::take(&mut self.requests);
        let mut waiting = queue.waiting;
        let mut never_proposed: Vec<RequestId> = Vec::new();
        let mut take_waiter = |request: &Request| waiting.remove(&(request.client, request.sequence));
        never_proposed.extend(queue.pending.iter().filter_map(|pending| take_waiter(&pending.request)));
        never_proposed.extend(queue.reads.iter().filter_map(|read| match &read.kind {
            WaitingReadKind::Read { id, .. } => Some(*id),
            WaitingReadKind::Begin(request) => take_waiter(request),
        }));
        for id in never_proposed {
            self.refuse(id, Refusal::NotLeader { leader }, effects);
        }
        for id in waiting.into_values() {
            self.refuse(id, Refusal::Unknown, effects);
        }
    }

    /// After a former leader repeats phase 1, responds `Unknown` to requests that were not re-proposed.
    pub(super) fn abort_lost_requests(&mut self, commands: &[Command], effects: &mut Effects<Self>) {
        let mut waiting = std::mem::take(&mut self.requests.waiting);
        let reproposed = commands.iter().filter_map(Command::request);
        let begins = self.requests.reads.iter().filter_map(|read| match &read.kind {
            WaitingReadKind::Begin(request) => Some(request),
            WaitingReadKind::Read { .. } => None,
        });
        let pending = self.requests.pending.iter().map(|pending| &pending.request);
        for request in reproposed.chain(pending).chain(begins) {
            let key = (request.client, request.sequence);
            if let Some(id) = waiting.remove(&key) {
                self.requests.waiting.insert(key, id);
            }
        }
        for id in waiting.into_values() {
            self.refuse(id, Refusal::Unknown, effects);
        }
    }
}
