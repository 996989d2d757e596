//! The machine: J. Gray and L. Lamport, "Consensus on Transaction Commit" (2006).
//!
//! As with two phases a node asks all who take part whether they can do their parts, and these promise it on disk. But they
//! don't tell that node. For each of them there is a consensus on whether it has promised, and **acceptors** keep it: the
//! node's own word is the proposal of ballot 0, and needs no question before it. A transaction is committed when a majority
//! of acceptors has the promises of all.
//!
//! So nobody has to be waited for. Whoever waits too long, the coordinator or one who has promised, takes the next **ballot**:
//! it asks a majority of acceptors what they have, and has them accept that, and for whoever is missing that he hasn't
//! promised. Whatever others do meanwhile, it comes to the same end. What the accounts held that are asked for goes the same
//! way, with the promise.
//!
//! Acceptors and those who take part remember every transaction. The paper doesn't say either when they may forget.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::{
    Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::accounts::{Accounts, Way};
use crate::{Refusal, Request, Response, Step, Transaction};

/// The configuration of all nodes: first those with accounts, then the acceptors.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// How many have accounts.
    pub nodes: u16,
    /// How many acceptors there are.
    pub acceptors: u16,
    /// Whether acceptors have on disk what they promised and accepted.
    pub durable: bool,
    /// How long a node waits for an answer before it repeats itself.
    pub retry_after: Duration,
    /// How long a coordinator waits before it takes a ballot.
    pub wait: Duration,
}

impl Config {
    fn majority(&self) -> usize {
        usize::from(self.acceptors / 2) + 1
    }
}

/// A node's word on its part: what its accounts held, if it has promised to do it.
pub type Word = Option<Vec<(u64, i64)>>;

/// What nodes say to each other.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// About which transaction.
    pub transaction: Transaction,
    /// What.
    pub say: Say,
}

/// What is said about a transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the fields are what the line above each says")]
pub enum Say {
    /// Can you do these? `parts` are asked.
    Prepare { steps: Vec<Step>, parts: Vec<NodeId> },
    /// No, and I never will: others have an account.
    No,
    /// To an acceptor: accept these words in this ballot. So many nodes take part.
    Accept { ballot: u64, words: BTreeMap<NodeId, Word>, parts: usize },
    /// From an acceptor: I have accepted the words of all who take part.
    Accepted { ballot: u64, words: BTreeMap<NodeId, Word> },
    /// To an acceptor: promise me this ballot.
    Ask { ballot: u64 },
    /// From an acceptor: I do, and have accepted these, each in its ballot.
    Promise { ballot: u64, words: BTreeMap<NodeId, (u64, Word)> },
    /// From an acceptor: I have promised this higher one to another.
    Behind { ballot: u64 },
    /// It is decided.
    Decide { commit: bool },
}

/// What an acceptor has promised and accepted about a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Kept {
    ballot: u64,
    words: BTreeMap<NodeId, (u64, Word)>,
}

/// What is on disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// The node was started, so often by now.
    Began(u32),
    /// It has promised to do these, as one of those who take part.
    Promised(Transaction, Vec<Step>, Vec<NodeId>),
    /// It knows what was decided, and has done it.
    Over(Transaction, bool),
    /// An acceptor has this; its last record of a transaction counts.
    Kept(Transaction, Kept),
}

/// The one timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// What a node has promised to do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Promise {
    steps: Vec<Step>,
    parts: Vec<NodeId>,
    since: Duration,
}

/// A ballot in which this node wants to know how a transaction ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Ballot {
    number: u64,
    parts: Vec<NodeId>,
    promises: BTreeMap<NodeId, BTreeMap<NodeId, (u64, Word)>>,
    accepted: BTreeSet<NodeId>,
    /// When to take another.
    until: Duration,
}

