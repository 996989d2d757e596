//! Two-phase and three-phase commit. Every node stores some accounts, participates in the transactions on them, and
//! coordinates its own clients' transactions.
//!
//! - **A yes vote is binding.** A participant persists its steps before voting, and holds its locks across restarts
//!   until it learns the decision.
//! - **A commit decision is durable** before it is announced. A transaction without a record is presumed aborted.
//! - **Duplicate and delayed messages are harmless.** A participant retains each outcome until the coordinator reports
//!   that all participants know it.
//! - In-doubt participants poll for the decision, and the coordinator retransmits it until all have acknowledged.
//!
//! With **three phases** (D. Skeen, "Nonblocking Commit Protocols", 1981), the coordinator sends a pre-commit after
//! unanimous yes votes, and decides once that is acknowledged. Surviving participants can then terminate without the
//! coordinator: they commit if any of them has pre-committed, and abort otherwise. A restarted participant waits for
//! all the others, or for one that knows the outcome. This assumes that a silent node has crashed, so the two sides of
//! a partition may decide differently.

use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_target_api::{
    ClockReading, CompactingJournal, Effect, Effects, Input, Machine, NodeId, Observation, RequestId, Role, RoleName,
    Status,
};
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, LockDecision, Step, Transaction};
use crate::message::{Known, Message, Record};
use crate::{Refusal, Request, RequestKind, Response};

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// Whether an in-doubt participant aborts unilaterally after a timeout.
    pub unilateral: bool,
    /// Whether a pre-commit phase precedes the decision.
    pub three_phases: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The timeout for collecting votes.
    pub wait: Duration,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A transaction for which this node has voted yes and awaits the decision.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PreparedTransaction {
    steps: Vec<Step>,
    since: Duration,
    last_sent: Duration,
    participants: Vec<NodeId>,
    ready: bool,
    /// Whether the vote predates a restart, in which case the others may have terminated without this node.
    recovered: bool,
    /// The states reported by other participants.
    peer_states: SortedMap<NodeId, Known>,
}

/// A transaction that this node coordinates, until it is decided.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct CoordinatedTransaction {
    id: RequestId,
    participants: SortedMap<NodeId, Vec<Step>>,
    /// The participants that voted yes, with their balances.
    yes: SortedMap<NodeId, Vec<(u64, i64)>>,
    /// The participants that acknowledged the pre-commit, once that phase has started.
    ready: Option<SortedSet<NodeId>>,
    last_sent: Duration,
    until: Duration,
}

/// A decision that some participants have not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingDecision {
    missing: SortedSet<NodeId>,
    last_sent: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Commitment {
    config: Config,
    me: NodeId,
    journal: CompactingJournal<Self>,
    incarnation: u32,
    number: u32,
    accounts: Accounts,
    promises: SortedMap<Transaction, PreparedTransaction>,
    /// The outcomes of finished transactions, retained while duplicates may arrive.
    outcomes: SortedMap<Transaction, bool>,
    /// For each coordinator, the watermark below which all transactions are settled.
    settled: SortedMap<NodeId, Transaction>,
    /// `Prepare` messages waiting for locks, with their senders.
    parked: SortedMap<Transaction, (NodeId, Message)>,
    votes: SortedMap<Transaction, CoordinatedTransaction>,
    committed: SortedMap<Transaction, PendingDecision>,
    /// Transactions that were in pre-commit before a restart, with the participants that may not know the outcome.
    deciding: SortedMap<Transaction, PendingDecision>,
    reported_role: Option<Role>,
}

impl Machine for Commitment {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Commitment {
            config: config.clone(),
            me,
            journal: CompactingJournal::default(),
            incarnation: 0,
            number: 0,
            accounts: Accounts::default(),
            promises: SortedMap::new(),
            outcomes: SortedMap::new(),
            settled: SortedMap::new(),
            parked: SortedMap::new(),
            votes: SortedMap::new(),
            committed: SortedMap::new(),
            deciding: SortedMap::new(),
            reported_role: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                recovered.into_iter().for_each(|record| self.recover(record, at));
                self.incarnation += 1;
                self.append_record(Record::Began(self.incarnation), effects);
                effects.set_timer(Tick, self.config.retry_after / 4);
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.config.retry_after / 4);
            }
            Input::Request { id, request: Request(ask) } => self.request(id, ask, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        let role = self.role();
        if self.reported_role.replace(role) != Some(role) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status { role: self.role(), term: 0, leader: None, commit_index: 0, digest: 0 }
    }
}

