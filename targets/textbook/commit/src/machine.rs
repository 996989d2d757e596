//! The machine. Every node has some of the accounts, takes part in the transactions that touch them, and coordinates those that
//! its own clients ask for.
//!
//! - **A vote is a promise.** Before a node says yes it has on disk what it is to do, and it keeps the accounts locked until
//!   it knows the decision, whatever becomes of it.
//! - **A decision to commit is on disk** before anybody hears of it. What there is no trace of was aborted.
//! - **What was done is not done again**, though messages come twice and late: a node remembers what it has carried out until
//!   its coordinator says that everybody knows of it.
//! - Who is in doubt asks, again and again; who has decided tells, until all have understood.
//!
//! With **three phases** (D. Skeen, "Nonblocking Commit Protocols", 1981) the coordinator first tells everybody that all have
//! voted yes, and decides when they know. So those who are left can come to an end without it: if one of them knows that much
//! it is committed, otherwise aborted. A node that was away itself waits for all others, or for one who knows. All of that
//! rests on silence being death: those on either side of a cut come to an end of their own.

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
    /// How many there are.
    pub nodes: u16,
    /// Whether a node in doubt undoes its part by itself.
    pub unilateral: bool,
    /// Whether there is a phase between the votes and the decision.
    pub three_phases: bool,
    /// How long a node waits for an answer before it repeats itself.
    pub retry_after: Duration,
    /// How long votes may take.
    pub wait: Duration,
}

/// The one timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A promise that waits for its decision.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Promise {
    steps: Vec<Step>,
    since: Duration,
    asked: Duration,
    parts: Vec<NodeId>,
    ready: bool,
    /// Whether it was made in an earlier life: others may have come to an end since.
    old: bool,
    /// What others know.
    heard: BTreeMap<NodeId, Known>,
}

/// A transaction that this node coordinates, until it is decided.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Vote {
    id: RequestId,
    parts: BTreeMap<NodeId, Vec<Step>>,
    /// Who has said yes, and what the accounts held there.
    yes: BTreeMap<NodeId, Vec<(u64, i64)>>,
    /// Who knows that all have, once that is so.
    ready: Option<BTreeSet<NodeId>>,
    asked: Duration,
    until: Duration,
}

/// A decision that not everybody knows yet.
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
    /// What it has carried out, as far as it might hear of it again.
    over: BTreeMap<Transaction, bool>,
    /// By coordinator: before which everything is settled.
    settled: BTreeMap<NodeId, Transaction>,
    /// What waits for accounts that others have locked: questions to prepare, and who asks.
    parked: BTreeMap<Transaction, (NodeId, Message)>,
    votes: BTreeMap<Transaction, Vote>,
    committed: BTreeMap<Transaction, Decision>,
    /// What it was about to decide in an earlier life: who may not know yet how that ended.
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
    /// In doubt is who has waited for a decision for longer than one takes.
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

    /// Says something to a node, which may be this one, once all that it rests on is on disk.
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

    /// The first transaction of this node's that somebody may not know of.
    fn unsettled(&self) -> Transaction {
        let next = Transaction { by: self.me, life: self.life, number: self.number };
        let open = self.votes.keys().chain(self.committed.keys()).chain(self.deciding.keys()).min();
        open.copied().unwrap_or(next).min(next)
    }

    /// Whether a transaction is over, for this node or for all.
    fn is_over(&mut self, transaction: Transaction, settled: Transaction) -> bool {
        let known = self.settled.entry(settled.by).or_insert(settled);
        *known = settled.max(*known);
        let known = *known;
        self.over.retain(|name, _| name.by != known.by || *name >= known);
        transaction < known || self.over.contains_key(&transaction)
    }

    /// Does what was decided, and lets go of the accounts.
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
                // Who doesn't answer to this is dead, and will ask when it is back.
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
                        // Whoever asks may come to an end by this: it is too late to say yes.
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
                // What it knows itself is no other's word.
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
            // While votes are counted nothing is decided; and of what an earlier life began others may know more.
            Message::Outcome { transaction }
                if self.votes.contains_key(&transaction) || self.deciding.contains_key(&transaction) => {}
            Message::Outcome { transaction } => {
                let commit = self.committed.contains_key(&transaction);
                self.tell(from, Message::Decide { transaction, commit }, at, effects);
            }
        }
    }

    /// It is known how a transaction ends.
    fn end(&mut self, transaction: Transaction, commit: bool, at: Duration, effects: &mut Effects<Self>) {
        self.carry_out(transaction, commit);
        self.note(Record::Over(transaction, commit), effects);
        self.unpark(at, effects);
    }

    /// How a transaction ends whose coordinator is silent, by what those know who are left.
    fn without_coordinator(&self, promise: &Promise) -> Option<bool> {
        let all = promise.heard.len() + 1 >= promise.parts.len();
        let ready = promise.ready || promise.heard.values().any(|known| *known == Known::Ready);
        (all || !promise.old).then_some(ready)
    }

    /// Accounts are free again: whoever has waited for some may try.
    fn unpark(&mut self, at: Duration, effects: &mut Effects<Self>) {
        for (from, message) in std::mem::take(&mut self.parked).into_values() {
            self.receive(from, message, at, effects);
        }
    }

    /// The votes of a transaction are counted, or nobody waits for them any more.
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
            // A no from this node itself has decided it.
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
