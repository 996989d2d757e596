//! The machine.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::history::{Op, Value};
use duress_target_api::{
    Effects, Input, Machine, NodeId, Observation, Reading, Reply, Role, RoleName, Status, client::Disposition,
};
use serde::{Deserialize, Serialize};

/// By which a node is asked whom it suspects.
pub(crate) const SUSPECTS: &str = "suspects";

/// By which it is asked whether it serves.
pub(crate) const PING: &str = "ping";

/// The configuration of all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Config {
    /// How many there are.
    pub nodes: u16,
    /// How often each says that it is there.
    pub heartbeat: Duration,
    /// Who is silent for longer is suspected.
    pub timeout: Duration,
    /// Whether whoever was suspected and is there has more time from then on.
    pub learns: bool,
}

/// I am.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Here;

/// The one timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// What a node knows of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Other {
    /// When it was last heard.
    heard: Duration,
    /// For how long it may be silent.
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

    /// The names of those who are suspected.
    fn suspects(&self) -> Value {
        let suspected = self.others.iter().filter(|(_, other)| other.suspected);
        Value::Vector(suspected.map(|(node, _)| Value::from(node.to_string().as_str())).collect())
    }

    /// Notes for the history whom this node suspects now.
    fn say(&self, effects: &mut Effects<Self>) {
        effects.observe(Observation::Fact { what: SUSPECTS.into(), value: self.suspects() });
    }

    /// Looks who has been silent for too long. A node that stood still itself has heard nobody, which says nothing of them.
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