impl Commitment {
    /// A participant is in doubt once it has had to poll for a decision.
    fn role(&self) -> Role {
        let doubts = self.promises.values().any(|promise| promise.last_sent > promise.since);
        Role::Own(RoleName(if doubts { "in-doubt" } else { "participant" }))
    }

    fn recover(&mut self, record: Record, at: Duration) {
        match record {
            Record::Began(incarnation) => self.incarnation = incarnation,
            Record::Balances(balances) => self.accounts.set(balances),
            Record::Voted(transaction, steps, participants) => {
                self.promise(transaction, steps, participants, at);
                self.promises.entry(transaction).and_modify(|promise| promise.recovered = true);
            }
            Record::Ready(transaction) => {
                self.promises.entry(transaction).and_modify(|promise| promise.ready = true);
            }
            Record::Deciding(transaction, participants) => {
                let decision =
                    PendingDecision { missing: participants.into_iter().collect(), last_sent: Duration::ZERO };
                self.deciding.insert(transaction, decision);
            }
            Record::Over(transaction, commit) => self.apply_decision(transaction, commit),
            Record::Settled(transaction) => {
                self.settled.insert(transaction.by, transaction);
            }
            Record::Committed(transaction, participants) => {
                let decision =
                    PendingDecision { missing: participants.into_iter().collect(), last_sent: Duration::ZERO };
                self.deciding.remove(&transaction);
                self.committed.insert(transaction, decision);
            }
            Record::Known(transaction) => {
                self.deciding.remove(&transaction);
                self.committed.remove(&transaction);
            }
        }
    }

    fn append_record(&mut self, record: Record, effects: &mut Effects<Self>) {
        let state = || {
            let balances = self.accounts.balances();
            let settled = self.settled.values().map(|txn| Record::Settled(*txn));
            let outcomes = self.outcomes.iter().map(|(txn, commit)| Record::Over(*txn, *commit));
            let promises = self.promises.iter().flat_map(|(txn, promise)| {
                let voted = Record::Voted(*txn, promise.steps.clone(), promise.participants.clone());
                [Some(voted), promise.ready.then_some(Record::Ready(*txn))].into_iter().flatten()
            });
            let missing = |decision: &PendingDecision| decision.missing.iter().copied().collect();
            let committed = self.committed.iter().map(|(txn, one)| Record::Committed(*txn, missing(one)));
            let deciding = self.deciding.iter().map(|(txn, one)| Record::Deciding(*txn, missing(one)));
            let ready = self.votes.iter().filter(|(_, vote)| vote.ready.is_some());
            let ready = ready.map(|(txn, vote)| Record::Deciding(*txn, vote.participants.keys().copied().collect()));
            let first = [Record::Began(self.incarnation), Record::Balances(balances)].into_iter();
            first.chain(settled).chain(outcomes).chain(promises).chain(deciding).chain(ready).chain(committed).collect()
        };
        self.journal.append_or_compact(record, state, effects);
    }

