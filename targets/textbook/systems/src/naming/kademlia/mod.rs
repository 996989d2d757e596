//! The XOR metric and the k-buckets of P. Maymounkov and D. Mazières, "Kademlia: A Peer-to-Peer Information System Based
//! on the XOR Metric" (2002).
//!
//! The initial members start with full buckets. An added or restarted node fills its own by looking up its identifier,
//! and then one identifier in each farther bucket. A fetch completes its lookup, where the paper's stops at a holder.

mod target;

use std::collections::BTreeSet;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::{Seed, shuffled};
use duress_target_api::NodeId;
use duress_textbook_common::{Measurement, Shared};

use crate::naming::dht::{Config, Continuation, Cx, Found, Overlay, Referral, contacts, look_up};

#[derive(Clone, Debug, Hash)]
pub struct Identifiers {
    ids: Vec<u64>,
    bucket_size: usize,
}

/// The k-buckets of a node.
#[derive(Clone, Debug, Hash)]
pub struct Kademlia {
    config: Shared<Config<Identifiers>>,
    me: NodeId,
    /// The contacts of all buckets.
    contacts: Vec<NodeId>,
    /// The contacts that did not answer their latest call. They stay until there is a replacement.
    stale: BTreeSet<NodeId>,
    /// The number of lookups that remain until the node has joined.
    remaining: u32,
    has_left: bool,
}

#[derive(Clone, Hash)]
pub enum Task {
    FindSelf,
    Refresh,
}

impl Kademlia {
    fn id(&self, node: NodeId) -> u64 {
        self.config.overlay.ids.get(usize::from(node.0)).copied().unwrap_or_default()
    }

    fn bucket(&self, peer: NodeId) -> Option<u32> {
        (self.id(self.me) ^ self.id(peer)).checked_ilog2()
    }

    /// The contacts of a node that knows all initial members.
    fn full_buckets(&self) -> Vec<NodeId> {
        let mut sizes = [0; u64::BITS as usize];
        let mut has_room = |bucket: u32| {
            sizes[bucket as usize] += 1;
            sizes[bucket as usize] <= self.width()
        };
        let order = shuffled(self.config.seed, &[2, self.me.0.into()], self.config.founders.into());
        order
            .into_iter()
            .map(|node| NodeId(node as u16))
            .filter(|peer| self.bucket(*peer).is_some_and(&mut has_room))
            .collect()
    }
}

impl Overlay for Kademlia {
    type Config = Identifiers;
    type Message = ();
    type Task = Task;

    const TARGET: &'static dyn Target = &target::TARGET;
    const PARALLELISM: usize = 3;

    fn configure(options: &Opts, seed: Seed) -> Identifiers {
        let ids = (0..options.integer("nodes")).map(|node| seed.decide(&[0, node]).bits()).collect();
        Identifiers { ids, bucket_size: options.integer("bucket_size") as usize }
    }

    fn new(config: Shared<Config<Identifiers>>, me: NodeId) -> Self {
        Kademlia { config, me, contacts: Vec::new(), stale: BTreeSet::new(), remaining: 1, has_left: false }
    }

    fn found(&mut self, _cx: &mut Cx<Self>) {
        (self.contacts, self.remaining) = (self.full_buckets(), 0);
    }

    fn join(&mut self, cx: &mut Cx<Self>) {
        look_up(self.id(self.me), &contacts(&self.config, cx), Continuation::Overlay(Task::FindSelf), cx);
    }

    fn has_joined(&self) -> bool {
        self.remaining == 0
    }

    /// The other nodes notice a departure as they notice a crash.
    fn leave(&mut self, _cx: &mut Cx<Self>) {
        self.has_left = true;
    }

    fn neighbours(&self) -> Vec<NodeId> {
        self.contacts.iter().copied().filter(|node| !self.stale.contains(node)).collect()
    }

    fn is_replica(&self, neighbour: NodeId, position: u64) -> bool {
        let is_closer =
            |node: &&NodeId| self.id(**node) ^ position < self.id(neighbour) ^ position && !self.stale.contains(node);
        self.contacts.iter().chain([&self.me]).filter(is_closer).count() < self.config.replicas
    }

    fn width(&self) -> usize {
        self.config.overlay.bucket_size
    }

    /// Twice the width leaves the caller enough nodes if some have failed.
    fn refer(&self, position: u64) -> Referral {
        let nodes = self.contacts.iter().copied().chain((!self.has_left).then_some(self.me));
        Referral::closest(nodes.map(|node| (self.id(node) ^ position, node)).collect(), 2 * self.width(), self.me)
    }

    fn predict(&self, hops: Measurement) -> Measurement {
        hops.at_most(f64::from(self.config.nodes).log2().ceil())
    }

    /// Adds a live peer to its bucket, if that has room or a stale contact.
    fn observe(&mut self, peer: NodeId, is_live: bool) {
        if !is_live {
            return self.stale.extend([peer]);
        }
        self.stale.remove(&peer);
        let Some(bucket) = self.bucket(peer).filter(|_| !self.contacts.contains(&peer)) else { return };
        let members = || self.contacts.iter().enumerate().filter(|(_, node)| self.bucket(**node) == Some(bucket));
        if members().count() < self.width() {
            self.contacts.push(peer);
        } else if let Some((index, _)) = members().find(|(_, node)| self.stale.contains(node)) {
            self.contacts[index] = peer;
        }
    }

    fn located(&mut self, task: Task, _found: Found, cx: &mut Cx<Self>) {
        match (task, self.contacts.iter().filter_map(|node| self.bucket(*node)).min()) {
            (Task::FindSelf, None) => cx.set_alarm(self.config.rpc_timeout / 4, Continuation::Overlay(Task::FindSelf)),
            (Task::FindSelf, Some(nearest)) => {
                self.remaining = u64::BITS - nearest;
                for bucket in nearest..u64::BITS {
                    let distance = 1 << bucket | cx.random().below(1 << bucket);
                    look_up(self.id(self.me) ^ distance, &[self.me], Continuation::Overlay(Task::Refresh), cx);
                }
            }
            (Task::Refresh, _) => {
                self.remaining -= 1;
                if self.has_joined() {
                    let share = self.contacts.len() as f64 / self.full_buckets().len() as f64;
                    cx.measure(Measurement::new("buckets-filled-by-join", share).expected(1.0));
                }
            }
        }
    }

    fn resume(&mut self, _task: Task, _reply: Option<()>, cx: &mut Cx<Self>) {
        self.join(cx);
    }
}
