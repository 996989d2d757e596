//! A heartbeat failure detector: every node suspects the peers whose heartbeats time out.
//!
//! T. D. Chandra and S. Toueg, "Unreliable Failure Detectors for Reliable Distributed Systems" (1996), define two
//! properties. *Completeness*, that every crashed node is eventually suspected, always holds here. *Accuracy*, that no
//! live node is suspected, requires timely messages and nodes. A longer `timeout` trades slower detection for fewer
//! false suspicions. With `adaptive`, each false suspicion increases that peer's timeout, so the detector is eventually
//! accurate if delays are bounded.
//!
//! The `suspicions` workload queries each node's suspects.

mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, Observation, RequestId, Status};
use duress_textbook_common::{Caller, Cx, Request, Shared, System, own_role, peers};
use serde::{Deserialize, Serialize};

pub struct Config {
    nodes: u16,
    heartbeat: Duration,
    timeout: Duration,
    is_adaptive: bool,
}

#[derive(Clone, Copy, Debug, Hash, Serialize, Deserialize)]
pub struct Heartbeat;

#[derive(Clone, Copy, Debug, Hash)]
struct Peer {
    last_heard: Duration,
    /// The silence after which the peer is suspected.
    timeout: Duration,
    is_suspected: bool,
}

/// A node.
#[derive(Clone, Debug, Hash)]
pub struct Detector {
    config: Shared<Config>,
    peers: BTreeMap<NodeId, Peer>,
    last_tick: Option<Duration>,
}

impl Detector {
    fn suspects(&self) -> Value {
        let suspected = self.peers.iter().filter(|(_, peer)| peer.is_suspected);
        Value::Vector(suspected.map(|(node, _)| Value::from(node.to_string().as_str())).collect())
    }

    fn report_suspects(&self, cx: &mut Cx<Self>) {
        cx.observe(Observation::Fact { what: "suspects".into(), value: self.suspects() });
    }
}

impl System for Detector {
    type Config = Config;
    type Message = Heartbeat;
    type Record = ();
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        let [heartbeat, timeout] = ["heartbeat", "timeout"].map(|name| options.duration(name));
        Config { nodes: options.integer("nodes") as u16, heartbeat, timeout, is_adaptive: options.flag("adaptive") }
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let peer = Peer { last_heard: Duration::ZERO, timeout: config.timeout, is_suspected: false };
        Detector {
            peers: peers(config.nodes, me).map(|node| (node, peer)).collect(),
            config: config.into(),
            last_tick: None,
        }
    }

    /// Suspects the peers that have timed out. Silence before the start or during this node's own pause is not counted.
    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        let now = cx.now.monotonic;
        let mut has_changed = false;
        let was_away = self.last_tick.replace(now).is_none_or(|last| now > last + self.config.heartbeat * 2);
        for peer in self.peers.values_mut() {
            if was_away {
                peer.last_heard = now;
            } else if !peer.is_suspected && now > peer.last_heard + peer.timeout {
                (peer.is_suspected, has_changed) = (true, true);
            }
        }
        if has_changed {
            self.report_suspects(cx);
        }
        cx.send_all(self.peers.keys().copied(), &Heartbeat);
        Some(self.config.heartbeat)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        (request.op.name() == "suspects").then(|| cx.ok(id, self.suspects()))
    }

    fn receive(&mut self, from: Caller, Heartbeat: Heartbeat, cx: &mut Cx<Self>) {
        let Some(peer) = self.peers.get_mut(&from.node) else { return };
        peer.last_heard = cx.now.monotonic;
        if std::mem::take(&mut peer.is_suspected) {
            if self.config.is_adaptive {
                peer.timeout += self.config.timeout;
            }
            self.report_suspects(cx);
        }
    }

    fn status(&self) -> Status {
        own_role("watcher")
    }
}