    fn respond(&mut self, id: RequestId, result: Result<Vec<(u64, i64)>, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Sends a message once the log is durable. Messages to this node are handled directly.
    fn send(&mut self, to: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        if to == self.me {
            return self.receive(to, message, at, effects);
        }
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn promise(&mut self, transaction: Transaction, steps: Vec<Step>, participants: Vec<NodeId>, at: Duration) {
        self.accounts.lock(&steps, transaction);
        let (ready, recovered, peer_states) = (false, false, SortedMap::new());
        self.promises.insert(
            transaction,
            PreparedTransaction { steps, since: at, last_sent: at, participants, ready, recovered, peer_states },
        );
    }

    /// The oldest transaction coordinated here whose outcome a participant may not know.
    fn unsettled(&self) -> Transaction {
        let next = Transaction { by: self.me, life: self.incarnation, number: self.number };
        let open = self.votes.keys().chain(self.committed.keys()).chain(self.deciding.keys()).min();
        open.copied().unwrap_or(next).min(next)
    }

    /// Advances the settled watermark, and returns whether `transaction` is settled or finished locally.
    fn is_finished(&mut self, transaction: Transaction, settled: Transaction) -> bool {
        let known = self.settled.entry(settled.by).or_insert(settled);
        *known = settled.max(*known);
        let known = *known;
        self.outcomes.retain(|txn, _| txn.by != known.by || *txn >= known);
        transaction < known || self.outcomes.contains_key(&transaction)
    }

    /// Applies the decision and releases the locks.
    fn apply_decision(&mut self, transaction: Transaction, commit: bool) {
        self.outcomes.insert(transaction, commit);
        let Some(promise) = self.promises.remove(&transaction) else { return };
        self.accounts.unlock(&promise.steps, commit);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Prepare { transaction, settled, .. } if self.is_finished(transaction, settled) => {}
            Message::Prepare { transaction, steps, settled, parts: participants } => {
                if !self.promises.contains_key(&transaction) {
                    match self.accounts.lock_decision(&steps, transaction) {
                        LockDecision::Free => {}
                        LockDecision::Wait => {
                            let prepare = Message::Prepare { transaction, steps, settled, parts: participants };
                            return drop(self.parked.insert(transaction, (from, prepare)));
                        }
                        LockDecision::Die => return self.send(from, Message::No { transaction }, at, effects),
                    }
                    self.promise(transaction, steps.clone(), participants.clone(), at);
                    self.append_record(Record::Voted(transaction, steps.clone(), participants), effects);
                }
                let held = self.accounts.held(&steps);
                self.send(from, Message::Yes { transaction, held }, at, effects);
            }
            Message::Yes { transaction, held } => {
                let Some(vote) = self.votes.get_mut(&transaction) else { return };
                vote.yes.insert(from, held);
                if vote.yes.len() < vote.participants.len() || vote.ready.is_some() {
                    return;
                }
                if !self.config.three_phases {
                    return self.decide(transaction, Ok(()), at, effects);
                }
                // A participant that does not acknowledge is presumed crashed, and will poll after it restarts.
                (vote.ready, vote.last_sent, vote.until) =
                    (Some(SortedSet::new()), at, at + self.config.retry_after * 3);
                let participants: Vec<NodeId> = vote.participants.keys().copied().collect();
                self.append_record(Record::Deciding(transaction, participants.clone()), effects);
                participants.into_iter().for_each(|to| self.send(to, Message::Ready { transaction }, at, effects));
            }
            Message::Ready { transaction } => {
                if let Some(promise) = self.promises.get_mut(&transaction) {
                    promise.ready = true;
                    self.append_record(Record::Ready(transaction), effects);
                    self.send(from, Message::IsReady { transaction }, at, effects);
                } else if let Some(commit) = self.outcomes.get(&transaction) {
                    let known = Known::Over(*commit);
                    self.send(from, Message::Stands { transaction, known }, at, effects);
                }
            }
            Message::IsReady { transaction } => {
                let Some(CoordinatedTransaction { ready: Some(ready), participants, .. }) =
                    self.votes.get_mut(&transaction)
                else {
                    return;
                };
                ready.insert(from);
                if ready.len() == participants.len() {
                    self.decide(transaction, Ok(()), at, effects);
                }
            }
            Message::State { transaction } => {
                let known = match (self.outcomes.get(&transaction), self.promises.get(&transaction)) {
                    (Some(commit), _) => Known::Over(*commit),
                    (None, Some(promise)) if promise.ready => Known::Ready,
                    (None, Some(_)) => Known::Promised,
                    (None, None) if self.settled.get(&transaction.by).is_some_and(|known| transaction < *known) => {
                        return;
                    }
                    (None, None) => {
                        // The sender may abort based on this response, so this node must never vote yes afterwards.
                        self.parked.remove(&transaction);
                        self.outcomes.insert(transaction, false);
                        self.append_record(Record::Over(transaction, false), effects);
                        Known::Over(false)
                    }
                };
                self.send(from, Message::Stands { transaction, known }, at, effects);
            }
            Message::Stands { transaction, known } => {
                if let (Known::Over(commit), true) = (known, self.votes.contains_key(&transaction)) {
                    let result = if commit { Ok(()) } else { Err(Refusal::Unavailable) };
                    self.decide(transaction, result, at, effects);
                }
                if let (Known::Over(_), Some(decision)) = (known, self.deciding.get_mut(&transaction)) {
                    decision.missing.remove(&from);
                    if decision.missing.is_empty() {
                        self.deciding.remove(&transaction);
                        self.append_record(Record::Known(transaction), effects);
                    }
                }
                // This node's own state does not count as a peer's report.
                let Some(promise) = self.promises.get_mut(&transaction).filter(|_| from != self.me) else { return };
                promise.peer_states.insert(from, known);
                if let Known::Over(commit) = known {
                    self.end(transaction, commit, at, effects);
                }
            }
            Message::No { transaction } => self.decide(transaction, Err(Refusal::Locked), at, effects),
            Message::Decide { transaction, commit } => {
                if self.promises.contains_key(&transaction) {
                    self.apply_decision(transaction, commit);
                    self.append_record(Record::Over(transaction, commit), effects);
                }
                self.outcomes.entry(transaction).or_insert(commit);
                self.send(from, Message::Done { transaction }, at, effects);
                self.unpark(at, effects);
            }
            Message::Done { transaction } => {
                if let Some(decision) = self.committed.get_mut(&transaction) {
                    decision.missing.remove(&from);
                    if decision.missing.is_empty() {
                        self.committed.remove(&transaction);
                        self.append_record(Record::Known(transaction), effects);
                    }
                }
            }
            // Do not presume abort while votes are being collected, or if participants may have terminated a
            // transaction from a previous incarnation.
            Message::Outcome { transaction }
                if self.votes.contains_key(&transaction) || self.deciding.contains_key(&transaction) => {}
            Message::Outcome { transaction } => {
                let commit = self.committed.contains_key(&transaction);
                self.send(from, Message::Decide { transaction, commit }, at, effects);
            }
        }
    }

    /// Applies and logs an outcome, then retries the transactions waiting for locks.
    fn end(&mut self, transaction: Transaction, commit: bool, at: Duration, effects: &mut Effects<Self>) {
        self.apply_decision(transaction, commit);
        self.append_record(Record::Over(transaction, commit), effects);
        self.unpark(at, effects);
    }

    /// The three-phase termination rule: decides from the surviving participants' states.
    fn termination_decision(&self, promise: &PreparedTransaction) -> Option<bool> {
        let all = promise.peer_states.len() + 1 >= promise.participants.len();
        let ready = promise.ready || promise.peer_states.values().any(|known| *known == Known::Ready);
        (all || !promise.recovered).then_some(ready)
    }

    /// Retries the `Prepare` messages that are waiting for locks.
    fn unpark(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for (from, message) in std::mem::take(&mut self.parked).into_values() {
            self.receive(from, message, at, effects);
        }
    }

    /// Decides a transaction after voting has completed or timed out.
    fn decide(
        &mut self,
        transaction: Transaction,
        result: Result<(), Refusal>,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let Some(vote) = self.votes.remove(&transaction) else { return };
        let participants: Vec<NodeId> = vote.participants.keys().copied().collect();
        if result.is_err() && vote.ready.is_some() {
            self.append_record(Record::Known(transaction), effects);
        }
        if result.is_ok() {
            self.committed.insert(
                transaction,
                PendingDecision { missing: participants.iter().copied().collect(), last_sent: at },
            );
            self.append_record(Record::Committed(transaction, participants.clone()), effects);
        }
        let held = vote.yes.into_values().flatten().collect();
        self.respond(vote.id, result.map(|()| held), effects);
        for to in participants {
            self.send(to, Message::Decide { transaction, commit: result.is_ok() }, at, effects);
        }
    }

    fn request(&mut self, id: RequestId, ask: RequestKind, at: Duration, effects: &mut Effects<Self>) {
        let Some(participants) = ask.parts(self.config.nodes) else { return self.respond(id, Ok(Vec::new()), effects) };
        self.number += 1;
        let transaction = Transaction { by: self.me, life: self.incarnation, number: self.number };
        let until = at + self.config.wait;
        let vote = CoordinatedTransaction {
            id,
            participants: participants.clone(),
            yes: SortedMap::new(),
            ready: None,
            last_sent: at,
            until,
        };
        self.votes.insert(transaction, vote);
        let all: Vec<NodeId> = participants.keys().copied().collect();
        for (to, steps) in participants {
            // This node's own no vote may already have aborted the transaction.
            if self.votes.contains_key(&transaction) {
                let settled = self.unsettled();
                self.send(to, Message::Prepare { transaction, steps, settled, parts: all.clone() }, at, effects);
            }
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let retry = self.config.retry_after;
        let late: Vec<Transaction> =
            self.votes.iter().filter(|(_, vote)| vote.until <= at).map(|(txn, _)| *txn).collect();
        for transaction in late {
            let ready = self.votes.get(&transaction).is_some_and(|vote| vote.ready.is_some());
            self.decide(transaction, if ready { Ok(()) } else { Err(Refusal::Unavailable) }, at, effects);
        }
        let (mut retransmissions, settled): (Vec<(NodeId, Message)>, _) = (Vec::new(), self.unsettled());
        for (transaction, vote) in self.votes.iter_mut().filter(|(_, vote)| at >= vote.last_sent + retry) {
            vote.last_sent = at;
            if let Some(ready) = &vote.ready {
                let silent = vote.participants.keys().filter(|node| !ready.contains(node));
                retransmissions.extend(silent.map(|node| (*node, Message::Ready { transaction: *transaction })));
                continue;
            }
            let participants: Vec<NodeId> = vote.participants.keys().copied().collect();
            let silent = vote.participants.iter().filter(|(node, _)| !vote.yes.contains_key(node));
            retransmissions.extend(silent.map(|(node, steps)| {
                let (transaction, steps, participants) = (*transaction, steps.clone(), participants.clone());
                (*node, Message::Prepare { transaction, steps, settled, parts: participants })
            }));
        }
        for (transaction, decision) in self.deciding.iter_mut().filter(|(_, one)| at >= one.last_sent + retry) {
            decision.last_sent = at;
            let state = Message::State { transaction: *transaction };
            retransmissions.extend(decision.missing.iter().map(|node| (*node, state.clone())));
        }
        for (transaction, decision) in self.committed.iter_mut().filter(|(_, one)| at >= one.last_sent + retry) {
            decision.last_sent = at;
            let decide = Message::Decide { transaction: *transaction, commit: true };
            retransmissions.extend(decision.missing.iter().map(|node| (*node, decide.clone())));
        }
        let (mut aborted, mut ended) = (Vec::new(), Vec::new());
        let me = self.me;
        for (transaction, promise) in self.promises.iter_mut().filter(|(_, promise)| at >= promise.last_sent + retry) {
            promise.last_sent = at;
            if self.config.unilateral && at >= promise.since + retry * 3 {
                aborted.push(*transaction);
            } else {
                retransmissions.push((transaction.by, Message::Outcome { transaction: *transaction }));
            }
            if self.config.three_phases {
                let others = promise.participants.iter().filter(|node| **node != me);
                retransmissions.extend(others.map(|node| (*node, Message::State { transaction: *transaction })));
                if at >= promise.since + retry * 6 {
                    ended.push(*transaction);
                }
            }
        }
        for transaction in ended {
            let end = self.promises.get(&transaction).and_then(|promise| self.termination_decision(promise));
            if let Some(commit) = end {
                self.end(transaction, commit, at, effects);
            }
        }
        for transaction in aborted {
            self.end(transaction, false, at, effects);
        }
        retransmissions.into_iter().for_each(|(to, message)| self.send(to, message, at, effects));
    }
}
