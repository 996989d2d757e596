//! Paxos Commit: J. Gray and L. Lamport, "Consensus on Transaction Commit" (2006).
//!
//! As in two-phase commit, the coordinator asks the participants to prepare, and they persist their votes. Each vote is
//! then decided by its own Paxos instance on the **acceptors**: the participant proposes its vote in ballot 0, which
//! needs no phase 1. A transaction commits once a majority of acceptors has accepted a yes vote from every participant.
//!
//! No single failure blocks the protocol. A coordinator or prepared participant that times out starts a higher
//! **ballot**. It collects the accepted votes from a majority of acceptors and re-proposes them, with an abort for each
//! missing vote. Concurrent ballots reach the same decision. The balances read by a transaction travel with the votes.
//!
//! Acceptors and participants retain every transaction. The paper does not specify garbage collection either.

use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, LockDecision};
use crate::{Refusal, Request, Response, Step, Transaction};

/// The configuration of all nodes: first those with accounts, then the acceptors.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes that store accounts.
    pub nodes: u16,
    /// The number of acceptors.
    pub acceptors: u16,
    /// Whether acceptors persist their promises and accepted values.
    pub durable: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The coordinator's timeout before it starts a higher ballot.
    pub wait: Duration,
}

impl Config {
    fn majority(&self) -> usize {
        usize::from(self.acceptors / 2) + 1
    }
}

/// A participant's vote: its balances if prepared, or `None` to abort.
pub type ParticipantVote = Option<Vec<(u64, i64)>>;

/// A message between nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    pub transaction: Transaction,
    pub say: Payload,
}

/// The payload of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Payload {
    /// Requests a vote on `steps`. `parts` lists the participants.
    Prepare { steps: Vec<Step>, parts: Vec<NodeId> },
    /// A final no vote, because another transaction holds a lock.
    No,
    /// Phase 2a: proposes the votes in `words`. `parts` is the number of participants.
    Accept { ballot: u64, words: SortedMap<NodeId, ParticipantVote>, parts: usize },
    /// Phase 2b: the acceptor has accepted a vote from every participant.
    Accepted { ballot: u64, words: SortedMap<NodeId, ParticipantVote> },
    /// Phase 1a: requests a promise for `ballot`.
    Ask { ballot: u64 },
    /// Phase 1b: a promise, with each accepted vote and its ballot.
    Promise { ballot: u64, words: SortedMap<NodeId, (u64, ParticipantVote)> },
    /// A rejection: the acceptor has promised the higher `ballot`.
    Behind { ballot: u64 },
    /// The decision.
    Decide { commit: bool },
}

/// An acceptor's promised ballot and accepted votes for one transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Kept {
    ballot: u64,
    words: SortedMap<NodeId, (u64, ParticipantVote)>,
}

/// A log record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node started this incarnation.
    Began(u32),
    /// This node voted yes on these steps, with these participants.
    Promised(Transaction, Vec<Step>, Vec<NodeId>),
    /// This node applied the decision.
    Over(Transaction, bool),
    /// An acceptor's state. Supersedes earlier records for the transaction.
    Kept(Transaction, Kept),
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A transaction for which this node has voted yes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Promise {
    steps: Vec<Step>,
    parts: Vec<NodeId>,
    since: Duration,
}

/// A ballot that this node leads to determine a transaction's outcome.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Ballot {
    number: u64,
    parts: Vec<NodeId>,
    promises: SortedMap<NodeId, SortedMap<NodeId, (u64, ParticipantVote)>>,
    accepted: SortedSet<NodeId>,
    /// The deadline for starting a higher ballot.
    until: Duration,
}

/// A waiting client request and its steps per participant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRequest {
    id: RequestId,
    parts: SortedMap<NodeId, Vec<Step>>,
    last_sent: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PaxosCommit {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    incarnation: u32,
    number: u32,
    accounts: Accounts,
    promises: SortedMap<Transaction, Promise>,
    outcomes: SortedMap<Transaction, bool>,
    /// Transactions waiting for locks, as (sender, steps, participants).
    parked: SortedMap<Transaction, (NodeId, Vec<Step>, Vec<NodeId>)>,
    clients: SortedMap<Transaction, PendingRequest>,
    ballots: SortedMap<Transaction, Ballot>,
    acceptor_state: SortedMap<Transaction, Kept>,
    reported_role: Option<Role>,
}

