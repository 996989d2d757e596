//! Centralized mutual exclusion: one coordinator grants the lock to clients in turn.
//!
//! - **Messages.** A client of another node needs three: request, grant and release. A renewal takes two more.
//! - **Leases.** An unresponsive client loses the lock when its lease and a clock margin have elapsed.
//! - **Durability.** The coordinator persists each grant before sending it. With `durable: false`, it forgets the
//!   holder on restart and grants the lock to a second client.
//! - The other nodes need no persistent state, because their clients' leases expire.

use std::collections::VecDeque;
use std::time::Duration;

use duress_collections::SortedSet;
use duress_target_api::{
    ClockReading, CompactingJournal, Effect, Effects, Input, Machine, NodeId, Observation, RequestId, RequestOrigin,
    Role, RoleName, Status,
};
use serde::{Deserialize, Serialize};

use crate::api::{Granted, Refusal, Request, RequestKind, Response, with_clock_margin};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Requests the lock for a client.
    Ask {
        /// The client request.
        who: RequestOrigin,
        lease: Duration,
    },
    /// Grants the lock.
    Enter {
        /// The client request.
        who: RequestOrigin,
        /// The fencing token, greater than all earlier ones.
        token: u64,
    },
    /// Requests a lease renewal.
    Stay {
        /// The client request.
        who: RequestOrigin,
        /// The grant's token.
        token: u64,
        /// The new lease, measured from now.
        lease: Duration,
    },
    /// The response to `Stay`.
    May {
        /// The client request.
        who: RequestOrigin,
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
struct PendingRequest {
    id: RequestId,
    origin: RequestOrigin,
    message: Message,
    last_sent: Duration,
    until: Duration,
}

/// The current lock holder.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LockHolder {
    node: NodeId,
    origin: RequestOrigin,
    token: u64,
    until: Duration,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Coordinator {
    config: Config,
    me: NodeId,
    journal: CompactingJournal<Self>,
    waiting: Vec<PendingRequest>,
    /// Acquisitions that timed out. A late grant for one is released immediately.
    abandoned: SortedSet<RequestOrigin>,
    /// The highest token released through this node. Grants up to it are stale.
    released_token: u64,
    /// The wait queue. This and the next three fields are used only by the coordinator.
    queue: VecDeque<(NodeId, RequestOrigin, Duration)>,
    holder: Option<LockHolder>,
    token: u64,
    /// The expiry of a lease that may remain from the previous incarnation.
    blocked_until: Duration,
    reported_role: Option<Role>,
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
            journal: CompactingJournal::default(),
            waiting: Vec::new(),
            abandoned: SortedSet::new(),
            released_token: 0,
            queue: VecDeque::new(),
            holder: None,
            token: 0,
            blocked_until: Duration::ZERO,
            reported_role: None,
        }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { recovered } => {
                self.journal.recovered(recovered.len());
                // Without persistence, the wall clock provides a token that has not been used.
                self.token = if self.config.durable { 0 } else { now.wall.as_millis() as u64 };
                if let Some(Record { token, lease }) = recovered.last() {
                    self.token = *token;
                    self.blocked_until = if lease.is_zero() { Duration::ZERO } else { at + with_clock_margin(*lease) };
                }
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Message { from, message } => self.receive(from, message, at, effects),
            Input::Timer(Tick) => {
                self.tick(at, effects);
                effects.set_timer(Tick, self.tick_interval());
            }
            Input::Request { id, request } => self.request(id, request, at, effects),
            Input::Durable { through } => self.journal.durable(through, effects),
            Input::Fenced { .. } => {}
        }
        self.grant_next(at, effects);
        let role = self.role();
        if self.reported_role.replace(role) != Some(role) {
            effects.observe(Observation::Status(self.status(now)));
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status { role: self.role(), term: 0, leader: Some(COORDINATOR), commit_index: 0, digest: 0 }
    }
}

impl Coordinator {
    fn role(&self) -> Role {
        Role::Own(RoleName(if self.me == COORDINATOR { "coordinator" } else { "member" }))
    }

    fn tick_interval(&self) -> Duration {
        (self.config.retry_after / 4).min(Duration::from_millis(25))
    }

