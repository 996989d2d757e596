//! G. Ricart and A. K. Agrawala, "An Optimal Algorithm for Mutual Exclusion in Computer Networks", Communications of
//! the ACM 24 (1), 1981.
//!
//! - **Requests.** A node broadcasts a request with a logical timestamp (L. Lamport, "Time, Clocks, and the Ordering of
//!   Events", 1978). A peer that holds the lock or has an older request defers its reply until it has left; other peers
//!   reply immediately. The node enters once all have replied, after 2(N − 1) messages.
//! - **Clock merging.** A node advances its clock to every timestamp that it receives, so its later requests are
//!   younger than those that it has replied to. Without merging, two nodes can each yield to the other and both enter.
//! - **Fairness** follows the happened-before order, not wall-clock order. A node that has received a request overtakes
//!   it at most once.
//! - **No fault tolerance.** One unresponsive node blocks all others.
//!
//! The paper has neither leases nor restarts. Here a restarted node first collects all peers' clocks, and defers
//! replies until the lease from its previous incarnation has expired. Leases are durable before they are granted.
//! Connections may break, so unanswered requests are retransmitted.

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, peers, tick_interval};
use serde::{Deserialize, Serialize};

use crate::mutex::api::{Clients, lease_end};

pub struct Config {
    nodes: u16,
    merges_clocks: bool,
    retry_after: Duration,
}

/// A message. `clock` is the sender's logical clock, and `timestamp` that of the request.
#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    /// Asks for the receiver's clock at startup.
    Hello,
    Welcome {
        clock: u64,
    },
    Request {
        timestamp: u64,
    },
    Reply {
        timestamp: u64,
        clock: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum State {
    /// Collecting the peers' clocks.
    Starting,
    Outside,
    /// Collecting permissions for the request with this timestamp.
    Requesting(u64),
    Inside,
}

/// A node.
#[derive(Clone, Debug, Hash)]
pub struct RicartAgrawala {
    config: Shared<Config>,
    clock: u64,
    state: State,
    /// The peers that have yet to reply in this state.
    awaited: BTreeSet<NodeId>,
    last_sent: Duration,
    /// The timestamps of the deferred requests, by node.
    deferred: BTreeMap<NodeId, u64>,
    clients: Clients,
}

impl RicartAgrawala {
    fn merge_clock(&mut self, clock: u64) {
        if self.config.merges_clocks {
            self.clock = self.clock.max(clock);
        }
    }

    fn ask_all(&mut self, state: State, cx: &mut Cx<Self>) {
        (self.state, self.awaited) = (state, peers(self.config.nodes, cx.me).collect());
        self.ask_awaited(cx);
    }

    fn ask_awaited(&mut self, cx: &mut Cx<Self>) {
        self.last_sent = cx.now.monotonic;
        let message =
            if let State::Requesting(timestamp) = self.state { Message::Request { timestamp } } else { Message::Hello };
        cx.send_all(self.awaited.iter().copied(), &message);
    }
}

impl System for RicartAgrawala {
    type Config = Config;
    type Message = Message;
    /// The logical clock and the remaining lease, which is zero after the release.
    type Record = (u64, Duration);
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;
    const REQUEST_TIMEOUT_PERCENT: u32 = 50;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        let retry_after = options.duration("retry_after");
        Config { nodes, merges_clocks: options.flag("merge_clocks"), retry_after }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        let (awaited, deferred, last_sent, clients) = Default::default();
        RicartAgrawala {
            config: config.into(),
            clock: 0,
            state: State::Starting,
            awaited,
            last_sent,
            deferred,
            clients,
        }
    }

    fn recover(&mut self, (clock, lease): (u64, Duration), cx: &Cx<Self>) {
        self.clock = self.clock.max(clock);
        if !cx.has_bug("restart-ignores-lease") {
            self.clients.held_until = lease_end(cx.now.monotonic, lease);
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<(u64, Duration)>> {
        Some(vec![(self.clock, self.clients.remaining(cx))])
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.ask_all(State::Starting, cx);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        if cx.now.monotonic >= self.last_sent + self.config.retry_after {
            self.ask_awaited(cx);
        }
        Some(tick_interval(self.config.retry_after))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        self.clients.request((id, request), self.config.nodes, |lease| (self.clock, lease), cx)
    }

    fn probe(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        if self.state == State::Starting { cx.retry(id, "unavailable") } else { cx.ok(id, Value::Nil) }
    }

    fn expired(&mut self, id: RequestId, cx: &mut Cx<Self>) {
        self.clients.expire(id, cx);
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let (clock, answered) = match message {
            Message::Hello => {
                cx.reply(from, Message::Welcome { clock: self.clock });
                // The restarted peer has lost this node's request.
                if let (State::Requesting(timestamp), true) = (self.state, self.awaited.contains(&from.node)) {
                    cx.reply(from, Message::Request { timestamp });
                }
                return;
            }
            Message::Request { timestamp } => {
                self.deferred.insert(from.node, timestamp);
                return self.merge_clock(timestamp);
            }
            Message::Welcome { clock } => (clock, State::Starting),
            Message::Reply { timestamp, clock } => (clock, State::Requesting(timestamp)),
        };
        self.merge_clock(clock);
        if answered == self.state {
            self.awaited.remove(&from.node);
        }
    }

    fn advance(&mut self, cx: &mut Cx<Self>) {
        if !self.clients.remaining(cx).is_zero() {
            return;
        }
        match self.state {
            State::Requesting(_) if self.awaited.is_empty() && !self.clients.waiting.is_empty() => {
                // Every previous holder has replied with its clock, so the new token exceeds theirs.
                (self.state, self.clock) = (State::Inside, self.clock + 1);
                let token = self.clock * u64::from(self.config.nodes) + u64::from(cx.me.0);
                return self.clients.grant(token, |lease| (self.clock, lease), cx);
            }
            State::Inside => cx.log((self.clock, Duration::ZERO)),
            _ => {}
        }
        if self.awaited.is_empty() {
            self.state = State::Outside;
        }
        self.deferred.retain(|node, timestamp| {
            let must_wait = matches!(self.state, State::Requesting(own) if (own, cx.me) < (*timestamp, *node));
            if !must_wait {
                cx.send(*node, Message::Reply { timestamp: *timestamp, clock: self.clock });
            }
            must_wait
        });
        if self.state == State::Outside && !self.clients.waiting.is_empty() {
            self.clock += 1;
            self.ask_all(State::Requesting(self.clock), cx);
        }
    }

    fn status(&self) -> Status {
        own_role(match self.state {
            State::Starting => "starting",
            State::Outside => "outside",
            State::Requesting(_) => "wanting",
            State::Inside => "inside",
        })
    }
}
