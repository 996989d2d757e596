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

use std::collections::VecDeque;
use std::time::Duration;

use duress_collections::SortedSet;
use duress_target_api::{
    ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, RequestId, RequestOrigin, Role,
    RoleName, Status,
};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::api::{Granted, Refusal, Request, RequestKind, Response};

/// The number of token transmissions before a successor is skipped.
const MAX_PASS_ATTEMPTS: u32 = 4;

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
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
    Claim { epoch: u64 },
    /// Grants a `Claim`, and promises to reject tokens of lower epochs.
    Promise { epoch: u64 },
    /// Asks, before a grant, whether this epoch is still the highest.
    Confirm {
        epoch: u64,
        /// The holder's confirmation round.
        round: u64,
    },
    /// Confirms that the epoch is still the highest.
    Confirmed {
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
    Promised { epoch: u64 },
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
enum TokenState {
    /// The token is not here.
    Away,
    /// This node holds the token.
    Here { since: Duration, announced: Duration },
    /// The token was sent and awaits acknowledgement.
    Passing { to: NodeId, tries: u32, sent: Duration },
    /// This node is regenerating the token.
    Claiming { promised: SortedSet<NodeId>, since: Duration },
}

/// A round that confirms that the epoch is still the highest.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct EpochConfirmation {
    round: u64,
    confirmed: SortedSet<NodeId>,
    sent: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct PendingRequest {
    id: RequestId,
    origin: RequestOrigin,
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
    token_state: TokenState,
    grant: Option<Grant>,
    confirmation: Option<EpochConfirmation>,
    rounds: u64,
    /// The epoch at restart, whose hop and grant counters were lost.
    recovered_epoch: u64,
    /// The last known token holder.
    holder: Option<NodeId>,
    /// The time after which the token is presumed lost.
    alive_until: Duration,
    waiting: VecDeque<PendingRequest>,
    /// Unresponsive successors, skipped until they send a message.
    skipped: SortedSet<NodeId>,
    last_reported: Option<(Role, u64)>,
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
            token_state: TokenState::Away,
            grant: None,
            confirmation: None,
            rounds: 0,
            recovered_epoch: 0,
            holder: None,
            alive_until: Duration::ZERO,
            waiting: VecDeque::new(),
            skipped: SortedSet::new(),
            last_reported: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                let fresh = recovered.is_empty();
                self.epoch = recovered.iter().map(|Record::Promised { epoch }| *epoch).max().unwrap_or(0);
                self.recovered_epoch = self.epoch;
                // Announce the restart so that peers stop skipping this node.
                self.broadcast(Message::Stale { epoch: self.epoch }, effects);
                // A new cluster has no token to wait for.
                let timeout = if fresh { self.config.retry_after } else { self.config.regenerate_after };
                self.alive_until = at + timeout;
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } => {
                self.skipped.remove(&from);
                self.receive(from, message, at, effects);
            }
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request } => self.request(id, request, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.serve(at, effects);
        let current = (self.role(), self.epoch);
        if self.last_reported.replace(current) != Some(current) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status { role: self.role(), term: self.epoch, leader: None, commit_index: 0, digest: 0 }
    }
}

impl Ring {
    fn role(&self) -> Role {
        Role::Own(RoleName(match self.token_state {
            _ if self.is_witness() => "witness",
            TokenState::Here { .. } if self.grant.is_some() => "holder",
            _ if !self.waiting.is_empty() => "waiting",
            _ => "idle",
        }))
    }

    fn tick_interval(&self) -> Duration {
        self.config.pass_after.min(self.config.retry_after)
    }

