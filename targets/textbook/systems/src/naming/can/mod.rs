//! S. Ratnasamy et al., "A Scalable Content-Addressable Network" (2001).
//!
//! The initial members own the cells of a grid. A joining node routes to a random point, whose owner splits its zone and
//! gives one half away. Neighbours exchange their tables in heartbeats. If a node falls silent, each neighbour waits in
//! proportion to its own volume and then takes the zone over, so the smallest one usually does. A key's replicas are on
//! the nodes whose zones are closest to its point.
//!
//! Every change of an owner increments the zone's version, which settles concurrent takeovers. A node that has lost all
//! its zones joins again.

mod target;
mod zone;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Caller, Measurement, Shared};
use serde::{Deserialize, Serialize};

use self::zone::{Claim, Torus, Zone, merge};
use crate::naming::dht::{self, Config, Continuation, Cx, Found, Overlay, Referral, contacts, look_up};

/// The number of failed attempts to join after which a node presumes that all nodes have restarted.
const MAX_JOIN_ATTEMPTS: u32 = 5;

type Table = Vec<(Zone, Claim)>;

/// The zones that a node knows.
#[derive(Clone, Debug, Hash)]
pub struct Can {
    config: Shared<Config<Torus>>,
    me: NodeId,
    /// All zones of this node and of its neighbours, and the zones next to those, which a takeover needs.
    zones: BTreeMap<Zone, Claim>,
    /// This node's zones and their neighbours.
    table: Table,
    /// The silent neighbours. Heartbeats keep going to them, which reunites the sides of a partition.
    missing: BTreeSet<NodeId>,
    /// Whether the table lacks a neighbour, as after a restart until all neighbours have sent a heartbeat.
    has_gap: bool,
    join_attempts: u32,
    is_joining: bool,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Heartbeat(Table),
    Update(Table),
    /// Asks for a part of the zone that contains this position.
    Split(u64),
}

#[derive(Clone, Hash)]
pub enum Task {
    Join(u64),
    Heartbeat(NodeId),
    TakeOver(NodeId),
}

impl Can {
    fn zones_of(&self, node: NodeId) -> Table {
        self.table.iter().copied().filter(|(_, claim)| claim.owner == node).collect()
    }

    fn volume_of(&self, node: NodeId) -> u64 {
        self.zones_of(node).iter().map(|(zone, _)| zone.volume()).sum()
    }

    /// The known zones that overlap or touch `zones`.
    fn around(&self, zones: &Table) -> Table {
        let is_near = |zone: Zone| zones.iter().any(|(other, _)| self.config.overlay.distance(zone, *other) <= 1);
        self.zones.iter().map(|(zone, claim)| (*zone, *claim)).filter(|(zone, _)| is_near(*zone)).collect()
    }

    fn transfer(&mut self, zones: Table, owner: NodeId, cx: &mut Cx<Self>) {
        self.learn(zones.into_iter().map(|(zone, claim)| (zone, claim.pass_to(owner))).collect(), cx);
    }

    /// Merges claims. If this node's own zones change, it tells its old and its new neighbours.
    fn learn(&mut self, claims: Table, cx: &mut Cx<Self>) {
        let valid =
            claims.into_iter().filter(|(zone, claim)| zone.is_well_formed() && claim.owner.0 < self.config.nodes);
        if valid.filter(|(zone, claim)| merge(&mut self.zones, *zone, *claim)).count() == 0 {
            return;
        }
        let before = self.zones_of(self.me);
        let mut neighbours = self.neighbours();
        let own: Table = self
            .zones
            .iter()
            .map(|(zone, claim)| (*zone, *claim))
            .filter(|(_, claim)| claim.owner == self.me)
            .collect();
        // The announcement names the new owners of the zones that this node has given up.
        let announcement = (own != before).then(|| self.around(&[&before[..], &own].concat()));
        self.table = self.around(if own.is_empty() { &before } else { &own });
        self.has_gap = !own.iter().all(|(zone, _)| self.config.overlay.is_surrounded(*zone, &self.table));
        let is_kept = |claim: &Claim| self.table.iter().any(|(_, near)| near.owner == claim.owner);
        let kept = self.zones.iter().map(|(zone, claim)| (*zone, *claim)).filter(|(_, claim)| is_kept(claim));
        self.zones = self.around(&kept.collect()).into_iter().collect();
        if let Some(announcement) = announcement {
            neighbours
                .extend(self.neighbours().into_iter().filter(|node| !neighbours.contains(node)).collect::<Vec<_>>());
            cx.send_all(neighbours, &dht::Message::Overlay(Message::Update(announcement)));
        }
        if let Some([(zone, one), (_, other)]) =
            own.windows(2).find(|pair| pair[0].0.parent().is_some_and(|parent| Some(parent) == pair[1].0.parent()))
        {
            self.transfer(zone.parent().map(|parent| (parent, *one.max(other))).into_iter().collect(), self.me, cx);
        }
    }

    /// The part of the zone that contains a position, for a joining node: a half, or all of it if this node has another.
    fn split(&self, joiner: NodeId, position: u64) -> Option<(Zone, Claim)> {
        let own = self.zones_of(self.me);
        let point = self.config.overlay.point(position);
        let (zone, claim) = own.iter().copied().find(|(zone, _)| zone.contains(point))?;
        let part = if own.len() > 1 {
            Some(zone)
        } else {
            zone.halves().into_iter().flatten().find(|half| half.contains(point))
        };
        Some((part?, claim.pass_to(joiner)))
    }
}

impl Overlay for Can {
    type Config = Torus;
    type Message = Message;
    type Task = Task;