/// A client who waits, and what is asked of whom.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Client {
    id: RequestId,
    parts: BTreeMap<NodeId, Vec<Step>>,
    asked: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PaxosCommit {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    life: u32,
    number: u32,
    accounts: Accounts,
    promises: BTreeMap<Transaction, Promise>,
    over: BTreeMap<Transaction, bool>,
    /// What waits for accounts that others have: who asks, what to do, and who takes part.
    parked: BTreeMap<Transaction, (NodeId, Vec<Step>, Vec<NodeId>)>,
    clients: BTreeMap<Transaction, Client>,
    ballots: BTreeMap<Transaction, Ballot>,
    kept: BTreeMap<Transaction, Kept>,
    said: Option<Role>,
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
            life: 0,
            number: 0,
            accounts: Accounts::default(),
            promises: BTreeMap::new(),
            over: BTreeMap::new(),
            parked: BTreeMap::new(),
            clients: BTreeMap::new(),
            ballots: BTreeMap::new(),
            kept: BTreeMap::new(),
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                recovered.into_iter().for_each(|record| self.recover(record, at));
                self.life += 1;
                self.journal.append(Record::Began(self.life), effects);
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
        let said = self.role();
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(self.role())
    }
}

impl PaxosCommit {
    /// In doubt is who has promised and waited in vain for a decision.
    fn role(&self) -> Role {
        Role::Own(RoleName(match () {
            () if self.me.0 >= self.config.nodes => "acceptor",
            () if self.promises.keys().any(|name| self.ballots.get(name).is_some_and(|own| own.number > 0)) => {
                "in-doubt"
            }
            () => "participant",
        }))
    }

    fn recover(&mut self, record: Record, at: Duration) {
        match record {
            Record::Began(life) => self.life = life,
            Record::Promised(transaction, steps, parts) => {
                self.accounts.lock(&steps, transaction);
                self.promises.insert(transaction, Promise { steps, parts, since: at });
            }
            Record::Over(transaction, commit) => self.carry_out(transaction, commit),
            Record::Kept(transaction, kept) => drop(self.kept.insert(transaction, kept)),
        }
    }

    fn respond(&mut self, id: RequestId, result: Result<Vec<(u64, i64)>, Refusal>, effects: &mut Effects<Self>) {
        let response = Response { node: self.me, result };
        self.journal.when_durable(Effect::Respond { id, response }, effects);
    }

