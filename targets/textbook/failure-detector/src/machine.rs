//! The failure detector's state machine.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_target_api::{
    Effects, Input, Machine, NodeId, Observation, Reading, Reply, Role, RoleName, Status, client::Disposition,
};
use serde::{Deserialize, Serialize};

/// The operation that lists a node's suspects.
pub(crate) const SUSPECTS: &str = "suspects";

/// The operation used as an availability probe.
pub(crate) const PING: &str = "ping";

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// The number of nodes.
    pub nodes: u16,
    /// The heartbeat interval.
    pub heartbeat: Duration,
    /// The silence after which a peer is suspected.
    pub timeout: Duration,
    /// Whether a false suspicion increases the peer's timeout.
    pub learns: bool,
}

/// A heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Here;

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// The detector's state for one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Other {
    /// The time of the last heartbeat.
    heard: Duration,
    /// The peer's current timeout.
    patience: Duration,
    suspected: bool,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Detector {
    config: Config,
    me: NodeId,
    others: BTreeMap<NodeId, Other>,
    ticked: Duration,
}

impl Machine for Detector {
    type Config = Config;
    type Message = Here;
    type Record = ();
    type Timer = Tick;
    type Request = Op;
    type Response = Reply;

    fn new(config: &Config, me: NodeId) -> Self {
        Detector { config: config.clone(), me, others: BTreeMap::new(), ticked: Duration::ZERO }
    }

    fn step(&mut self, input: Input<Self>, now: Reading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { .. } => {
                let other = Other { heard: at, patience: self.config.timeout, suspected: false };
                let all = (0..self.config.nodes).map(NodeId);
                self.others = all.filter(|node| *node != self.me).map(|node| (node, other)).collect();
                self.ticked = at;
                effects.observe(Observation::Status(self.status(now)));
                self.speak(effects);
            }
            Input::Message { from, message: Here } => {
                let Some(other) = self.others.get_mut(&from) else { return };
                other.heard = at;
                if std::mem::take(&mut other.suspected) {
                    if self.config.learns {
                        other.patience += self.config.timeout;
                    }
                    self.say(effects);
                }
            }
            Input::Timer(Tick) => {
                self.look(at, effects);
                self.speak(effects);
            }
            Input::Request { id, request } => {
                let reply = match request.name() {
                    SUSPECTS => Reply::ok(self.suspects()),
                    PING => Reply::ok(Value::Nil),
                    _ => Reply::refused(Disposition::Fail, "not-supported"),
                };
                effects.respond(id, reply.by(self.me, None));
            }
            Input::Durable { .. } | Input::Fenced { .. } => {}
        }
    }

    fn status(&self, _: Reading) -> Status {
        Status::of(Role::Own(RoleName("watcher")))
    }
}

impl Detector {
    fn speak(&self, effects: &mut Effects<Self>) {
        self.others.keys().for_each(|to| effects.send(*to, Here));
        effects.set_timer(Tick, self.config.heartbeat);
    }

    /// The names of the suspected nodes.
    fn suspects(&self) -> Value {
        let suspected = self.others.iter().filter(|(_, other)| other.suspected);
        Value::Vector(suspected.map(|(node, _)| Value::from(node.to_string().as_str())).collect())
    }

    /// Records the current suspects in the history.
    fn say(&self, effects: &mut Effects<Self>) {
        effects.observe(Observation::Fact { what: SUSPECTS.into(), value: self.suspects() });
    }

    /// Suspects the peers that have timed out. Silence during this node's own pause is not counted.
    fn look(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let stood_still = at.saturating_sub(self.ticked) > self.config.heartbeat * 2;
        self.ticked = at;
        let mut news = false;
        for other in self.others.values_mut() {
            if stood_still {
                other.heard = at;
            } else if !other.suspected && at.saturating_sub(other.heard) > other.patience {
                (other.suspected, news) = (true, true);
            }
        }
        if news {
            self.say(effects);
        }
    }
}