    fn peers(&self) -> impl Iterator<Item = NodeId> + use<> {
        duress_textbook_common::peers(self.config.nodes + self.config.witnesses, self.me)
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

    fn broadcast(&self, message: Message, effects: &mut Effects<Self>) {
        for to in self.peers() {
            effects.send(to, message);
        }
    }

    fn respond(&self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
        effects.respond(id, Response { node: self.me, result });
    }

    fn reset_token_timeout(&mut self, at: Duration) {
        self.alive_until = at + self.config.regenerate_after;
    }

    /// Enters `epoch` if it is newer, discarding the old epoch's token and grant.
    fn enter_epoch(&mut self, epoch: u64, at: Duration, effects: &mut Effects<Self>) {
        if epoch <= self.epoch {
            return;
        }
        self.epoch = epoch;
        (self.hop, self.count, self.holder) = (0, 0, None);
        self.token_state = TokenState::Away;
        (self.grant, self.confirmation) = (None, None);
        self.reset_token_timeout(at);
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
        self.enter_epoch(epoch, at, effects);
        match message {
            // This token may be a duplicate. Without an acknowledgement, the sender regenerates it.
            Message::Token { epoch, .. } if epoch == self.recovered_epoch => {}
            Message::Token { hop, count, .. } => {
                self.reset_token_timeout(at);
                let message = Message::Took { epoch, hop };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
                if hop > self.hop {
                    (self.hop, self.count) = (hop, count);
                    self.take_token(at, effects);
                }
            }
            Message::Took { hop, .. } => {
                if hop == self.hop && matches!(self.token_state, TokenState::Passing { .. }) {
                    self.token_state = TokenState::Away;
                    self.holder = Some(from);
                    self.reset_token_timeout(at);
                }
            }
            Message::Here { .. } => {
                self.holder = Some(from);
                self.reset_token_timeout(at);
            }
            Message::Claim { .. } => {
                self.reset_token_timeout(at);
                self.journal.when_durable(Effect::Send { to: from, message: Message::Promise { epoch } }, effects);
            }
            Message::Promise { .. } => {
                let majority = self.majority();
                if let TokenState::Claiming { promised, .. } = &mut self.token_state {
                    promised.insert(from);
                    if promised.len() >= majority {
                        self.hop += 1;
                        self.take_token(at, effects);
                    }
                }
            }
            Message::Confirm { round, .. } => {
                self.holder = Some(from);
                self.reset_token_timeout(at);
                let message = Message::Confirmed { epoch, round };
                self.journal.when_durable(Effect::Send { to: from, message }, effects);
            }
            Message::Confirmed { round, .. } => {
                if let Some(confirmation) =
                    self.confirmation.as_mut().filter(|confirmation| confirmation.round == round)
                {
                    confirmation.confirmed.insert(from);
                }
            }
            Message::Stale { .. } => {}
        }
    }

    /// Takes the token and announces it.
    fn take_token(&mut self, at: Duration, effects: &mut Effects<Self>) {
        self.holder = Some(self.me);
        self.reset_token_timeout(at);
        self.token_state = TokenState::Here { since: at, announced: at };
        self.broadcast(Message::Here { epoch: self.epoch }, effects);
    }

    /// Starts regeneration in the next epoch that belongs to this node.
    fn claim(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let nodes = u64::from(self.config.nodes);
        self.enter_epoch((self.epoch / nodes + 1) * nodes + u64::from(self.me.0), at, effects);
        self.token_state = TokenState::Claiming { promised: SortedSet::from([self.me]), since: at };
        let message = Message::Claim { epoch: self.epoch };
        for to in self.peers() {
            self.journal.when_durable(Effect::Send { to, message }, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        while let Some(waiting) = self.waiting.front().filter(|waiting| waiting.until <= at) {
            let id = waiting.id;
            self.waiting.pop_front();
            self.confirmation = None;
            self.respond(id, Err(Refusal::Unavailable), effects);
        }
        if self.is_witness() {
            return;
        }
        self.expire(at);
        let Config { regenerate_after, pass_after, retry_after, nodes, .. } = self.config;
        // Stagger the timeouts so that normally only one node regenerates the token.
        let stagger = regenerate_after / u32::from(nodes) * u32::from(self.me.0);
        match &mut self.token_state {
            TokenState::Away => {
                if at >= self.alive_until + stagger {
                    self.claim(at, effects);
                }
            }
            TokenState::Here { since, announced } => {
                let since = *since;
                if at >= *announced + regenerate_after / 5 {
                    *announced = at;
                    self.broadcast(Message::Here { epoch: self.epoch }, effects);
                }
                self.reset_token_timeout(at);
                if self.grant.is_none() && self.waiting.is_empty() && at >= since + pass_after {
                    self.pass(at, effects);
                }
            }
            TokenState::Passing { to, tries, sent } => {
                if at < *sent + retry_after {
                    return;
                }
                if *tries >= MAX_PASS_ATTEMPTS {
                    self.skipped.insert(*to);
                    return self.claim(at, effects);
                }
                (*tries, *sent) = (*tries + 1, at);
                let (to, message) = (*to, self.token());
                effects.send(to, message);
            }
            TokenState::Claiming { since, .. } => {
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
        self.token_state = TokenState::Passing { to, tries: 1, sent: at };
        let message = self.token();
        self.journal.when_durable(Effect::Send { to, message }, effects);
    }

    fn expire(&mut self, at: Duration) {
        if self.grant.as_ref().is_some_and(|grant| grant.until <= at) {
            self.grant = None;
        }
    }

    fn request(
        &mut self,
        id: RequestId,
        Request { who: origin, ask }: Request,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        self.expire(at);
        let here = matches!(self.token_state, TokenState::Here { .. });
        let result = match ask {
            RequestKind::Ping if self.epoch > 0 && self.holder.is_some() && at < self.alive_until => Ok(Granted::Done),
            RequestKind::Ping => Err(Refusal::Unavailable),
            RequestKind::Acquire { .. } if here && self.grant.is_some() => Err(Refusal::LockHeld),
            RequestKind::Acquire { lock, lease } => {
                self.waiting.push_back(PendingRequest { id, origin, lock, lease, until: at + self.config.wait });
                return;
            }
            // A grant ends with its epoch.
            RequestKind::Renew { token, .. } | RequestKind::Release { token, .. } if token >> 32 < self.epoch => {
                Err(Refusal::NotHolder)
            }
            RequestKind::Renew { .. } | RequestKind::Release { .. } if !here => {
                Err(Refusal::Elsewhere(self.holder.filter(|holder| *holder != self.me)))
            }
            RequestKind::Renew { lock, token, lease } => match self.matching_grant(&lock, origin, token) {
                Some(grant) => {
                    grant.until = at + lease;
                    Ok(Granted::Done)
                }
                None => Err(Refusal::NotHolder),
            },
            RequestKind::Release { lock, token } => match self.matching_grant(&lock, origin, token) {
                Some(_) => {
                    self.grant = None;
                    Ok(Granted::Done)
                }
                None => Err(Refusal::NotHolder),
            },
        };
        self.respond(id, result, effects);
    }

    fn matching_grant(&mut self, lock: &SmolStr, origin: RequestOrigin, token: u64) -> Option<&mut Grant> {
        self.grant.as_mut().filter(|grant| grant.lock == *lock && grant.client == origin.client && grant.token == token)
    }

    /// Confirms the epoch and grants the lock to the first waiting client.
    fn serve(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if !matches!(self.token_state, TokenState::Here { .. }) {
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
        let (majority, retry) = (self.majority(), self.config.retry_after);
        let durable = self.journal.durable_position() == self.journal.written();
        match &mut self.confirmation {
            // The node's own promise is one of the majority's: it must be on disk, too.
            Some(confirmation) if confirmation.confirmed.len() >= majority && durable => {
                self.confirmation = None;
                let Some(PendingRequest { id, origin, lock, lease, .. }) = self.waiting.pop_front() else { return };
                self.count += 1;
                let token = self.epoch << 32 | self.count;
                self.grant = Some(Grant { lock, client: origin.client, token, until: at + lease });
                effects.observe(Observation::Fact { what: SmolStr::new_static("holds-token"), value: token.into() });
                self.respond(id, Ok(Granted::Token(token)), effects);
                self.serve(at, effects);
            }
            Some(confirmation) if at < confirmation.sent + retry => {}
            // Start a new round instead of retransmitting, because a confirmation is only as fresh as its round.
            _ => {
                self.rounds += 1;
                let round = self.rounds;
                self.confirmation = Some(EpochConfirmation { round, confirmed: SortedSet::from([self.me]), sent: at });
                self.broadcast(Message::Confirm { epoch: self.epoch, round }, effects);
            }
        }
    }
}