impl Machine for PaxosCommit {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        PaxosCommit {
            config: config.clone(),
            me,
            journal: Journal::default(),
            incarnation: 0,
            number: 0,
            accounts: Accounts::default(),
            promises: SortedMap::new(),
            outcomes: SortedMap::new(),
            parked: SortedMap::new(),
            clients: SortedMap::new(),
            ballots: SortedMap::new(),
            acceptor_state: SortedMap::new(),
            reported_role: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                recovered.into_iter().for_each(|record| self.recover(record, at));
                self.incarnation += 1;
                self.journal.append(Record::Began(self.incarnation), effects);
                effects.set_timer(Tick, self.config.retry_after / 4);
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.config.retry_after / 4);
            }
            Input::Request { id, request: Request(ask) } => match ask.parts(self.config.nodes) {
                Some(parts) => self.coordinate(id, parts, at, effects),
                None => self.respond(id, Ok(Vec::new()), effects),
            },
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        let role = self.role();
        if self.reported_role.replace(role) != Some(role) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(self.role())
    }
}

impl PaxosCommit {
    /// A prepared participant is in doubt once it has timed out and started a ballot.
    fn role(&self) -> Role {
        Role::Own(RoleName(match () {
            () if self.me.0 >= self.config.nodes => "acceptor",
            () if self.promises.keys().any(|txn| self.ballots.get(txn).is_some_and(|own| own.number > 0)) => "in-doubt",
            () => "participant",
        }))
    }

    fn recover(&mut self, record: Record, at: Duration) {
        match record {
            Record::Began(incarnation) => self.incarnation = incarnation,
            Record::Promised(transaction, steps, parts) => {
                self.accounts.lock(&steps, transaction);
                self.promises.insert(transaction, Promise { steps, parts, since: at });
            }
            Record::Over(transaction, commit) => self.apply_decision(transaction, commit),
            Record::Kept(transaction, acceptor_state) => drop(self.acceptor_state.insert(transaction, acceptor_state)),
        }
    }

