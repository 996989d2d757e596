//! The failure detector's state machine.

use std::time::Duration;

use duress_collections::SortedMap;
use duress_core::history::{Op, Value};
use duress_target_api::{
    ClockReading, Effects, Input, Machine, NodeId, Observation, Reply, Role, RoleName, Status, client::Disposition,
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
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Here;

/// The periodic timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick;

/// The detector's state for one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PeerState {
    /// The time of the last heartbeat.
    last_heard: Duration,
    /// The peer's current timeout.
    timeout: Duration,
    suspected: bool,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Detector {
    config: Config,
    me: NodeId,
    peers: SortedMap<NodeId, PeerState>,
    last_tick: Duration,
}

impl Machine for Detector {
    type Config = Config;
    type Message = Here;
    type Record = ();
    type Timer = Tick;
    type Request = Op;
    type Response = Reply;

    fn new(config: &Config, me: NodeId) -> Self {
        Detector { config: config.clone(), me, peers: SortedMap::new(), last_tick: Duration::ZERO }
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        let at = now.monotonic;
        match input {
            Input::Started { .. } => {
                let peer = PeerState { last_heard: at, timeout: self.config.timeout, suspected: false };
                let all = (0..self.config.nodes).map(NodeId);
                self.peers = all.filter(|node| *node != self.me).map(|node| (node, peer)).collect();
                self.last_tick = at;
                effects.observe(Observation::Status(self.status(now)));
                self.send_heartbeats(effects);
            }
            Input::Message { from, message: Here } => {
                let Some(peer) = self.peers.get_mut(&from) else { return };
                peer.last_heard = at;
                if std::mem::take(&mut peer.suspected) {
                    if self.config.learns {
                        peer.timeout += self.config.timeout;
                    }
                    self.report_suspects(effects);
                }
            }
            Input::Timer(Tick) => {
                self.check_timeouts(at, effects);
                self.send_heartbeats(effects);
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

    fn status(&self, _: ClockReading) -> Status {
        Status::from_role(Role::Own(RoleName("watcher")))
    }
}

impl Detector {
    fn send_heartbeats(&self, effects: &mut Effects<Self>) {
        self.peers.keys().for_each(|to| effects.send(*to, Here));
        effects.set_timer(Tick, self.config.heartbeat);
    }

    /// The names of the suspected nodes.
    fn suspects(&self) -> Value {
        let suspected = self.peers.iter().filter(|(_, peer)| peer.suspected);
        Value::Vector(suspected.map(|(node, _)| Value::from(node.to_string().as_str())).collect())
    }

    /// Records the current suspects in the history.
    fn report_suspects(&self, effects: &mut Effects<Self>) {
        effects.observe(Observation::Fact { what: SUSPECTS.into(), value: self.suspects() });
    }

    /// Suspects the peers that have timed out. Silence during this node's own pause is not counted.
    fn check_timeouts(&mut self, at: Duration, effects: &mut Effects<Self>) {
        let was_paused = at.saturating_sub(self.last_tick) > self.config.heartbeat * 2;
        self.last_tick = at;
        let mut changed = false;
        for peer in self.peers.values_mut() {
            if was_paused {
                peer.last_heard = at;
            } else if !peer.suspected && at.saturating_sub(peer.last_heard) > peer.timeout {
                (peer.suspected, changed) = (true, true);
            }
        }
        if changed {
            self.report_suspects(effects);
        }
    }
}
