//! Centralized mutual exclusion: one coordinator grants the lock to clients in turn.
//!
//! - **Messages.** A client of another node needs three: request, grant and release. A renewal takes two more.
//! - **Leases.** An unresponsive client loses the lock when its lease and a clock margin have elapsed.
//! - **Durability.** The coordinator persists each grant before sending it. With `durable: false`, it forgets the
//!   holder on restart and grants the lock to a second client.
//! - The other nodes need no persistent state, because their clients' leases expire.

mod target;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, RequestOrigin, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, tick_interval};
use serde::{Deserialize, Serialize};

use crate::mutex::api::{Operation, lease_end};

const COORDINATOR: NodeId = NodeId(0);

pub struct Config {
    is_durable: bool,
    retry_after: Duration,
}

/// A message. `origin` names the client's request.
#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Request { origin: RequestOrigin, lease: Duration },
    Grant { origin: RequestOrigin, token: u64 },
    Renew { origin: RequestOrigin, token: u64, lease: Duration },
    Renewed { origin: RequestOrigin, succeeded: bool },
    Release { token: u64 },
}

/// A local client's request that awaits the coordinator's reply.
#[derive(Clone, Debug, Hash)]
struct Pending {
    id: RequestId,
    origin: RequestOrigin,
    message: Message,
    last_sent: Duration,
}

/// The coordinator, or a node that forwards its clients' requests.
#[derive(Clone, Debug, Hash)]
pub struct Coordinator {
    config: Shared<Config>,
    me: NodeId,
    pending: Vec<Pending>,
    /// Requests for the lock that timed out. A late grant for one is released immediately.
    abandoned: BTreeSet<RequestOrigin>,
    /// The highest token released through this node. Grants up to it are stale.
    released_token: u64,
    /// The waiting requests with their leases. Only the coordinator uses this and the following fields.
    queue: VecDeque<(NodeId, RequestOrigin, Duration)>,
    holder: Option<(NodeId, RequestOrigin)>,
    /// The token of the latest grant.
    token: u64,
    /// The end of the latest lease, which an earlier incarnation may have granted.
    held_until: Duration,
}

impl Coordinator {
    fn log_lease(&self, lease: Duration, cx: &mut Cx<Self>) {
        if self.config.is_durable {
            cx.log((self.token, lease));
        }
    }

    fn take_pending(&mut self, is_wanted: impl Fn(&Pending) -> bool) -> Option<Pending> {
        self.pending.iter().position(is_wanted).map(|index| self.pending.remove(index))
    }
}

impl System for Coordinator {
    type Config = Config;
    type Message = Message;
    /// The latest token and its remaining lease, which is zero after the release.
    type Record = (u64, Duration);
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config { is_durable: options.flag("durable"), retry_after: options.duration("retry_after") }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let config = config.into();
        let pending = Vec::new();
        let abandoned = BTreeSet::new();
        let queue = VecDeque::new();
        let held_until = Duration::ZERO;
        Coordinator { config, me, pending, abandoned, released_token: 0, queue, holder: None, token: 0, held_until }
    }

    fn recover(&mut self, (token, lease): (u64, Duration), cx: &Cx<Self>) {
        (self.token, self.held_until) = (token, lease_end(cx.now.monotonic, lease));
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<(u64, Duration)>> {
        Some(vec![(self.token, self.held_until.saturating_sub(cx.now.monotonic))])
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        if !self.config.is_durable {
            // The wall clock provides a token that has not been used.
            self.token = cx.now.wall.as_millis() as u64;
        }
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        for pending in self.pending.iter_mut().filter(|pending| now >= pending.last_sent + self.config.retry_after) {
            pending.last_sent = now;
            cx.send(COORDINATOR, pending.message);
        }
        Some(tick_interval(self.config.retry_after))
    }

    fn request(&mut self, id: RequestId, &Request { ref op, origin }: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let message = match Operation::parse(op)? {
            Operation::Acquire { lease } => Message::Request { origin, lease },
            Operation::Renew { token, lease } => Message::Renew { origin, token, lease },
            Operation::Release { token } => {
                self.released_token = self.released_token.max(token);
                // If the release is lost, the lease expires.
                cx.send(COORDINATOR, Message::Release { token });
                cx.ok(id, Value::Nil);
                return Some(());
            }
        };
        self.abandoned.remove(&origin);
        self.pending.push(Pending { id, origin, message, last_sent: cx.now.monotonic });
        cx.send(COORDINATOR, message);
        Some(())
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        if let Some(Message::Request { origin, .. }) = self.take_pending(|one| one.id == id).map(|one| one.message) {
            self.abandoned.insert(origin);
            return cx.retry(id, "unavailable");
        }
        cx.redirect(id, Some(COORDINATOR), "elsewhere");
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let now = cx.now.monotonic;
        let is_held = |token: u64| self.holder.is_some() && token == self.token;
        match message {
            // The grant was lost or is still in flight.
            Message::Request { origin, .. } if self.holder == Some((from.node, origin)) => {
                cx.reply(from, Message::Grant { origin, token: self.token });
            }
            Message::Request { origin, lease } => match self.queue.iter_mut().find(|queued| queued.1 == origin) {
                // The client has retried, possibly through another node.
                Some(queued) => *queued = (from.node, origin, lease),
                None => self.queue.push_back((from.node, origin, lease)),
            },
            Message::Grant { token, .. } if token <= self.released_token => {}
            Message::Grant { origin, token } => {
                if let Some(pending) = self.take_pending(|pending| pending.origin == origin) {
                    cx.ok(pending.id, token);
                } else if self.abandoned.remove(&origin) {
                    self.released_token = token;
                    cx.reply(from, Message::Release { token });
                }
            }
            Message::Renew { origin, token, lease } => {
                let succeeded = is_held(token) && now < self.held_until;
                if succeeded {
                    // A renewal never shortens the lease.
                    self.held_until = self.held_until.max(lease_end(now, lease));
                    self.log_lease(self.held_until - now, cx);
                }
                cx.reply(from, Message::Renewed { origin, succeeded });
            }
            Message::Renewed { origin, succeeded } => match self.take_pending(|pending| pending.origin == origin) {
                Some(pending) if succeeded => cx.ok(pending.id, Value::Nil),
                Some(pending) => cx.fail(pending.id, "not-holder"),
                None => {}
            },
            Message::Release { token } if is_held(token) => self.held_until = Duration::ZERO,
            Message::Release { .. } => {}
        }
    }

    /// Grants the lock to the next request, once it is free.
    fn advance(&mut self, cx: &mut Cx<Self>) {
        if cx.now.monotonic < self.held_until {
            return;
        }
        if self.holder.take().is_some() {
            self.log_lease(Duration::ZERO, cx);
        }
        let Some((node, origin, lease)) = self.queue.pop_front() else { return };
        self.token += 1;
        (self.holder, self.held_until) = (Some((node, origin)), lease_end(cx.now.monotonic, lease));
        self.log_lease(lease, cx);
        cx.send(node, Message::Grant { origin, token: self.token });
    }

    fn status(&self) -> Status {
        Status { leader: Some(COORDINATOR), ..own_role(if self.me == COORDINATOR { "coordinator" } else { "member" }) }
    }
}