    fn respond(&mut self, id: RequestId, result: Result<Vec<(u64, i64)>, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Sends a message once the log is durable. Messages to this node are handled directly.
    fn send(
        &mut self,
        to: NodeId,
        transaction: Transaction,
        payload: Payload,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let message = Message { transaction, say: payload };
        if to == self.me {
            return self.receive(to, message, at, effects);
        }
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    /// Sends a message to the first `count` acceptors.
    fn send_to_acceptors(
        &mut self,
        count: usize,
        transaction: Transaction,
        payload: &Payload,
        effects: &mut Effects<Self>,
    ) {
        for to in (self.config.nodes..).take(count).map(NodeId) {
            let message = Message { transaction, say: payload.clone() };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
    }

    /// Starts coordinating a client's transaction.
    fn coordinate(
        &mut self,
        id: RequestId,
        parts: SortedMap<NodeId, Vec<Step>>,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        self.number += 1;
        let transaction = Transaction { by: self.me, life: self.incarnation, number: self.number };
        let (promises, accepted) = (SortedMap::new(), SortedSet::new());
        let until = at + self.config.wait;
        let first = Ballot { number: 0, parts: parts.keys().copied().collect(), promises, accepted, until };
        self.ballots.insert(transaction, first);
        self.clients.insert(transaction, PendingRequest { id, parts, last_sent: at });
        self.prepare(transaction, at, effects);
    }

    /// Requests votes from all participants.
    fn prepare(&mut self, transaction: Transaction, at: Duration, effects: &mut Effects<Self>) {
        let Some(PendingRequest { parts, .. }) = self.clients.get(&transaction).cloned() else { return };
        let all: Vec<NodeId> = parts.keys().copied().collect();
        for (to, steps) in parts {
            // This node's own no vote may already have aborted the transaction.
            if self.clients.contains_key(&transaction) {
                self.send(to, transaction, Payload::Prepare { steps, parts: all.clone() }, at, effects);
            }
        }
    }

    fn receive(
        &mut self,
        from: NodeId,
        Message { transaction, say: payload }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        match payload {
            Payload::Prepare { .. } if self.outcomes.contains_key(&transaction) => {}
            Payload::Prepare { steps, parts } => self.promise(from, transaction, steps, parts, at, effects),
            Payload::No => self.decide(transaction, Err(Refusal::Locked), at, effects),
            Payload::Accept { .. } | Payload::Ask { .. } => {
                self.on_acceptor_request(from, transaction, payload, effects)
            }
            Payload::Accepted { ballot, words: votes } => {
                let majority = self.config.majority();
                let Some(own) = self.ballots.get_mut(&transaction).filter(|own| own.number == ballot) else { return };
                own.accepted.insert(from);
                if own.accepted.len() >= majority {
                    let held: Option<Vec<_>> = votes.into_values().collect();
                    let held = held.map(|held| held.concat()).ok_or(Refusal::Unavailable);
                    self.decide(transaction, held, at, effects);
                }
            }
            Payload::Promise { ballot, words: votes } => self.on_promise(from, transaction, ballot, votes, effects),
            Payload::Behind { ballot } => {
                let wait = self.config.retry_after / 2 * u32::from(self.me.0 + 1);
                if let Some(own) = self.ballots.get_mut(&transaction).filter(|own| own.number < ballot) {
                    (own.number, own.until) = (ballot, at + wait);
                    own.promises.clear();
                }
            }
            Payload::Decide { commit } => self.end(transaction, commit, at, effects),
        }
    }

    /// Handles `Prepare` on a participant.
    fn promise(
        &mut self,
        from: NodeId,
        transaction: Transaction,
        steps: Vec<Step>,
        parts: Vec<NodeId>,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        // The first attempt contacts only a majority. Retransmissions go to all acceptors in case one is down.
        let mut acceptors = self.config.acceptors.into();
        if !self.promises.contains_key(&transaction) {
            match self.accounts.lock_decision(&steps, transaction) {
                LockDecision::Free => {}
                LockDecision::Wait => return drop(self.parked.insert(transaction, (from, steps, parts))),
                LockDecision::Die => {
                    self.end(transaction, false, at, effects);
                    return self.send(from, transaction, Payload::No, at, effects);
                }
            }
            acceptors = self.config.majority();
            self.accounts.lock(&steps, transaction);
            let promise = Promise { steps: steps.clone(), parts: parts.clone(), since: at };
            self.promises.insert(transaction, promise);
            self.journal.append(Record::Promised(transaction, steps.clone(), parts.clone()), effects);
        }
        let votes = SortedMap::from([(self.me, Some(self.accounts.held(&steps)))]);
        let payload = Payload::Accept { ballot: 0, words: votes, parts: parts.len() };
        self.send_to_acceptors(acceptors, transaction, &payload, effects);
    }

    /// Handles a phase 1a or 2a message on an acceptor.
    fn on_acceptor_request(
        &mut self,
        from: NodeId,
        transaction: Transaction,
        payload: Payload,
        effects: &mut Effects<Self>,
    ) {
        let before = self.acceptor_state.get(&transaction).cloned().unwrap_or_default();
        let (Payload::Accept { ballot, .. } | Payload::Ask { ballot }) = payload else { return };
        if ballot < before.ballot {
            let message = Message { transaction, say: Payload::Behind { ballot: before.ballot } };
            return self.journal.when_durable(Effect::Send { to: from, message }, effects);
        }
        let mut acceptor_state = Kept { ballot, ..before.clone() };
        let answer = if let Payload::Accept { words: votes, parts, .. } = payload {
            acceptor_state.words.extend(votes.into_iter().map(|(node, vote)| (node, (ballot, vote))));
            let now = acceptor_state.words.iter().filter(|(_, (accepted_ballot, _))| *accepted_ballot == ballot);
            let votes: SortedMap<NodeId, ParticipantVote> =
                now.map(|(node, (_, vote))| (*node, vote.clone())).collect();
            (votes.len() == parts).then_some(Payload::Accepted { ballot, words: votes })
        } else {
            Some(Payload::Promise { ballot, words: acceptor_state.words.clone() })
        };
        if acceptor_state != before {
            if self.config.durable {
                self.journal.append(Record::Kept(transaction, acceptor_state.clone()), effects);
            }
            self.acceptor_state.insert(transaction, acceptor_state);
        }
        if let Some(payload) = answer {
            // The coordinator leads ballot 0, although participants send its proposals.
            let to = if ballot == 0 { transaction.by } else { from };
            self.journal.when_durable(Effect::Send { to, message: Message { transaction, say: payload } }, effects);
        }
    }

    /// Starts a ballot higher than `above`.
    fn start_ballot(
        &mut self,
        transaction: Transaction,
        parts: Vec<NodeId>,
        above: u64,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let nodes = u64::from(self.config.nodes);
        let number = (above / nodes + 1) * nodes + u64::from(self.me.0);
        let until = at + self.config.retry_after * u32::from(self.me.0 + 1);
        let (promises, accepted) = (SortedMap::new(), SortedSet::new());
        self.ballots.insert(transaction, Ballot { number, parts, promises, accepted, until });
        self.send_to_acceptors(self.config.acceptors.into(), transaction, &Payload::Ask { ballot: number }, effects);
    }

    /// Handles an acceptor's promise.
    fn on_promise(
        &mut self,
        from: NodeId,
        transaction: Transaction,
        ballot: u64,
        votes: SortedMap<NodeId, (u64, ParticipantVote)>,
        effects: &mut Effects<Self>,
    ) {
        let majority = self.config.majority();
        let Some(own) = self.ballots.get_mut(&transaction).filter(|own| own.number == ballot) else { return };
        // Propose exactly once, when the promises first reach a majority.
        if own.promises.len() >= majority || own.promises.insert(from, votes).is_some() || own.promises.len() < majority
        {
            return;
        }
        let last = |node: &NodeId| own.promises.values().filter_map(|votes| votes.get(node)).max();
        let votes: SortedMap<NodeId, ParticipantVote> =
            own.parts.iter().map(|node| (*node, last(node).and_then(|(_, vote)| vote.clone()))).collect();
        let payload = Payload::Accept { ballot, parts: votes.len(), words: votes };
        self.send_to_acceptors(self.config.acceptors.into(), transaction, &payload, effects);
    }

    /// Announces the outcome to the client and all participants.
    fn decide(
        &mut self,
        transaction: Transaction,
        result: Result<Vec<(u64, i64)>, Refusal>,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let Some(Ballot { parts, .. }) = self.ballots.remove(&transaction) else { return };
        let commit = result.is_ok();
        if let Some(client) = self.clients.remove(&transaction) {
            self.respond(client.id, result, effects);
        }
        parts.into_iter().for_each(|to| self.send(to, transaction, Payload::Decide { commit }, at, effects));
    }

    /// Applies the decision and releases the locks.
    fn apply_decision(&mut self, transaction: Transaction, commit: bool) {
        self.outcomes.insert(transaction, commit);
        if let Some(promise) = self.promises.remove(&transaction) {
            self.accounts.unlock(&promise.steps, commit);
        }
    }

    /// Applies and logs an outcome, then retries the transactions waiting for locks.
    fn end(&mut self, transaction: Transaction, commit: bool, at: Duration, effects: &mut Effects<Self>) {
        if self.outcomes.contains_key(&transaction) {
            return;
        }
        self.apply_decision(transaction, commit);
        self.journal.append(Record::Over(transaction, commit), effects);
        if !self.clients.contains_key(&transaction) {
            self.ballots.remove(&transaction);
        }
        for (transaction, (from, steps, parts)) in std::mem::take(&mut self.parked) {
            let prepare = Message { transaction, say: Payload::Prepare { steps, parts } };
            self.receive(from, prepare, at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let retry = self.config.retry_after;
        let late = self.clients.iter_mut().filter(|(_, client)| at >= client.last_sent + retry);
        let to_retry: Vec<Transaction> = late
            .map(|(txn, client)| {
                client.last_sent = at;
                *txn
            })
            .collect();
        to_retry.into_iter().for_each(|transaction| self.prepare(transaction, at, effects));
        let in_doubt = self.promises.iter().filter(|(_, promise)| at >= promise.since + retry * 3);
        let in_doubt = in_doubt.filter(|(txn, _)| !self.ballots.contains_key(txn));
        let in_doubt = in_doubt.map(|(txn, promise)| (*txn, promise.parts.clone(), 0));
        let expired = self.ballots.iter().filter(|(_, own)| at >= own.until);
        let expired = expired.map(|(txn, own)| (*txn, own.parts.clone(), own.number));
        for (transaction, parts, above) in in_doubt.chain(expired).collect::<Vec<_>>() {
            self.start_ballot(transaction, parts, above, at, effects);
        }
    }
}
