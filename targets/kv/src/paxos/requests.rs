//! Client request handling.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use duress_target_api::{Effects, Reading, RequestId};

use super::{CHUNK, Part, Paxos, Reads};
use crate::api::{ClientId, Op, Refusal, Request, Response, Step};
use crate::bugs::Bug;
use crate::store::{Begun, Command, Isolation, Outcome};

/// The maximum number of outstanding writes at a leader, and separately of reads.
const MAX_WAITING: usize = 4096;
/// The maximum number of requests in a batch.
const MAX_BATCH: usize = 1024;

/// A client and sequence number, which identify a request across retries.
type Name = (ClientId, u64);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Desk {
    /// Writes not yet proposed, which can still fail definitely.
    pub pending: VecDeque<Pending>,
    /// The client attempt waiting for each write, whether proposed or not.
    waiting: BTreeMap<Name, RequestId>,
    /// Reads, in the order of their rounds.
    pub reads: VecDeque<WaitingRead>,
}

/// A write waiting for room in a batch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Pending {
    request: Request,
    /// The result of the transaction's read phase, if it has a separate one.
    begun: Option<Begun>,
}

/// A read waiting for a majority to confirm the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct WaitingRead {
    /// The first round started after the read arrived.
    round: u64,
    what: Waiting,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Waiting {
    Read {
        id: RequestId,
        op: Op,
    },
    /// The read phase of a transaction. Its client is tracked in `waiting`, as for any write.
    Begin(Request),
}

impl Desk {
    /// Removes and returns the attempt waiting for an applied write.
    pub(super) fn take(&mut self, name: Name) -> Option<RequestId> {
        self.waiting.remove(&name)
    }

    /// Takes the oldest pending writes that fit in one message, and timestamps them with `at`.
    pub(super) fn next_batch(&mut self, at: Duration) -> Vec<Command> {
        let mut batch = Vec::new();
        let mut bytes = 0;
        while let Some(Pending { request, begun }) = self.pending.front() {
            bytes += request.op.size() + begun.as_ref().map_or(0, Begun::size);
            if !batch.is_empty() && (bytes > CHUNK || batch.len() >= MAX_BATCH) {
                break;
            }
            batch.extend(self.pending.pop_front().map(|Pending { request, begun }| match begun {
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

    fn refuse(&self, id: RequestId, refusal: Refusal, effects: &mut Effects<Self>) {
        effects.respond(id, self.response(Err(refusal)));
    }

    pub(super) fn request(&mut self, id: RequestId, request: Request, now: Reading, effects: &mut Effects<Self>) {
        if self.damaged {
            return self.refuse(id, Refusal::Unavailable, effects);
        }
        let local = match &request.op {
            Op::Scan { .. } => true,
            op if op.is_read() => self.config.reads == Reads::Local || self.holds_lease(now),
            _ => false,
        };
        if local && let Some(reply) = self.store.read(&request.op) {
            return effects.respond(id, self.response(Ok(reply)));
        }
        if !matches!(self.part, Part::Leader(_)) {
            return self.refuse(id, Refusal::NotLeader { leader: self.leader }, effects);
        }
        if request.op.is_read() {
            if self.desk.reads.len() >= MAX_WAITING {
                return self.refuse(id, Refusal::Unavailable, effects);
            }
            self.wait_for_majority(Waiting::Read { id, op: request.op });
            return self.serve_reads(now, effects);
        }
        if !self.bug(Bug::RetryAppliedTwice)
            && let Some(outcome) = self.store.seen(&request)
        {
            return effects.respond(id, self.response(outcome));
        }
        let name = (request.client, request.sequence);
        if let Some(waiting) = self.desk.waiting.get_mut(&name) {
            // A retry of a request in flight. The latest attempt receives the result.
            let earlier = std::mem::replace(waiting, id);
            return self.refuse(earlier, Refusal::Unknown, effects);
        }
        if self.desk.waiting.len() >= MAX_WAITING {
            return self.refuse(id, Refusal::Unavailable, effects);
        }
        self.desk.waiting.insert(name, id);
        match self.isolation_of(&request.op) {
            Isolation::Serializable => self.desk.pending.push_back(Pending { request, begun: None }),
            _ if self.bug(Bug::StaleSnapshotAfterFailOver) => self.begin(request),
            _ => {
                self.wait_for_majority(Waiting::Begin(request));
                return self.serve_reads(now, effects);
            }
        }
        self.flush(now, effects);
    }

    fn wait_for_majority(&mut self, what: Waiting) {
        let round = self.round_of_reads();
        self.desk.reads.push_back(WaitingRead { round, what });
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
            let proposed = self.log.from(self.commit() + 1).map(|entry| &entry.command);
            self.store.begin_upon(proposed, steps, isolation)
        } else {
            self.store.begin(steps, isolation)
        };
        self.desk.pending.push_back(Pending { request, begun: Some(begun) });
    }

    /// Serves the reads and begins the transactions whose rounds are confirmed.
    pub(super) fn answer_reads(&mut self, confirmed: u64, effects: &mut Effects<Self>) {
        while self.desk.reads.front().is_some_and(|read| read.round <= confirmed)
            && let Some(read) = self.desk.reads.pop_front()
        {
            match read.what {
                Waiting::Read { id, op } => {
                    let outcome = self.store.read(&op).ok_or(Refusal::NotSupported);
                    effects.respond(id, self.response(outcome));
                }
                Waiting::Begin(request) => self.begin(request),
            }
        }
    }

    /// Responds to all waiting clients after losing leadership. Proposed writes may still be chosen.
    pub(super) fn dismiss(&mut self, leader: Option<duress_target_api::NodeId>, effects: &mut Effects<Self>) {
        let desk = std::mem::take(&mut self.desk);
        let mut waiting = desk.waiting;
        let mut never_proposed: Vec<RequestId> = Vec::new();
        let mut change = |request: &Request| waiting.remove(&(request.client, request.sequence));
        never_proposed.extend(desk.pending.iter().filter_map(|pending| change(&pending.request)));
        never_proposed.extend(desk.reads.iter().filter_map(|read| match &read.what {
            Waiting::Read { id, .. } => Some(*id),
            Waiting::Begin(request) => change(request),
        }));
        for id in never_proposed {
            self.refuse(id, Refusal::NotLeader { leader }, effects);
        }
        for id in waiting.into_values() {
            self.refuse(id, Refusal::Unknown, effects);
        }
    }

    /// After a former leader repeats phase 1, responds `Unknown` to requests that were not re-proposed.
    pub(super) fn dismiss_lost(&mut self, commands: &[Command], effects: &mut Effects<Self>) {
        let mut waiting = std::mem::take(&mut self.desk.waiting);
        let again = commands.iter().filter_map(Command::request);
        let begins = self.desk.reads.iter().filter_map(|read| match &read.what {
            Waiting::Begin(request) => Some(request),
            Waiting::Read { .. } => None,
        });
        let pending = self.desk.pending.iter().map(|pending| &pending.request);
        for request in again.chain(pending).chain(begins) {
            let name = (request.client, request.sequence);
            if let Some(id) = waiting.remove(&name) {
                self.desk.waiting.insert(name, id);
            }
        }
        for id in waiting.into_values() {
            self.refuse(id, Refusal::Unknown, effects);
        }
    }
}
