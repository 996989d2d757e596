//! Le Lann's token ring ("Distributed Systems: Towards a Formal Approach", 1977), with token regeneration on timeout.
//!
//! - **Passing.** An idle node sends the token to its successor and retransmits until acknowledged. An unresponsive
//!   successor is skipped. It may have received the token anyway, so skipping regenerates the token.
//! - **Epochs.** Regeneration requires a majority to durably promise to reject lower epochs. An epoch belongs to node
//!   `epoch % nodes`.
//! - **Grants.** Before each grant, the holder confirms with a majority that its epoch is still the highest. The
//!   fencing token (epoch and count) therefore exceeds that of every grant completed before the request, even across
//!   pauses.
//! - **Leases.** A new epoch does not wait for older leases to expire. Pausing a node for `regenerate_after`
//!   while its client holds the lock violates mutual exclusion.

mod target;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, Observation, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, peers};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::mutex::api::Operation;

/// The number of token transmissions before a successor is skipped.
const MAX_PASS_ATTEMPTS: u32 = 4;

pub struct Config {
    nodes: u16,
    /// The nodes and the witnesses, which promise and confirm epochs but never hold the token.
    voters: u16,
    regenerate_after: Duration,
    pass_after: Duration,
    retry_after: Duration,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub struct Message {
    kind: Kind,
    /// The highest epoch that the sender knows.
    epoch: u64,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
enum Kind {
    /// The token, with the numbers of hand-overs and of grants in its epoch.
    Token {
        hop: u64,
        grants: u64,
    },
    Taken {
        hop: u64,
    },
    /// The sender has the token.
    Holding,
    /// Asks for permission to create a token in this epoch.
    Claim,
    /// Promises to reject tokens of lower epochs.
    Promise,
    /// Asks, before a grant, whether this epoch is still the highest.
    Confirm {
        round: u64,
    },
    Confirmed {
        round: u64,
    },
    Stale,
}

#[derive(Clone, Debug, Default, Hash)]
enum Token {
    #[default]
    Away,
    Here {
        since: Duration,
        announced: Duration,
    },
    /// The token was sent and awaits its acknowledgement.
    Passing {
        to: NodeId,
        tries: u32,
        sent: Duration,
    },
    /// This node is regenerating the token.
    Claiming {
        promised: BTreeSet<NodeId>,
        since: Duration,
    },
}

/// A lock's name and a client.
type Owner = (SmolStr, u64);

/// The state that ends with its epoch.
#[derive(Clone, Debug, Default, Hash)]
struct Epoch {
    number: u64,
    /// The last hand-over seen, and the number of grants then.
    hop: u64,
    grants: u64,
    token: Token,
    /// The last known holder of the token.
    holder: Option<NodeId>,
    /// The owner of the lock, its fencing token and the end of its lease.
    grant: Option<(Owner, u64, Duration)>,
    /// The nodes that have confirmed the latest round, and the time of its start.
    confirmation: Option<(BTreeSet<NodeId>, Duration)>,
}

/// A node of the ring, or a witness.
#[derive(Clone, Debug, Hash)]
pub struct Ring {
    config: Shared<Config>,
    me: NodeId,
    /// The highest known epoch. Tokens of lower epochs are rejected.
    epoch: Epoch,
    round: u64,
    /// The epoch at the restart, whose counters were lost.
    recovered_epoch: u64,
    /// The time after which the token is presumed lost.
    alive_until: Duration,
    /// The requests for the lock, with their leases.
    waiting: VecDeque<(RequestId, Owner, Duration)>,
    /// Unresponsive successors, skipped until they send a message.
    skipped: BTreeSet<NodeId>,
}

impl Ring {
    fn is_majority(&self, nodes: usize) -> bool {
        2 * nodes > self.config.voters.into()
    }

    fn send(&self, to: NodeId, kind: Kind, cx: &mut Cx<Self>) {
        cx.send(to, Message { kind, epoch: self.epoch.number });
    }

    fn broadcast(&self, kind: Kind, cx: &mut Cx<Self>) {
        peers(self.config.voters, self.me).for_each(|to| self.send(to, kind, cx));
    }

    fn reset_token_timeout(&mut self, cx: &Cx<Self>) {
        self.alive_until = cx.now.monotonic + self.config.regenerate_after;
    }

    /// Enters an epoch if it is newer, discarding the old epoch's token and grant.
    fn enter_epoch(&mut self, number: u64, cx: &mut Cx<Self>) {
        if number > self.epoch.number {
            self.persist(number, cx);
            self.reset_token_timeout(cx);
        }
    }

    fn take_token(&mut self, cx: &mut Cx<Self>) {
        let now = cx.now.monotonic;
        (self.epoch.holder, self.epoch.token) = (Some(self.me), Token::Here { since: now, announced: now });
        self.reset_token_timeout(cx);
        self.broadcast(Kind::Holding, cx);
    }

    fn send_token(&mut self, to: NodeId, tries: u32, cx: &mut Cx<Self>) {
        self.epoch.token = Token::Passing { to, tries, sent: cx.now.monotonic };
        self.send(to, Kind::Token { hop: self.epoch.hop, grants: self.epoch.grants }, cx);
    }

    fn pass(&mut self, cx: &mut Cx<Self>) {
        let mut successors = (1..self.config.nodes).map(|steps| NodeId((self.me.0 + steps) % self.config.nodes));
        // If all successors are unresponsive, the next tick tries them again.
        let Some(to) = successors.find(|node| !self.skipped.contains(node)) else { return self.skipped.clear() };
        self.epoch.hop += 1;
        self.send_token(to, 1, cx);
    }

    /// Starts the regeneration in the next epoch that belongs to this node.
    fn claim(&mut self, cx: &mut Cx<Self>) {
        let nodes = u64::from(self.config.nodes);
        self.enter_epoch((self.epoch.number / nodes + 1) * nodes + u64::from(self.me.0), cx);
        self.epoch.token = Token::Claiming { promised: [self.me].into(), since: cx.now.monotonic };
        self.broadcast(Kind::Claim, cx);
    }

    fn expire_lease(&mut self, cx: &Cx<Self>) {
        self.epoch.grant.take_if(|(.., until)| *until <= cx.now.monotonic);
    }
}

impl System for Ring {
    type Config = Config;
    type Message = Message;
    /// The promised epoch.
    type Record = u64;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;
    const STARTS_ON_TIMEOUT: bool = true;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let [nodes, witnesses] = ["nodes", "witnesses"].map(|name| options.integer(name) as u16);
        let [regenerate_after, pass_after, retry_after] =
            ["regenerate_after", "pass_after", "retry_after"].map(|name| options.duration(name));
        Config { nodes, voters: nodes + witnesses, regenerate_after, pass_after, retry_after }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let (epoch, alive_until, waiting, skipped) = Default::default();
        Ring { config: config.into(), me, epoch, round: 0, recovered_epoch: 0, alive_until, waiting, skipped }
    }

    fn apply(&mut self, number: u64) {
        self.epoch = Epoch { number, ..Epoch::default() };
    }

    fn snapshot(&self, _cx: &Cx<Self>) -> Option<Vec<u64>> {
        Some(vec![self.epoch.number])
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.recovered_epoch = self.epoch.number;
        // Peers stop skipping this node.
        self.broadcast(Kind::Stale, cx);
        // A new cluster has no token to wait for.
        let timeout = if self.epoch.number == 0 { self.config.retry_after } else { self.config.regenerate_after };
        self.alive_until = cx.now.monotonic + timeout;
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let Config { regenerate_after, pass_after, retry_after, nodes, .. } = *self.config;
        let now = cx.now.monotonic;
        // Staggered timeouts normally let only one node regenerate the token.
        let stagger = regenerate_after / u32::from(nodes) * u32::from(self.me.0);
        self.expire_lease(cx);
        match self.epoch.token {
            _ if self.me.0 >= nodes => {}
            Token::Away if now >= self.alive_until + stagger => self.claim(cx),
            Token::Claiming { since, .. } if now >= since + regenerate_after + stagger => self.claim(cx),
            Token::Here { since, announced } => {
                if now >= announced + regenerate_after / 5 {
                    self.epoch.token = Token::Here { since, announced: now };
                    self.broadcast(Kind::Holding, cx);
                }
                self.reset_token_timeout(cx);
                if self.epoch.grant.is_none() && self.waiting.is_empty() && now >= since + pass_after {
                    self.pass(cx);
                }
            }
            Token::Passing { sent, .. } if now < sent + retry_after => {}
            Token::Passing { to, tries, .. } if tries < MAX_PASS_ATTEMPTS => self.send_token(to, tries + 1, cx),
            Token::Passing { to, .. } => {
                self.skipped.insert(to);
                self.claim(cx);
            }
            Token::Away | Token::Claiming { .. } => {}
        }
        Some(pass_after.min(retry_after))
    }

    fn request(&mut self, id: RequestId, Request { op, origin }: &Request, cx: &mut Cx<Self>) -> Option<()> {
        self.expire_lease(cx);
        let owner = (op.key_text()?.clone(), origin.client);
        let (token, lease) = match Operation::parse(op)? {
            Operation::Acquire { lease } => {
                self.waiting.push_back((id, owner, lease));
                return Some(());
            }
            Operation::Renew { token, lease } => (token, Some(lease)),
            Operation::Release { token } => (token, None),
        };
        // A grant ends with its epoch.
        if token >> 32 >= self.epoch.number && !matches!(self.epoch.token, Token::Here { .. }) {
            cx.redirect(id, self.epoch.holder.filter(|holder| *holder != self.me), "elsewhere");
        } else if self.epoch.grant.as_ref().is_some_and(|grant| (&grant.0, grant.1) == (&owner, token)) {
            self.epoch.grant = lease.map(|lease| (owner, token, cx.now.monotonic + lease));
            cx.ok(id, Value::Nil);
        } else {
            cx.fail(id, "not-holder");
        }
        Some(())
    }

    fn probe(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        let has_token = self.epoch.number > 0 && self.epoch.holder.is_some() && cx.now.monotonic < self.alive_until;
        if has_token { cx.ok(id, Value::Nil) } else { cx.retry(id, "unavailable") }
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.waiting.retain(|(request, ..)| *request != id);
        self.epoch.confirmation = None;
        cx.retry(id, "unavailable");
    }

    fn receive(&mut self, Caller { node: from, .. }: Caller, Message { kind, epoch }: Message, cx: &mut Cx<Self>) {
        self.skipped.remove(&from);
        self.enter_epoch(epoch, cx);
        match (kind, &mut self.epoch.token) {
            (Kind::Stale, _) => return,
            _ if epoch < self.epoch.number => return self.send(from, Kind::Stale, cx),
            // This token may be a duplicate. Without an acknowledgement, the sender regenerates it.
            (Kind::Token { .. }, _) if epoch == self.recovered_epoch => return,
            (Kind::Token { hop, grants }, _) => {
                self.send(from, Kind::Taken { hop }, cx);
                if hop > self.epoch.hop {
                    (self.epoch.hop, self.epoch.grants) = (hop, grants);
                    self.take_token(cx);
                }
            }
            (Kind::Taken { hop }, Token::Passing { .. }) if hop == self.epoch.hop => {
                (self.epoch.token, self.epoch.holder) = (Token::Away, Some(from));
            }
            (Kind::Holding, _) => self.epoch.holder = Some(from),
            (Kind::Claim, _) => self.send(from, Kind::Promise, cx),
            (Kind::Promise, Token::Claiming { promised, .. }) => {
                promised.insert(from);
                let promises = promised.len();
                if self.is_majority(promises) {
                    self.epoch.hop += 1;
                    self.take_token(cx);
                }
            }
            (Kind::Confirm { round }, _) => {
                self.epoch.holder = Some(from);
                self.send(from, Kind::Confirmed { round }, cx);
            }
            (Kind::Confirmed { round }, _) if round == self.round => {
                return self.epoch.confirmation.iter_mut().for_each(|(confirmed, _)| _ = confirmed.insert(from));
            }
            (Kind::Taken { .. } | Kind::Promise | Kind::Confirmed { .. }, _) => return,
        }
        self.reset_token_timeout(cx);
    }

    /// Confirms the epoch, and grants the lock to the first waiting client.
    fn advance(&mut self, cx: &mut Cx<Self>) {
        let now = cx.now.monotonic;
        match &self.epoch.confirmation {
            _ if self.waiting.is_empty() || !matches!(self.epoch.token, Token::Here { .. }) => {}
            _ if self.epoch.grant.is_some() => self.waiting.drain(..).for_each(|(id, ..)| cx.fail(id, "lock-held")),
            Some((confirmed, _)) if self.is_majority(confirmed.len()) => {
                let Some((id, owner, lease)) = self.waiting.pop_front() else { return };
                self.epoch.grants += 1;
                let token = self.epoch.number << 32 | self.epoch.grants;
                (self.epoch.confirmation, self.epoch.grant) = (None, Some((owner, token, now + lease)));
                cx.observe(Observation::Fact { what: SmolStr::new_static("holds-token"), value: token.into() });
                cx.ok(id, token);
            }
            Some((_, started)) if now < *started + self.config.retry_after => {}
            // A confirmation is only as fresh as its round, so a new round replaces a retransmission.
            _ => {
                (self.round, self.epoch.confirmation) = (self.round + 1, Some(([self.me].into(), now)));
                self.broadcast(Kind::Confirm { round: self.round }, cx);
            }
        }
    }

    fn status(&self) -> Status {
        let role = match self.epoch.token {
            _ if self.me.0 >= self.config.nodes => "witness",
            Token::Here { .. } if self.epoch.grant.is_some() => "holder",
            _ if !self.waiting.is_empty() => "waiting",
            _ => "idle",
        };
        Status { term: self.epoch.number, ..own_role(role) }
    }

    /// Each node's epochs are `nodes` apart.
    fn round_of(config: &Config, term: u64) -> u64 {
        term / u64::from(config.nodes)
    }
}
