//! The repair of lost shards. A node regularly asks its neighbours for their keys. For each key whose shard it lacks, it
//! reads enough other shards, decodes the object and encodes its own shard again.

use std::collections::BTreeMap;

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Cx, Measurement, System};

use super::{Continuation, ErasureStore, Message, Shard};

/// The number of shards that a node rebuilds at once.
const MAX_REPAIRS: usize = 16;

impl ErasureStore {
    /// The keys of which this node has a shard and `peer` should have one, and their digest.
    pub(super) fn shared_keys(&self, peer: NodeId) -> (Vec<u64>, u64) {
        let keys: Vec<u64> =
            self.shards.keys().copied().filter(|key| self.config.holders(*key).any(|node| node == peer)).collect();
        let digest = keys.iter().fold(0, |sum, key| Seed(sum).decide(&[*key]).bits());
        (keys, digest)
    }

    pub(super) fn scan(&self, cx: &mut Cx<Self>) {
        let calls = self.config.neighbours(cx.me).map(|peer| (peer, Message::Compare(self.shared_keys(peer).1)));
        cx.call_all(calls.collect(), Continuation::Scan);
    }

    /// Queues the missing shards that can be rebuilt. A write that has failed may have left too few.
    pub(super) fn scanned(&mut self, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let mut sources: BTreeMap<u64, Vec<NodeId>> = BTreeMap::new();
        for (peer, reply) in self.config.neighbours(cx.me).zip(replies) {
            let Some(Message::Keys(keys)) = reply else { continue };
            keys.into_iter()
                .filter(|key| !self.shards.contains_key(key))
                .for_each(|key| sources.entry(key).or_default().push(peer));
        }
        sources.retain(|_, nodes| nodes.len() >= self.config.code.data);
        self.missing = sources;
        self.rebuild_next(cx);
    }

    fn rebuild_next(&mut self, cx: &mut Cx<Self>) {
        while self.repairs < MAX_REPAIRS
            && let Some((key, mut sources)) = self.missing.pop_first()
        {
            let spares = sources.split_off(self.config.code.data);
            self.read_shards(key, sources, spares, cx);
        }
    }

    fn read_shards(&mut self, key: u64, sources: Vec<NodeId>, spares: Vec<NodeId>, cx: &mut Cx<Self>) {
        self.repairs += 1;
        cx.call_all(
            sources.iter().map(|node| (*node, Message::Get(key))).collect(),
            Continuation::Rebuild { key, sources, spares },
        );
    }

    /// Stores this node's shard. If a source has failed or is corrupt, the spare ones are read too.
    pub(super) fn rebuild(
        &mut self,
        key: u64,
        sources: Vec<NodeId>,
        spares: Vec<NodeId>,
        replies: Vec<Option<Message>>,
        cx: &mut Cx<Self>,
    ) {
        self.repairs -= 1;
        let reply_of = |holder: NodeId| replies[sources.iter().position(|source| *source == holder)?].clone();
        let object = self.decode(self.config.holders(key).map(reply_of).collect());
        let index =
            self.config.holders(key).position(|holder| holder == cx.me || cx.has_bug("rebuild-copies-first-shard"));
        match (object, index) {
            (Some(object), Some(index)) if !self.shards.contains_key(&key) => {
                let shard = self.damaged(Shard::new(self.config.code.encode(object).swap_remove(index)), cx);
                self.persist((key, shard), cx);
                cx.measure(
                    Measurement::new("shards-read-per-repair", sources.len() as f64)
                        .expected(self.config.code.data as f64),
                );
            }
            (None, _) if !spares.is_empty() => self.read_shards(key, [sources, spares].concat(), Vec::new(), cx),
            _ => {}
        }
        self.rebuild_next(cx);
    }
}
