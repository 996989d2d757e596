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

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::{
    Effect, Effects, Input, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, ShortJournal, Status,
};
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, Step, Transaction, Way};
use crate::message::{Known, Message, Record};
use crate::{Ask, Refusal, Request, Response};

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
struct Promise {
    steps: Vec<Step>,
    since: Duration,
    asked: Duration,
    parts: Vec<NodeId>,
    ready: bool,
    /// Whether the vote predates a restart, in which case the others may have terminated without this node.
    old: bool,
    /// The states reported by other participants.
    heard: BTreeMap<NodeId, Known>,
}

/// A transaction that this node coordinates, until it is decided.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Vote {
    id: RequestId,
    parts: BTreeMap<NodeId, Vec<Step>>,
    /// The participants that voted yes, with their balances.
    yes: BTreeMap<NodeId, Vec<(u64, i64)>>,
    /// The participants that acknowledged the pre-commit, once that phase has started.
    ready: Option<BTreeSet<NodeId>>,
    asked: Duration,
    until: Duration,
}

/// A decision that some participants have not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Decision {
    missing: BTreeSet<NodeId>,
    told: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Commitment {
    config: Config,
    me: NodeId,
    journal: ShortJournal<Self>,
    life: u32,
    number: u32,
    accounts: Accounts,
    promises: BTreeMap<Transaction, Promise>,
    /// The outcomes of finished transactions, retained while duplicates may arrive.
    over: BTreeMap<Transaction, bool>,
    /// For each coordinator, the watermark below which all transactions are settled.
    settled: BTreeMap<NodeId, Transaction>,
    /// `Prepare` messages waiting for locks, with their senders.
    parked: BTreeMap<Transaction, (NodeId, Message)>,
    votes: BTreeMap<Transaction, Vote>,
    committed: BTreeMap<Transaction, Decision>,
    /// Transactions that were in pre-commit before a restart, with the participants that may not know the outcome.
    deciding: BTreeMap<Transaction, Decision>,
    said: Option<Role>,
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
            journal: ShortJournal::default(),
            life: 0,
            number: 0,
            accounts: Accounts::default(),
            promises: BTreeMap::new(),
            over: BTreeMap::new(),
            settled: BTreeMap::new(),
            parked: BTreeMap::new(),
            votes: BTreeMap::new(),
            committed: BTreeMap::new(),
            deciding: BTreeMap::new(),
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                recovered.into_iter().for_each(|record| self.recover(record, at));
                self.life += 1;
                self.note(Record::Began(self.life), effects);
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
        let said = self.role();
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status { role: self.role(), term: 0, leader: None, commit_index: 0, digest: 0 }
    }
}

impl Commitment {
    /// A participant is in doubt once it has had to poll for a decision.
    fn role(&self) -> Role {
        let doubts = self.promises.values().any(|promise| promise.asked > promise.since);
        Role::Own(RoleName(if doubts { "in-doubt" } else { "participant" }))
    }

    fn recover(&mut self, record: Record, at: Duration) {
        match record {
            Record::Began(life) => self.life = life,
            Record::Balances(balances) => self.accounts.set(balances),
            Record::Voted(transaction, steps, parts) => {
                self.promise(transaction, steps, parts, at);
                self.promises.entry(transaction).and_modify(|promise| promise.old = true);
            }
            Record::Ready(transaction) => {
                self.promises.entry(transaction).and_modify(|promise| promise.ready = true);
            }
            Record::Deciding(transaction, parts) => {
                let decision = Decision { missing: parts.into_iter().collect(), told: Duration::ZERO };
                self.deciding.insert(transaction, decision);
            }
            Record::Over(transaction, commit) => self.carry_out(transaction, commit),
            Record::Settled(transaction) => {
                self.settled.insert(transaction.by, transaction);
            }
            Record::Committed(transaction, parts) => {
                let decision = Decision { missing: parts.into_iter().collect(), told: Duration::ZERO };
                self.deciding.remove(&transaction);
                self.committed.insert(transaction, decision);
            }
            Record::Known(transaction) => {
                self.deciding.remove(&transaction);
                self.committed.remove(&transaction);
            }
        }
    }

