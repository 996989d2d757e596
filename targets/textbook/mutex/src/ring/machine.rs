//! Le Lann's token ring ("Distributed Systems: Towards a Formal Approach", 1977), with token regeneration on timeout.
//!
//! - **Passing.** An idle node sends the token to its successor and retransmits until acknowledged. An unresponsive
//!   successor is skipped. It may have received the token anyway, so skipping regenerates the token.
//! - **Epochs.** Regeneration requires a majority to durably promise to reject lower epochs. An epoch belongs to node
//!   `epoch % nodes`.
//! - **Grants.** Before each grant, the holder confirms with a majority that its epoch is still the highest. The
//!   fencing token (epoch and count) therefore exceeds that of every grant completed before the request, even across
//!   pauses.
//! - **Leases.** A new epoch does not wait for older leases to expire. Pausing a node for [`Config::regenerate_after`]
//!   while its client holds the lock violates mutual exclusion.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{
    Asker, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::api::{Ask, Granted, Refusal, Request, Response};

/// The number of token transmissions before a successor is skipped.
const TRIES: u32 = 4;

/// A ring's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes in the ring.
    pub nodes: u16,
    /// The number of additional nodes that promise and confirm epochs but never hold the token.
    pub witnesses: u16,
    /// The timeout after which a node presumes the token lost and regenerates it.
    pub regenerate_after: Duration,
    /// The time for which an idle node keeps the token.
    pub pass_after: Duration,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The time that a client waits for the token before it must retry.
    pub wait: Duration,
}

/// A message between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The token, handed over for the `hop`-th time.
    Token {
        /// The token's epoch.
        epoch: u64,
        /// Counts handovers within the epoch.
        hop: u64,
        /// Counts grants within the epoch.
        count: u64,
    },
    /// Acknowledges `Token`.
    Took {
        /// The token's epoch.
        epoch: u64,
        /// The handover being acknowledged.
        hop: u64,
    },
    /// The sender has the token.
    Here {
        /// The token's epoch.
        epoch: u64,
    },
    /// Requests permission to create a token in this epoch.
    Claim {
        /// The epoch.
        epoch: u64,
    },
    /// Grants a `Claim`, and promises to reject tokens of lower epochs.
    Promise {
        /// The epoch.
        epoch: u64,
    },
    /// Asks, before a grant, whether this epoch is still the highest.
    Confirm {
        /// The epoch.
        epoch: u64,
        /// The holder's confirmation round.
        round: u64,
    },
    /// Confirms that the epoch is still the highest.
    Confirmed {
        /// The epoch.
        epoch: u64,
        /// The round being confirmed.
        round: u64,
    },
    /// The receiver's epoch is stale.
    Stale {
        /// The highest epoch that the sender knows.
        epoch: u64,
    },
}

/// A log record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    /// This node rejects tokens of lower epochs.
    Promised {
        /// The epoch.
        epoch: u64,
    },
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Grant {
    lock: SmolStr,
    client: u64,
    token: u64,
    until: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Place {
    /// The token is not here.
    Away,
    /// This node holds the token.
    Here { since: Duration, announced: Duration },
    /// The token was sent and awaits acknowledgement.
    Passing { to: NodeId, tries: u32, sent: Duration },
    /// This node is regenerating the token.
    Claiming { promised: BTreeSet<NodeId>, since: Duration },
}

/// A round that confirms that the epoch is still the highest.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Question {
    round: u64,
    confirmed: BTreeSet<NodeId>,
    sent: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    id: RequestId,
    who: Asker,
    lock: SmolStr,
    lease: Duration,
    until: Duration,
}