    const TARGET: &'static dyn Target = &target::TARGET;
    const PARALLELISM: usize = 1;
    const MAX_OWNER_DISTANCE: u64 = 0;

    fn configure(options: &Opts, _seed: Seed) -> Torus {
        target::torus(options)
    }

    fn new(config: Shared<Config<Torus>>, me: NodeId) -> Self {
        let (zones, table, missing) = Default::default();
        Can { config, me, zones, table, missing, has_gap: false, join_attempts: 0, is_joining: false }
    }

    fn found(&mut self, cx: &mut Cx<Self>) {
        // A neighbour can fail before its first heartbeat, so the cells beyond the neighbours are included.
        let reach = Zone::cell(0).volume() + 1;
        let is_near = |cell: &u16| self.config.overlay.distance(Zone::cell(*cell), Zone::cell(self.me.0)) <= reach;
        let cells = (0..self.config.founders).filter(is_near);
        self.learn(cells.map(|cell| (Zone::cell(cell), Claim { version: 0, owner: NodeId(cell) })).collect(), cx);
    }

    fn join(&mut self, cx: &mut Cx<Self>) {
        self.join_attempts += 1;
        if self.join_attempts.is_multiple_of(MAX_JOIN_ATTEMPTS + 1) {
            return self.found(cx);
        }
        self.is_joining = true;
        let position = cx.random().bits();
        look_up(position, &contacts(&self.config, cx), Continuation::Overlay(Task::Join(position)), cx);
    }

    fn has_joined(&self) -> bool {
        self.table.iter().any(|(_, claim)| claim.owner == self.me)
    }

    fn leave(&mut self, cx: &mut Cx<Self>) {
        if let Some(heir) = self.heir() {
            self.transfer(self.zones_of(self.me), heir, cx);
        }
    }

    fn heir(&self) -> Option<NodeId> {
        self.neighbours()
            .into_iter()
            .filter(|node| !self.missing.contains(node))
            .min_by_key(|node| self.volume_of(*node))
    }

    fn neighbours(&self) -> Vec<NodeId> {
        let owners: BTreeSet<NodeId> = self.table.iter().map(|(_, claim)| claim.owner).collect();
        owners.into_iter().filter(|node| *node != self.me).collect()
    }

    fn is_replica(&self, neighbour: NodeId, position: u64) -> bool {
        self.refer(position).closest.iter().take(self.config.replicas).any(|(_, node)| *node == neighbour)
    }

    fn width(&self) -> usize {
        self.config.replicas + 1
    }

    fn refer(&self, position: u64) -> Referral {
        let torus = &self.config.overlay;
        let nodes = self.table.iter().map(|(zone, claim)| (torus.distance(*zone, torus.point(position)), claim.owner));
        Referral {
            is_standing_in: self.has_gap || !self.missing.is_empty(),
            ..Referral::closest(nodes.collect(), 2 * self.width(), self.me)
        }
    }

    /// In the initial grid, the mean distance along an axis is a quarter of the side, or slightly less if that is odd.
    fn predict(&self, hops: Measurement) -> Measurement {
        let side = self.config.overlay.side as f64;
        hops.expected(f64::from(self.config.overlay.dimensions) * (side * side / 4.0).floor() / side)
    }

    fn observe(&mut self, peer: NodeId, is_live: bool) {
        self.missing.retain(|node| *node != peer || !is_live);
    }

    fn located(&mut self, task: Task, found: Found, cx: &mut Cx<Self>) {
        match (task, found.nodes.first()) {
            (Task::Join(position), Some(owner)) if !self.has_joined() => {
                cx.call(
                    *owner,
                    dht::Message::Overlay(Message::Split(position)),
                    Continuation::Overlay(Task::Join(position)),
                );
            }
            _ => self.is_joining = false,
        }
    }

    fn resume(&mut self, task: Task, reply: Option<Message>, cx: &mut Cx<Self>) {
        self.is_joining &= !matches!(task, Task::Join(_));
        match (task, reply) {
            (_, Some(Message::Update(table))) => self.learn(table, cx),
            (Task::Heartbeat(peer), None) if self.has_joined() && self.volume_of(peer) > 0 => {
                self.missing.insert(peer);
                let cells = self.volume_of(self.me) as f64 / Zone::cell(0).volume() as f64;
                cx.set_alarm(
                    self.config.rpc_timeout.mul_f64(cells.min(8.0) / 4.0),
                    Continuation::Overlay(Task::TakeOver(peer)),
                );
            }
            (Task::TakeOver(peer), _) if self.missing.contains(&peer) => {
                self.transfer(self.zones_of(peer), self.me, cx)
            }
            _ => {}
        }
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let table = match message {
            Message::Update(table) => return self.learn(table, cx),
            Message::Heartbeat(table) => {
                self.learn(table, cx);
                self.table.clone()
            }
            Message::Split(position) => {
                let before = self.table.clone();
                let part = Vec::from_iter(self.split(from.node, position));
                self.learn(part.clone(), cx);
                [before, part, self.table.clone()].concat()
            }
        };
        cx.reply(from, dht::Message::Overlay(Message::Update(table)));
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        if !self.has_joined() && !self.is_joining {
            self.join(cx);
        }
        for peer in self.neighbours().into_iter().chain(self.missing.iter().copied()) {
            let heartbeat = dht::Message::Overlay(Message::Heartbeat(self.table.clone()));
            cx.call(peer, heartbeat, Continuation::Overlay(Task::Heartbeat(peer)));
        }
        Some(self.config.rpc_timeout)
    }
}
