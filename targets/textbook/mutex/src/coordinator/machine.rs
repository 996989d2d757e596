//! Centralized mutual exclusion: one coordinator grants the lock to clients in turn.
//!
//! - **Messages.** A client of another node needs three: request, grant and release. A renewal takes two more.
//! - **Leases.** An unresponsive client loses the lock when its lease and a clock margin have elapsed.
//! - **Durability.** The coordinator persists each grant before sending it. With `durable: false`, it forgets the
//!   holder on restart and grants the lock to a second client.
//! - The other nodes need no persistent state, because their clients' leases expire.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use duress_target_api::{
    Asker, Effect, Effects, Input, Machine, NodeId, Observation, Reading, RequestId, Role, RoleName, ShortJournal,
    Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Ask, Granted, Refusal, Request, Response, surely};

/// The node that grants the lock.
const COORDINATOR: NodeId = NodeId(0);

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// Whether the coordinator persists the current grant.
    pub durable: bool,
    /// The retransmission interval.
    pub retry_after: Duration,
    /// The time that a client waits for the lock before it must retry.
    pub wait: Duration,
}

/// A message between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Requests the lock for a client.
    Ask {
        /// The client request.
        who: Asker,
        /// The lease duration.
        lease: Duration,
    },
    /// Grants the lock.
    Enter {
        /// The client request.
        who: Asker,
        /// The fencing token, greater than all earlier ones.
        token: u64,
    },
    /// Requests a lease renewal.
    Stay {
        /// The client request.
        who: Asker,
        /// The grant's token.
        token: u64,
        /// The new lease, measured from now.
        lease: Duration,
    },
    /// The response to `Stay`.
    May {
        /// The client request.
        who: Asker,
        /// Whether the lease was renewed.
        stay: bool,
    },
    /// Releases the lock.
    Out {
        /// The grant's token.
        token: u64,
    },
}

/// The coordinator's latest grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The grant's token.
    pub token: u64,
    /// The remaining lease at the time of writing, or zero after release.
    pub lease: Duration,
}

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// A local client request awaiting the coordinator's response.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    id: RequestId,
    who: Asker,
    message: Message,
    asked: Duration,
    until: Duration,
}

/// The current lock holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Inside {
    node: NodeId,
    who: Asker,
    token: u64,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Coordinator {
    config: Config,
    me: NodeId,
    journal: ShortJournal<Self>,
    waiting: Vec<Waiting>,
    /// Acquisitions that timed out. A late grant for one is released immediately.
    given_up: BTreeSet<Asker>,
    /// The highest token released through this node. Grants up to it are stale.
    over: u64,
    /// The wait queue. This and the next three fields are used only by the coordinator.
    queue: VecDeque<(NodeId, Asker, Duration)>,
    inside: Option<Inside>,
    token: u64,
    /// The expiry of a lease that may remain from the previous incarnation.
    shut: Duration,
    said: Option<Role>,
}

impl Machine for Coordinator {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Timer = Tick;
    type Request = Request;
    type Response = Response;

    fn new(config: &Config, me: NodeId) -> Self {
        Coordinator {
            config: config.clone(),
            me,
            journal: ShortJournal::default(),
            waiting: Vec::new(),
            given_up: BTreeSet::new(),
            over: 0,
            queue: VecDeque::new(),
            inside: None,
            token: 0,
            shut: Duration::ZERO,
            said: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                // Without persistence, the wall clock provides a token that has not been used.
                self.token = if self.config.durable { 0 } else { now.wall.as_millis() as u64 };
                if let Some(Record { token, lease }) = recovered.last() {
                    self.token = *token;
                    self.shut = if lease.is_zero() { Duration::ZERO } else { at + surely(*lease) };
                }
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_after());
            }
            Input::Request { id, request } => self.request(id, request, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.let_in(at, effects);
        let said = self.role();
        if self.said.replace(said) != Some(said) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status { role: self.role(), term: 0, leader: Some(COORDINATOR), commit_index: 0, digest: 0 }
    }
}

impl Coordinator {
    fn role(&self) -> Role {
        Role::Own(RoleName(if self.me == COORDINATOR { "coordinator" } else { "member" }))
    }