/// A node of the ring.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Ring {
    config: Config,
    me: NodeId,
    journal: Journal<Self>,
    /// The highest known epoch. Tokens of lower epochs are rejected.
    epoch: u64,
    /// The last handover seen in that epoch, and the grants then.
    hop: u64,
    count: u64,
    place: Place,
    grant: Option<Grant>,
    question: Option<Question>,
    rounds: u64,
    /// The epoch at restart, whose hop and grant counters were lost.
    forgotten: u64,
    /// The last known token holder.
    holder: Option<NodeId>,
    /// The time after which the token is presumed lost.
    alive_until: Duration,
    waiting: VecDeque<Waiting>,
    /// Unresponsive successors, skipped until they send a message.
    skipped: BTreeSet<NodeId>,
    said: Option<(Role, u64)>,
}

impl Machine for Ring {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Ring {
            config: config.clone(),
            me,
            journal: Journal::default(),
            epoch: 0,
            hop: 0,
            count: 0,
            place: Place::Away,
            grant: None,
            question: None,
            rounds: 0,
            forgotten: 0,
            holder: None,
            alive_until: Duration::ZERO,
            waiting: VecDeque::new(),
            skipped: BTreeSet::new(),
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                let fresh = recovered.is_empty();
                self.epoch = recovered.iter().map(|Record::Promised { epoch }| *epoch).max().unwrap_or(0);
                self.forgotten = self.epoch;
                // Announce the restart so that peers stop skipping this node.
                self.tell_all(Message::Stale { epoch: self.epoch }, effects);
                // A new cluster has no token to wait for.
                let patience = if fresh { self.config.retry_after } else { self.config.regenerate_after };
                self.alive_until = at + patience;
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Message { from, message } => {
                self.skipped.remove(&from);
                self.receive(from, message, at, effects);
            }
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, request } => self.request(id, request, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.serve(at, effects);
        let said = (self.role(), self.epoch);
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status { role: self.role(), term: self.epoch, leader: None, commit_index: 0, digest: 0 }
    }
}

impl Ring {
    fn role(&self) -> Role {
        Role::Own(RoleName(match self.place {
            _ if self.is_witness() => "witness",
            Place::Here { .. } if self.grant.is_some() => "holder",
            _ if !self.waiting.is_empty() => "waiting",
            _ => "idle",
        }))
    }

    fn tick_after(&self) -> Duration {
        self.config.pass_after.min(self.config.retry_after)
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        let me = self.me;
        (0..self.config.nodes + self.config.witnesses).map(NodeId).filter(move |node| *node != me)
    }

    fn majority(&self) -> usize {
        usize::from(self.config.nodes + self.config.witnesses) / 2 + 1
    }

    fn is_witness(&self) -> bool {
        self.me.0 >= self.config.nodes
    }

    fn successor(&self) -> Option<NodeId> {
        let nodes = self.config.nodes;
        let after = (1..nodes).map(|steps| NodeId((self.me.0 + steps) % nodes));
        after.into_iter().find(|node| !self.skipped.contains(node))
    }

    fn tell_all(&self, message: Message, effects: &mut Effects<Self>) {
        for to in self.peers() {
            effects.send(to, message);
        }
    }

