//! The background work of a Dynamo node: hinted handoff, anti-entropy and the gossip of membership changes.

use std::collections::{BTreeMap, BTreeSet};

use duress_target_api::NodeId;
use duress_textbook_common::{Caller, Cx, Measurement, System};

use super::members::State;
use super::merkle::{Subtree, Tree};
use super::target::Config;
use super::version::{Version, digest};
use super::{Continuation, Dynamo, Message, Record};

impl Dynamo {
    /// Notes that the replicas of a key may lack it, unless this node is one of them.
    pub(super) fn hint_if_foreign(&mut self, key: u64, me: NodeId) {
        let replicas = self.members.replicas(key);
        if !replicas.contains(&me) {
            self.hints.extend(replicas.into_iter().map(|replica| (replica, key)));
        }
    }

    /// Adapts to a new membership. Anti-entropy fills new replicas, unless no old one remains.
    pub(super) fn relocate(&mut self, me: NodeId) {
        self.neighbours = self.members.neighbours(me);
        self.hints.retain(|(replica, _)| self.members.contains(*replica));
        self.suspects.retain(|node| self.members.contains(*node));
        if self.config.hands_over {
            self.hint_foreign_keys(me);
        }
    }

    pub(super) fn hint_foreign_keys(&mut self, me: NodeId) {
        let keys: Vec<u64> = self.siblings.keys().copied().collect();
        keys.into_iter().for_each(|key| self.hint_if_foreign(key, me));
    }

    pub(super) fn learn_members(&mut self, changes: BTreeMap<NodeId, State>, cx: &mut Cx<Self>) {
        let is_news =
            |(node, state): &(NodeId, State)| node.0 < self.config.nodes && *state > self.members.state(*node);
        let news: Vec<_> = changes.into_iter().filter(is_news).collect();
        if !news.is_empty() {
            self.persist(Record::Members(news), cx);
            self.relocate(cx.me);
        }
    }

    pub(super) fn hand_off(&mut self, cx: &mut Cx<Self>) {
        for (replica, key) in std::mem::take(&mut self.hints) {
            self.handoffs += 1;
            cx.call(replica, Message::Put(key, self.versions(key).to_vec(), replica), Continuation::Handoff(key));
        }
    }

    pub(super) fn synchronize(&mut self, cx: &mut Cx<Self>) {
        self.hand_off(cx);
        self.exchanges += 1;
        // A suspect's reply also shows that it is back.
        let mut peers: BTreeSet<NodeId> = self.neighbours.iter().chain(&self.suspects).copied().collect();
        for peer in peers.iter().filter(|_| self.config.has_anti_entropy || !self.suspects.is_empty()) {
            let root = (Subtree::default(), self.tree(cx.me, *peer).digest(Subtree::default()));
            cx.send(*peer, Message::Compare(Vec::from_iter(self.config.has_anti_entropy.then_some(root))));
        }
        if !self.members.changes.is_empty() {
            peers.insert(cx.random_peer(self.config.nodes));
            peers
                .into_iter()
                .for_each(|peer| cx.call(peer, Message::Members(self.members.changes.clone()), Continuation::Gossip));
        }
    }

    fn tree(&self, me: NodeId, peer: NodeId) -> Tree {
        let is_shared =
            |key: u64| self.members.replicas(key).iter().filter(|node| [me, peer].contains(node)).count() == 2;
        let shared = self.siblings.iter().filter(|(key, _)| is_shared(**key));
        Tree::new(shared.map(|(key, versions)| (self.config.ring.position(*key), *key, digest(versions))).collect())
    }

    /// Replies to a peer's digests with the next level of each subtree that differs, or with its keys.
    pub(super) fn compare(&self, from: Caller, theirs: Vec<(Subtree, u64)>, cx: &mut Cx<Self>) {
        let tree = self.tree(cx.me, from.node);
        let mut keys = Vec::new();
        let mut subtrees = Vec::new();
        for (subtree, digest) in theirs.into_iter().filter(|(subtree, digest)| tree.digest(*subtree) != *digest) {
            match tree.leaves(subtree) {
                [_, _, ..] if digest != 0 => {
                    subtrees.extend(subtree.children().map(|child| (child, tree.digest(child))))
                }
                leaves => keys.extend(leaves.iter().map(|(_, key, _)| (*key, self.versions(*key).to_vec()))),
            }
        }
        cx.reply(from, Message::Differences { keys, subtrees });
    }

    /// Asks a peer about those of its subtrees that differ.
    pub(super) fn descend(&self, peer: NodeId, theirs: Vec<(Subtree, u64)>, cx: &mut Cx<Self>) {
        let exchange = self.exchanges << 20 | u64::from(cx.me.0) << 10 | u64::from(peer.0);
        cx.measure(Measurement::new("digests-per-repair", theirs.len() as f64).sum_of(exchange));
        let tree = self.tree(cx.me, peer);
        let differing = theirs.into_iter().filter(|(subtree, digest)| ![0, tree.digest(*subtree)].contains(digest));
        cx.send(peer, Message::Compare(differing.map(|(subtree, _)| (subtree, tree.digest(subtree))).collect()));
    }

    pub(super) fn repair(&mut self, key: u64, received: &[Version], cx: &mut Cx<Self>) {
        let Config { replicas, write_quorum, writes_all, repair_every, .. } = *self.config;
        // Each of the m replicas that a write leaves out repairs at a uniform time within the interval.
        let lagging = (replicas - write_quorum) as f64;
        let expected = (!writes_all).then(|| repair_every.as_secs_f64() * 1e3 * lagging / (lagging + 1.0));
        let known = Version::union(self.versions(key));
        for (element, written) in Version::union(received).elements.into_iter().filter(|(one, _)| !known.contains(*one))
        {
            let age = (cx.now.wall.as_micros() as f64 - written as f64) / 1e3;
            cx.measure(Measurement::new("convergence-ms", age).max_of(element as u64).expected(expected));
        }
        self.merge(key, received, cx);
    }
}