    fn tick_after(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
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

    fn note(&mut self, lease: Duration, effects: &mut Effects<Self>) {
        if !self.config.durable {
            return;
        }
        let record = Record { token: self.token, lease };
        self.journal.note(record, || vec![record], effects);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Ask { who, lease } => match &self.inside {
                // The grant was lost or is still in flight.
                Some(inside) if (inside.who, inside.node) == (who, from) => {
                    let message = Message::Enter { who, token: inside.token };
                    self.tell(from, message, at, effects);
                }
                _ => match self.queue.iter_mut().find(|one| one.1 == who) {
                    // The client has retried, possibly through another node.
                    Some(queued) => *queued = (from, who, lease),
                    None => self.queue.push_back((from, who, lease)),
                },
            },
            Message::Enter { token, .. } if token <= self.over => {}
            Message::Enter { who, token } => {
                if let Some(waiting) = self.answered(who) {
                    self.respond(waiting.id, Ok(Granted::Token(token)), effects);
                } else if self.given_up.remove(&who) {
                    self.over = token;
                    self.tell(from, Message::Out { token }, at, effects);
                }
                // Otherwise the grant is a duplicate, and the client holds the lock.
            }
            Message::Stay { who, token, lease } => {
                let inside = self.inside.as_mut().filter(|inside| inside.token == token && inside.until > at);
                // A renewal never shortens the lease.
                let left = inside.map(|inside| {
                    inside.until = inside.until.max(at + surely(lease));
                    inside.until - at
                });
                if let Some(left) = left {
                    self.note(left, effects);
                }
                self.tell(from, Message::May { who, stay: left.is_some() }, at, effects);
            }
            Message::May { who, stay } => {
                if let Some(waiting) = self.answered(who) {
                    let result = if stay { Ok(Granted::Done) } else { Err(Refusal::NotHolder) };
                    self.respond(waiting.id, result, effects);
                }
            }
            Message::Out { token } => {
                if self.inside.as_ref().is_some_and(|inside| inside.token == token) {
                    self.out(effects);
                }
            }
        }
    }

    fn answered(&mut self, who: Asker) -> Option<Waiting> {
        let place = self.waiting.iter().position(|waiting| waiting.who == who)?;
        Some(self.waiting.remove(place))
    }

    fn out(&mut self, effects: &mut Effects<Self>) {
        self.inside = None;
        self.note(Duration::ZERO, effects);
    }

    /// Grants the lock to the next waiter, if it is free.
    fn let_in(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if self.inside.as_ref().is_some_and(|inside| inside.until <= at) {
            self.out(effects);
        }
        if self.inside.is_some() || at < self.shut {
            return;
        }
        let Some((node, who, lease)) = self.queue.pop_front() else { return };
        self.token += 1;
        let token = self.token;
        self.inside = Some(Inside { node, who, token, until: at + surely(lease) });
        self.note(lease, effects);
        self.tell(node, Message::Enter { who, token }, at, effects);
        // A local request that had timed out releases the lock immediately.
        if self.inside.is_none() {
            self.let_in(at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let (over, waiting) = std::mem::take(&mut self.waiting).into_iter().partition(|one: &Waiting| one.until <= at);
        self.waiting = waiting;
        let over: Vec<Waiting> = over;
        for waiting in over {
            let refusal = match waiting.message {
                Message::Ask { who, .. } => {
                    self.given_up.insert(who);
                    Refusal::Unavailable
                }
                _ => Refusal::Elsewhere(Some(COORDINATOR)),
            };
            self.respond(waiting.id, Err(refusal), effects);
        }
        let retry = self.config.retry_after;
        let again = self.waiting.iter_mut().filter(|waiting| at >= waiting.asked + retry);
        let again: Vec<Message> = again
            .map(|waiting| {
                waiting.asked = at;
                waiting.message
            })
            .collect();
        for message in again {
            self.tell(COORDINATOR, message, at, effects);
        }
    }

    fn request(&mut self, id: RequestId, Request { who, ask }: Request, at: Duration, effects: &mut Effects<Self>) {
        let message = match ask {
            Ask::Ping => return self.respond(id, Ok(Granted::Done), effects),
            Ask::Acquire { lease, .. } => Message::Ask { who, lease },
            Ask::Renew { token, lease, .. } => Message::Stay { who, token, lease },
            Ask::Release { token, .. } => {
                self.over = self.over.max(token);
                // If the release is lost, the lease expires.
                self.tell(COORDINATOR, Message::Out { token }, at, effects);
                return self.respond(id, Ok(Granted::Done), effects);
            }
        };
        self.given_up.remove(&who);
        self.waiting.push(Waiting { id, who, message, asked: at, until: at + self.config.wait });
        self.tell(COORDINATOR, message, at, effects);
    }
}