    fn respond(&mut self, id: RequestId, result: Result<Granted, Refusal>, effects: &mut Effects<Self>) {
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

    fn persist_grant(&mut self, lease: Duration, effects: &mut Effects<Self>) {
        if !self.config.durable {
            return;
        }
        let record = Record { token: self.token, lease };
        self.journal.append_or_compact(record, || vec![record], effects);
    }

    fn receive(&mut self, from: NodeId, message: Message, at: Duration, effects: &mut Effects<Self>) {
        match message {
            Message::Ask { who: origin, lease } => match &self.holder {
                // The grant was lost or is still in flight.
                Some(holder) if (holder.origin, holder.node) == (origin, from) => {
                    let message = Message::Enter { who: origin, token: holder.token };
                    self.send(from, message, at, effects);
                }
                _ => match self.queue.iter_mut().find(|one| one.1 == origin) {
                    // The client has retried, possibly through another node.
                    Some(queued) => *queued = (from, origin, lease),
                    None => self.queue.push_back((from, origin, lease)),
                },
            },
            Message::Enter { token, .. } if token <= self.released_token => {}
            Message::Enter { who: origin, token } => {
                if let Some(waiting) = self.take_pending(origin) {
                    self.respond(waiting.id, Ok(Granted::Token(token)), effects);
                } else if self.abandoned.remove(&origin) {
                    self.released_token = token;
                    self.send(from, Message::Out { token }, at, effects);
                }
                // Otherwise the grant is a duplicate, and the client holds the lock.
            }
            Message::Stay { who: origin, token, lease } => {
                let holder = self.holder.as_mut().filter(|holder| holder.token == token && holder.until > at);
                // A renewal never shortens the lease.
                let remaining = holder.map(|holder| {
                    holder.until = holder.until.max(at + with_clock_margin(lease));
                    holder.until - at
                });
                if let Some(remaining) = remaining {
                    self.persist_grant(remaining, effects);
                }
                self.send(from, Message::May { who: origin, stay: remaining.is_some() }, at, effects);
            }
            Message::May { who: origin, stay } => {
                if let Some(waiting) = self.take_pending(origin) {
                    let result = if stay { Ok(Granted::Done) } else { Err(Refusal::NotHolder) };
                    self.respond(waiting.id, result, effects);
                }
            }
            Message::Out { token } => {
                if self.holder.as_ref().is_some_and(|holder| holder.token == token) {
                    self.release(effects);
                }
            }
        }
    }

    fn take_pending(&mut self, origin: RequestOrigin) -> Option<PendingRequest> {
        let index = self.waiting.iter().position(|waiting| waiting.origin == origin)?;
        Some(self.waiting.remove(index))
    }

    fn release(&mut self, effects: &mut Effects<Self>) {
        self.holder = None;
        self.persist_grant(Duration::ZERO, effects);
    }

    /// Grants the lock to the next waiter, if it is free.
    fn grant_next(&mut self, at: Duration, effects: &mut Effects<Self>) {
        if self.holder.as_ref().is_some_and(|holder| holder.until <= at) {
            self.release(effects);
        }
        if self.holder.is_some() || at < self.blocked_until {
            return;
        }
        let Some((node, origin, lease)) = self.queue.pop_front() else { return };
        self.token += 1;
        let token = self.token;
        self.holder = Some(LockHolder { node, origin, token, until: at + with_clock_margin(lease) });
        self.persist_grant(lease, effects);
        self.send(node, Message::Enter { who: origin, token }, at, effects);
        // A local request that had timed out releases the lock immediately.
        if self.holder.is_none() {
            self.grant_next(at, effects);
        }
    }

    fn tick(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let (expired, waiting) =
            std::mem::take(&mut self.waiting).into_iter().partition(|one: &PendingRequest| one.until <= at);
        self.waiting = waiting;
        let expired: Vec<PendingRequest> = expired;
        for waiting in expired {
            let refusal = match waiting.message {
                Message::Ask { who: origin, .. } => {
                    self.abandoned.insert(origin);
                    Refusal::Unavailable
                }
                _ => Refusal::Elsewhere(Some(COORDINATOR)),
            };
            self.respond(waiting.id, Err(refusal), effects);
        }
        let retry = self.config.retry_after;
        let retransmissions = self.waiting.iter_mut().filter(|waiting| at >= waiting.last_sent + retry);
        let retransmissions: Vec<Message> = retransmissions
            .map(|waiting| {
                waiting.last_sent = at;
                waiting.message
            })
            .collect();
        for message in retransmissions {
            self.send(COORDINATOR, message, at, effects);
        }
    }

    fn request(
        &mut self,
        id: RequestId,
        Request { who: origin, ask }: Request,
        at: Duration,
        effects: &mut Effects<Self>,
    ) {
        let message = match ask {
            RequestKind::Ping => return self.respond(id, Ok(Granted::Done), effects),
            RequestKind::Acquire { lease, .. } => Message::Ask { who: origin, lease },
            RequestKind::Renew { token, lease, .. } => Message::Stay { who: origin, token, lease },
            RequestKind::Release { token, .. } => {
                self.released_token = self.released_token.max(token);
                // If the release is lost, the lease expires.
                self.send(COORDINATOR, Message::Out { token }, at, effects);
                return self.respond(id, Ok(Granted::Done), effects);
            }
        };
        self.abandoned.remove(&origin);
        self.waiting.push(PendingRequest { id, origin, message, last_sent: at, until: at + self.config.wait });
        self.send(COORDINATOR, message, at, effects);
    }
}