    /// Says something to a node, which may be this one, once all that it rests on is on disk.
    fn tell(&mut self, to: NodeId, transaction: Transaction, say: Say, at: Duration, effects: &mut Effects<Self>) {
        let message = Message { transaction, say };
        if to == self.me {
            return self.receive(to, message, at, effects);
        }
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    /// Says something to the first acceptors.
    fn tell_acceptors(&mut self, count: usize, transaction: Transaction, say: &Say, effects: &mut Effects<Self>) {
        for to in (self.config.nodes..).take(count).map(NodeId) {
            let message = Message { transaction, say: say.clone() };
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
    }

    /// Has a transaction done for a client.
    fn coordinate(
        &mut self,
        id: RequestId,
        parts: BTreeMap<NodeId, Vec<Step>>,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        self.number += 1;
        let transaction = Transaction { by: self.me, life: self.life, number: self.number };
        let (promises, accepted) = (BTreeMap::new(), BTreeSet::new());
        let until = at + self.config.wait;
        let first = Ballot { number: 0, parts: parts.keys().copied().collect(), promises, accepted, until };
        self.ballots.insert(transaction, first);
        self.clients.insert(transaction, Client { id, parts, asked: at });
        self.prepare(transaction, at, effects);
    }

    /// Asks all who take part whether they can.
    fn prepare(&mut self, transaction: Transaction, at: Duration, effects: &mut Effects<Self>) {
        let Some(Client { parts, .. }) = self.clients.get(&transaction).cloned() else { return };
        let all: Vec<NodeId> = parts.keys().copied().collect();
        for (to, steps) in parts {
            // A no from this node itself has decided it.
            if self.clients.contains_key(&transaction) {
                self.tell(to, transaction, Say::Prepare { steps, parts: all.clone() }, at, effects);
            }
        }
    }

    fn receive(
        &mut self,
        from: NodeId,
        Message { transaction, say }: Message,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        match say {
            Say::Prepare { .. } if self.over.contains_key(&transaction) => {}
            Say::Prepare { steps, parts } => self.promise(from, transaction, steps, parts, at, effects),
            Say::No => self.decide(transaction, Err(Refusal::Locked), at, effects),
            Say::Accept { .. } | Say::Ask { .. } => self.keep(from, transaction, say, effects),
            Say::Accepted { ballot, words } => {
                let majority = self.config.majority();
                let Some(own) = self.ballots.get_mut(&transaction).filter(|own| own.number == ballot) else { return };
                own.accepted.insert(from);
                if own.accepted.len() >= majority {
                    let held: Option<Vec<_>> = words.into_values().collect();
                    let held = held.map(|held| held.concat()).ok_or(Refusal::Unavailable);
                    self.decide(transaction, held, at, effects);
                }
            }
            Say::Promise { ballot, words } => self.promised(from, transaction, ballot, words, effects),
            Say::Behind { ballot } => {
                let wait = self.config.retry_after / 2 * u32::from(self.me.0 + 1);
                if let Some(own) = self.ballots.get_mut(&transaction).filter(|own| own.number < ballot) {
                    (own.number, own.until) = (ballot, at + wait);
                    own.promises.clear();
                }
            }
            Say::Decide { commit } => self.end(transaction, commit, at, effects),
        }
    }

    /// A node is asked whether it can do its part.
    fn promise(
        &mut self,
        from: NodeId,
        transaction: Transaction,
        steps: Vec<Step>,
        parts: Vec<NodeId>,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        // A majority of acceptors is enough, unless one of them is gone.
        let mut acceptors = self.config.acceptors.into();
        if !self.promises.contains_key(&transaction) {
            match self.accounts.way(&steps, transaction) {
                Way::Free => {}
                Way::Wait => return drop(self.parked.insert(transaction, (from, steps, parts))),
                Way::Never => {
                    self.end(transaction, false, at, effects);
                    return self.tell(from, transaction, Say::No, at, effects);
                }
            }
            acceptors = self.config.majority();
            self.accounts.lock(&steps, transaction);
            let promise = Promise { steps: steps.clone(), parts: parts.clone(), since: at };
            self.promises.insert(transaction, promise);
            self.journal.append(Record::Promised(transaction, steps.clone(), parts.clone()), effects);
        }
        let words = BTreeMap::from([(self.me, Some(self.accounts.held(&steps)))]);
        let say = Say::Accept { ballot: 0, words, parts: parts.len() };
        self.tell_acceptors(acceptors, transaction, &say, effects);
    }

    /// An acceptor is asked for something.
    fn keep(&mut self, from: NodeId, transaction: Transaction, say: Say, effects: &mut Effects<Self>) {
        let before = self.kept.get(&transaction).cloned().unwrap_or_default();
        let (Say::Accept { ballot, .. } | Say::Ask { ballot }) = say else { return };
        if ballot < before.ballot {
            let message = Message { transaction, say: Say::Behind { ballot: before.ballot } };
            return self.journal.when_durable(Effect::Send { to: from, message }, effects);
        }
        let mut kept = Kept { ballot, ..before.clone() };
        let answer = if let Say::Accept { words, parts, .. } = say {
            kept.words.extend(words.into_iter().map(|(node, word)| (node, (ballot, word))));
            let now = kept.words.iter().filter(|(_, (when, _))| *when == ballot);
            let words: BTreeMap<NodeId, Word> = now.map(|(node, (_, word))| (*node, word.clone())).collect();
            (words.len() == parts).then_some(Say::Accepted { ballot, words })
        } else {
            Some(Say::Promise { ballot, words: kept.words.clone() })
        };
        if kept != before {
            if self.config.durable {
                self.journal.append(Record::Kept(transaction, kept.clone()), effects);
            }
            self.kept.insert(transaction, kept);
        }
        if let Some(say) = answer {
            // The first ballot is the coordinator's, though others speak in it.
            let to = if ballot == 0 { transaction.by } else { from };
            self.journal.when_durable(Effect::Send { to, message: Message { transaction, say } }, effects);
        }
    }

    /// Takes a ballot above another.
    fn begin(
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
        let (promises, accepted) = (BTreeMap::new(), BTreeSet::new());
        self.ballots.insert(transaction, Ballot { number, parts, promises, accepted, until });
        self.tell_acceptors(self.config.acceptors.into(), transaction, &Say::Ask { ballot: number }, effects);
    }

    /// An acceptor has promised this node its ballot.
    fn promised(
        &mut self,
        from: NodeId,
        transaction: Transaction,
        ballot: u64,
        words: BTreeMap<NodeId, (u64, Word)>,
        effects: &mut Effects<Self>,
    ) {
        let majority = self.config.majority();
        let Some(own) = self.ballots.get_mut(&transaction).filter(|own| own.number == ballot) else { return };
        // Whoever comes later than a majority changes nothing any more.
        if own.promises.len() >= majority || own.promises.insert(from, words).is_some() || own.promises.len() < majority
        {
            return;
        }
        let last = |node: &NodeId| own.promises.values().filter_map(|words| words.get(node)).max();
        let words: BTreeMap<NodeId, Word> =
            own.parts.iter().map(|node| (*node, last(node).and_then(|(_, word)| word.clone()))).collect();
        let say = Say::Accept { ballot, parts: words.len(), words };
        self.tell_acceptors(self.config.acceptors.into(), transaction, &say, effects);
    }

    /// This node knows how a transaction ends, and tells everybody.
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
        parts.into_iter().for_each(|to| self.tell(to, transaction, Say::Decide { commit }, at, effects));
    }

    /// Does what was decided, and lets go of the accounts.
    fn carry_out(&mut self, transaction: Transaction, commit: bool) {
        self.over.insert(transaction, commit);
        if let Some(promise) = self.promises.remove(&transaction) {
            self.accounts.unlock(&promise.steps, commit);
        }
    }

    /// This node has heard how a transaction ends. Accounts may be free again: whoever has waited for some may try.
    fn end(&mut self, transaction: Transaction, commit: bool, at: Duration, effects: &mut Effects<Self>) {
        if self.over.contains_key(&transaction) {
            return;
        }
        self.carry_out(transaction, commit);
        self.journal.append(Record::Over(transaction, commit), effects);
        if !self.clients.contains_key(&transaction) {
            self.ballots.remove(&transaction);
        }
        for (transaction, (from, steps, parts)) in std::mem::take(&mut self.parked) {
            let prepare = Message { transaction, say: Say::Prepare { steps, parts } };
            self.receive(from, prepare, at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let retry = self.config.retry_after;
        let late = self.clients.iter_mut().filter(|(_, client)| at >= client.asked + retry);
        let again: Vec<Transaction> = late
            .map(|(name, client)| {
                client.asked = at;
                *name
            })
            .collect();
        again.into_iter().for_each(|transaction| self.prepare(transaction, at, effects));
        let doubts = self.promises.iter().filter(|(_, promise)| at >= promise.since + retry * 3);
        let doubts = doubts.filter(|(name, _)| !self.ballots.contains_key(name));
        let doubts = doubts.map(|(name, promise)| (*name, promise.parts.clone(), 0));
        let over = self.ballots.iter().filter(|(_, own)| at >= own.until);
        let over = over.map(|(name, own)| (*name, own.parts.clone(), own.number));
        for (transaction, parts, above) in doubts.chain(over).collect::<Vec<_>>() {
            self.begin(transaction, parts, above, at, effects);
        }
    }
}