    fn respond(&self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    fn alive(&mut self, at: Duration) {
        self.alive_until = at + self.config.regenerate_after;
    }

    /// Enters `epoch` if it is newer, discarding the old epoch's token and grant.
    fn enter(&mut self, epoch: u64, at: Duration, effects: &mut Effects<Self>) {
        if epoch <= self.epoch {
            return;
        }
        self.epoch = epoch;
        (self.hop, self.count, self.holder) = (0, 0, None);
        self.place = Place::Away;
        (self.grant, self.question) = (None, None);
        self.alive(at);
        self.journal.append(Record::Promised { epoch }, effects);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        let (Message::Token { epoch, .. }
        | Message::Took { epoch, .. }
        | Message::Here { epoch }
        | Message::Claim { epoch }
        | Message::Promise { epoch }
        | Message::Confirm { epoch, .. }
        | Message::Confirmed { epoch, .. }
        | Message::Stale { epoch }) = message;
        if epoch < self.epoch {
            if !matches!(message, Message::Stale { .. }) {
                let message = Message::Stale { epoch: self.epoch };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
            return;
        }
        self.enter(epoch, at, effects);
        match message {
            // This token may be a duplicate. Without an acknowledgement, the sender regenerates it.
            Message::Token { epoch, .. } if epoch == self.forgotten => {}
            Message::Token { hop, count, .. } => {
                self.alive(at);
                let message = Message::Took { epoch, hop };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
                if hop > self.hop {
                    (self.hop, self.count) = (hop, count);
                    self.arrived(at, effects);
                }
            }
            Message::Took { hop, .. } => {
                if hop == self.hop && matches!(self.place, Place::Passing { .. }) {
                    self.place = Place::Away;
                    self.holder = Some(from);
                    self.alive(at);
                }
            }
            Message::Here { .. } => {
                self.holder = Some(from);
                self.alive(at);
            }
            Message::Claim { .. } => {
                self.alive(at);
                self.journal.when_durable(Effect::Send { to: from, message: Message::Promise { epoch } }, effects);
            }
            Message::Promise { .. } => {
                let enough = self.majority();
                if let Place::Claiming { promised, .. } = &mut self.place {
                    promised.insert(from);
                    if promised.len() >= enough {
                        self.hop += 1;
                        self.arrived(at, effects);
                    }
                }
            }
            Message::Confirm { round, .. } => {
                self.holder = Some(from);
                self.alive(at);
                let message = Message::Confirmed { epoch, round };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
            Message::Confirmed { round, .. } => {
                if let Some(question) = self.question.as_mut().filter(|question| question.round == round) {
                    question.confirmed.insert(from);
                }
            }
            Message::Stale { .. } => {}
        }
    }

    /// Takes the token and announces it.
    fn arrived(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.holder = Some(self.me);
        self.alive(at);
        self.place = Place::Here { since: at, announced: at };
        self.tell_all(Message::Here { epoch: self.epoch }, effects);
    }

    /// Starts regeneration in the next epoch that belongs to this node.
    fn claim(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let nodes = u64::from(self.config.nodes);
        self.enter((self.epoch / nodes + 1) * nodes + u64::from(self.me.0), at, effects);
        self.place = Place::Claiming { promised: BTreeSet::from([self.me]), since: at };
        let message = Message::Claim { epoch: self.epoch };
        for to in self.peers() {
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.question = None;
            self.respond(id, Err(Refusal::Unavailable), effects);
        }
        if self.is_witness() {
            return;
        }
        self.expire(at);
        let Config { regenerate_after, pass_after, retry_after, nodes, .. } = self.config;
        // Stagger the timeouts so that normally only one node regenerates the token.
        let stagger = regenerate_after / u32::from(nodes) * u32::from(self.me.0);
        match &mut self.place {
            Place::Away => {
                if at >= self.alive_until + stagger {
                    self.claim(at, effects);
                }
            }
            Place::Here { since, announced } => {
                let since = *since;
                if at >= *announced + regenerate_after / 5 {
                    *announced = at;
                    self.tell_all(Message::Here { epoch: self.epoch }, effects);
                }
                self.alive(at);
                if self.grant.is_none() && self.waiting.is_empty() && at >= since + pass_after {
                    self.pass(at, effects);
                }
            }
            Place::Passing { to, tries, sent } => {
                if at < *sent + retry_after {
                    return;
                }
                if *tries >= TRIES {
                    self.skipped.insert(*to);
                    return self.claim(at, effects);
                }
                (*tries, *sent) = (*tries + 1, at);
                let (to, message) = (*to, self.token());
                effects.send(to, message);
            }
            Place::Claiming { since, .. } => {
                if at >= *since + regenerate_after + stagger {
                    self.claim(at, effects);
                }
            }
        }
    }

    fn token(&self) -> Message {
        Message::Token { epoch: self.epoch, hop: self.hop, count: self.count }
    }

    fn pass(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let Some(to) = self.successor() else {
            // All successors are unresponsive. Try them again next time.
            self.skipped.clear();
            return;
        };
        self.hop += 1;
        self.place = Place::Passing { to, tries: 1, sent: at };
        let message = self.token();
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn expire(&mut self, at: Duration) {
        if self.grant.as_ref().is_some_and(|grant| grant.until <= at) {
            self.grant = None;
        }
    }

    fn request(&mut self, id: RequestId, Request { who, ask }: Request, at: Duration, effects: &mut Effects<Self>) {
        self.expire(at);
        let here = matches!(self.place, Place::Here { .. });
        let result = match ask {
            Ask::Ping if self.epoch > 0 && self.holder.is_some() && at < self.alive_until => Ok(Granted::Done),
            Ask::Ping => Err(Refusal::Unavailable),
            Ask::Acquire { .. } if here && self.grant.is_some() => Err(Refusal::LockHeld),
            Ask::Acquire { lock, lease } => {
                self.waiting.push_back(Waiting { id, who, lock, lease, until: at + self.config.wait });
                return;
            }
            // A grant ends with its epoch.
            Ask::Renew { token, .. } | Ask::Release { token, .. } if token >> 32 < self.epoch => {
                Err(Refusal::NotHolder)
            }
            Ask::Renew { .. } | Ask::Release { .. } if !here => {
                Err(Refusal::Elsewhere(self.holder.filter(|holder| *holder != self.me)))
            }
            Ask::Renew { lock, token, lease } => match self.held(&lock, who, token) {
                Some(grant) => {
                    grant.until = at + lease;
                    Ok(Granted::Done)
                }
                None => Err(Refusal::NotHolder),
            },
            Ask::Release { lock, token } => match self.held(&lock, who, token) {
                Some(_) => {
                    self.grant = None;
                    Ok(Granted::Done)
                }
                None => Err(Refusal::NotHolder),
            },
        };
        self.respond(id, result, effects);
    }

    fn held(&mut self, lock: &SmolStr, who: Asker, token: u64) -> Option<&mut Grant> {
        self.grant.as_mut().filter(|grant| grant.lock == *lock && grant.client == who.client && grant.token == token)
    }

    /// Confirms the epoch and grants the lock to the first waiting client.
    fn serve(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if !matches!(self.place, Place::Here { .. }) {
            return;
        }
        if self.grant.is_some() {
            for waiting in std::mem::take(&mut self.waiting) {
                self.respond(waiting.id, Err(Refusal::LockHeld), effects);
            }
            return;
        }
        if self.waiting.is_empty() {
            return;
        }
        let (enough, retry) = (self.majority(), self.config.retry_after);
        let durable = self.journal.durable_position() == self.journal.written();
        match &mut self.question {
            // The node's own promise is one of the majority's: it must be on disk, too.
            Some(question) if question.confirmed.len() >= enough && durable => {
                self.question = None;
                let Some(Waiting { id, who, lock, lease, .. }) = self.waiting.pop_front() else { return };
                self.count += 1;
                let token = self.epoch << 32 | self.count;
                self.grant = Some(Grant { lock, client: who.client, token, until: at + lease });
                effects.observe(Observation::Fact { what: SmolStr::new_static("holds-token"), value: token.into() });
                self.respond(id, Ok(Granted::Token(token)), effects);
                self.serve(at, effects);
            }
            Some(question) if at < question.sent + retry => {}
            // Start a new round instead of retransmitting, because a confirmation is only as fresh as its round.
            _ => {
                self.rounds += 1;
                let round = self.rounds;
                self.question = Some(Question { round, confirmed: BTreeSet::from([self.me]), sent: at });
                self.tell_all(Message::Confirm { epoch: self.epoch, round }, effects);
            }
        }
    }
}