    fn note(&mut self, record: Record, effects: &mut Effects<Self>) {
        let state = || {
            let balances = self.accounts.balances();
            let settled = self.settled.values().map(|name| Record::Settled(*name));
            let over = self.over.iter().map(|(name, commit)| Record::Over(*name, *commit));
            let promises = self.promises.iter().flat_map(|(name, promise)| {
                let voted = Record::Voted(*name, promise.steps.clone(), promise.parts.clone());
                [Some(voted), promise.ready.then_some(Record::Ready(*name))].into_iter().flatten()
            });
            let missing = |decision: &Decision| decision.missing.iter().copied().collect();
            let committed = self.committed.iter().map(|(name, one)| Record::Committed(*name, missing(one)));
            let deciding = self.deciding.iter().map(|(name, one)| Record::Deciding(*name, missing(one)));
            let ready = self.votes.iter().filter(|(_, vote)| vote.ready.is_some());
            let ready = ready.map(|(name, vote)| Record::Deciding(*name, vote.parts.keys().copied().collect()));
            let first = [Record::Began(self.life), Record::Balances(balances)].into_iter();
            first.chain(settled).chain(over).chain(promises).chain(deciding).chain(ready).chain(committed).collect()
        };
        self.journal.note(record, state, effects);
    }

    fn respond(&mut self, id: RequestId, result: Result<Vec<(u64, i64)>, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Sends a message once the log is durable. Messages to this node are handled directly.
    fn tell(&mut self, to: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        if to == self.me {
            return self.receive(to, message, at, effects);
        }
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn promise(&mut self, transaction: Transaction, steps: Vec<Step>, parts: Vec<NodeId>, at: Duration) {
        self.accounts.lock(&steps, transaction);
        let (ready, old, heard) = (false, false, BTreeMap::new());
        self.promises.insert(transaction, Promise { steps, since: at, asked: at, parts, ready, old, heard });
    }

    /// The oldest transaction coordinated here whose outcome a participant may not know.
    fn unsettled(&self) -> Transaction {
        let next = Transaction { by: self.me, life: self.life, number: self.number };
        let open = self.votes.keys().chain(self.committed.keys()).chain(self.deciding.keys()).min();
        open.copied().unwrap_or(next).min(next)
    }

    /// Advances the settled watermark, and returns whether `transaction` is settled or finished locally.
    fn is_over(&mut self, transaction: Transaction, settled: Transaction) -> bool {
        let known = self.settled.entry(settled.by).or_insert(settled);
        *known = settled.max(*known);
        let known = *known;
        self.over.retain(|name, _| name.by != known.by || *name >= known);
        transaction < known || self.over.contains_key(&transaction)
    }

    /// Applies the decision and releases the locks.
    fn carry_out(&mut self, transaction: Transaction, commit: bool) {
        self.over.insert(transaction, commit);
        let Some(promise) = self.promises.remove(&transaction) else { return };
        self.accounts.unlock(&promise.steps, commit);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Prepare { transaction, settled, .. } if self.is_over(transaction, settled) => {}
            Message::Prepare { transaction, steps, settled, parts } => {
                if !self.promises.contains_key(&transaction) {
                    match self.accounts.way(&steps, transaction) {
                        Way::Free => {}
                        Way::Wait => {
                            let prepare = Message::Prepare { transaction, steps, settled, parts };
                            return drop(self.parked.insert(transaction, (from, prepare)));
                        }
                        Way::Never => return self.tell(from, Message::No { transaction }, at, effects),
                    }
                    self.promise(transaction, steps.clone(), parts.clone(), at);
                    self.note(Record::Voted(transaction, steps.clone(), parts), effects);
                }
                let held = self.accounts.held(&steps);
                self.tell(from, Message::Yes { transaction, held }, at, effects);
            }
            Message::Yes { transaction, held } => {
                let Some(vote) = self.votes.get_mut(&transaction) else { return };
                vote.yes.insert(from, held);
                if vote.yes.len() < vote.parts.len() || vote.ready.is_some() {
                    return;
                }
                if !self.config.three_phases {
                    return self.decide(transaction, Ok(()), at, effects);
                }
                // A participant that does not acknowledge is presumed crashed, and will poll after it restarts.
                (vote.ready, vote.asked, vote.until) = (Some(BTreeSet::new()), at, at + self.config.retry_after * 3);
                let parts: Vec<NodeId> = vote.parts.keys().copied().collect();
                self.note(Record::Deciding(transaction, parts.clone()), effects);
                parts.into_iter().for_each(|to| self.tell(to, Message::Ready { transaction }, at, effects));
            }
            Message::Ready { transaction } => {
                if let Some(promise) = self.promises.get_mut(&transaction) {
                    promise.ready = true;
                    self.note(Record::Ready(transaction), effects);
                    self.tell(from, Message::IsReady { transaction }, at, effects);
                } else if let Some(commit) = self.over.get(&transaction) {
                    let known = Known::Over(*commit);
                    self.tell(from, Message::Stands { transaction, known }, at, effects);
                }
            }
            Message::IsReady { transaction } => {
                let Some(Vote { ready: Some(ready), parts, .. }) = self.votes.get_mut(&transaction) else { return };
                ready.insert(from);
                if ready.len() == parts.len() {
                    self.decide(transaction, Ok(()), at, effects);
                }
            }
            Message::State { transaction } => {
                let known = match (self.over.get(&transaction), self.promises.get(&transaction)) {
                    (Some(commit), _) => Known::Over(*commit),
                    (None, Some(promise)) if promise.ready => Known::Ready,
                    (None, Some(_)) => Known::Promised,
                    (None, None) if self.settled.get(&transaction.by).is_some_and(|known| transaction < *known) => {
                        return;
                    }
                    (None, None) => {
                        // The sender may abort based on this response, so this node must never vote yes afterwards.
                        self.parked.remove(&transaction);
                        self.over.insert(transaction, false);
                        self.note(Record::Over(transaction, false), effects);
                        Known::Over(false)
                    }
                };
                self.tell(from, Message::Stands { transaction, known }, at, effects);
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
                        self.note(Record::Known(transaction), effects);
                    }
                }
                // This node's own state does not count as a peer's report.
                let Some(promise) = self.promises.get_mut(&transaction).filter(|_| from != self.me) else { return };
                promise.heard.insert(from, known);
                if let Known::Over(commit) = known {
                    self.end(transaction, commit, at, effects);
                }
            }
            Message::No { transaction } => self.decide(transaction, Err(Refusal::Locked), at, effects),
            Message::Decide { transaction, commit } => {
                if self.promises.contains_key(&transaction) {
                    self.carry_out(transaction, commit);
                    self.note(Record::Over(transaction, commit), effects);
                }
                self.over.entry(transaction).or_insert(commit);
                self.tell(from, Message::Done { transaction }, at, effects);
                self.unpark(at, effects);
            }
            Message::Done { transaction } => {
                if let Some(decision) = self.committed.get_mut(&transaction) {
                    decision.missing.remove(&from);
                    if decision.missing.is_empty() {
                        self.committed.remove(&transaction);
                        self.note(Record::Known(transaction), effects);
                    }
                }
            }
            // Do not presume abort while votes are being collected, or if participants may have terminated a
            // transaction from a previous incarnation.
            Message::Outcome { transaction }
                if self.votes.contains_key(&transaction) || self.deciding.contains_key(&transaction) => {}
            Message::Outcome { transaction } => {
                let commit = self.committed.contains_key(&transaction);
                self.tell(from, Message::Decide { transaction, commit }, at, effects);
            }
        }
    }

    /// Applies and logs an outcome, then retries the transactions waiting for locks.
    fn end(&mut self, transaction: Transaction, commit: bool, at: Duration, effects: &mut Effects<Self>) {
        self.carry_out(transaction, commit);
        self.note(Record::Over(transaction, commit), effects);
        self.unpark(at, effects);
    }

    /// The three-phase termination rule: decides from the surviving participants' states.
    fn without_coordinator(&self, promise: &Promise) -> Option<bool> {
        let all = promise.heard.len() + 1 >= promise.parts.len();
        let ready = promise.ready || promise.heard.values().any(|known| *known == Known::Ready);
        (all || !promise.old).then_some(ready)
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
        let parts: Vec<NodeId> = vote.parts.keys().copied().collect();
        if result.is_err() && vote.ready.is_some() {
            self.note(Record::Known(transaction), effects);
        }
        if result.is_ok() {
            self.committed.insert(transaction, Decision { missing: parts.iter().copied().collect(), told: at });
            self.note(Record::Committed(transaction, parts.clone()), effects);
        }
        let held = vote.yes.into_values().flatten().collect();
        self.respond(vote.id, result.map(|()| held), effects);
        for to in parts {
            self.tell(to, Message::Decide { transaction, commit: result.is_ok() }, at, effects);
        }
    }

    fn request(&mut self, id: RequestId, ask: Ask, at: Duration, effects: &mut Effects<Self>) {
        let Some(parts) = ask.parts(self.config.nodes) else { return self.respond(id, Ok(Vec::new()), effects) };
        self.number += 1;
        let transaction = Transaction { by: self.me, life: self.life, number: self.number };
        let until = at + self.config.wait;
        let vote = Vote { id, parts: parts.clone(), yes: BTreeMap::new(), ready: None, asked: at, until };
        self.votes.insert(transaction, vote);
        let all: Vec<NodeId> = parts.keys().copied().collect();
        for (to, steps) in parts {
            // This node's own no vote may already have aborted the transaction.
            if self.votes.contains_key(&transaction) {
                let settled = self.unsettled();
                self.tell(to, Message::Prepare { transaction, steps, settled, parts: all.clone() }, at, effects);
            }
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let retry = self.config.retry_after;
        let late: Vec<Transaction> =
            self.votes.iter().filter(|(_, vote)| vote.until <= at).map(|(name, _)| *name).collect();
        for transaction in late {
            let ready = self.votes.get(&transaction).is_some_and(|vote| vote.ready.is_some());
            self.decide(transaction, if ready { Ok(()) } else { Err(Refusal::Unavailable) }, at, effects);
        }
        let (mut again, settled): (Vec<(NodeId, Message)>, _) = (Vec::new(), self.unsettled());
        for (transaction, vote) in self.votes.iter_mut().filter(|(_, vote)| at >= vote.asked + retry) {
            vote.asked = at;
            if let Some(ready) = &vote.ready {
                let silent = vote.parts.keys().filter(|node| !ready.contains(node));
                again.extend(silent.map(|node| (*node, Message::Ready { transaction: *transaction })));
                continue;
            }
            let parts: Vec<NodeId> = vote.parts.keys().copied().collect();
            let silent = vote.parts.iter().filter(|(node, _)| !vote.yes.contains_key(node));
            again.extend(silent.map(|(node, steps)| {
                let (transaction, steps, parts) = (*transaction, steps.clone(), parts.clone());
                (*node, Message::Prepare { transaction, steps, settled, parts })
            }));
        }
        for (transaction, decision) in self.deciding.iter_mut().filter(|(_, one)| at >= one.told + retry) {
            decision.told = at;
            let state = Message::State { transaction: *transaction };
            again.extend(decision.missing.iter().map(|node| (*node, state.clone())));
        }
        for (transaction, decision) in self.committed.iter_mut().filter(|(_, one)| at >= one.told + retry) {
            decision.told = at;
            let decide = Message::Decide { transaction: *transaction, commit: true };
            again.extend(decision.missing.iter().map(|node| (*node, decide.clone())));
        }
        let (mut given_up, mut ended) = (Vec::new(), Vec::new());
        let me = self.me;
        for (transaction, promise) in self.promises.iter_mut().filter(|(_, promise)| at >= promise.asked + retry) {
            promise.asked = at;
            if self.config.unilateral && at >= promise.since + retry * 3 {
                given_up.push(*transaction);
            } else {
                again.push((transaction.by, Message::Outcome { transaction: *transaction }));
            }
            if self.config.three_phases {
                let others = promise.parts.iter().filter(|node| **node != me);
                again.extend(others.map(|node| (*node, Message::State { transaction: *transaction })));
                if at >= promise.since + retry * 6 {
                    ended.push(*transaction);
                }
            }
        }
        for transaction in ended {
            let end = self.promises.get(&transaction).and_then(|promise| self.without_coordinator(promise));
            if let Some(commit) = end {
                self.end(transaction, commit, at, effects);
            }
        }
        for transaction in given_up {
            self.end(transaction, false, at, effects);
        }
        again.into_iter().for_each(|(to, message)| self.tell(to, message, at, effects));
    }
}
