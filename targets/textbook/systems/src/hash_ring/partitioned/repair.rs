//! The repair of lost replicas. A node regularly compares its keys with each other owner's, and sends the missing ones.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::seed::Seed;
use duress_target_api::NodeId;
use duress_textbook_common::{Caller, Cx, Measurement};

use super::message::Message;
use super::{Continuation, HashRing, MAX_BATCH};

fn digest(keys: &[u64]) -> u64 {
    keys.iter().fold(0, |sum, key| Seed(sum).decide(&[*key]).bits())
}

impl HashRing {
    /// For each other node, the stored keys that both it and this node own.
    pub(super) fn shared_keys(&self, cx: &Cx<Self>) -> BTreeMap<NodeId, Vec<u64>> {
        let mut shared: BTreeMap<NodeId, Vec<u64>> = BTreeMap::new();
        let Some(view) = &self.view else { return shared };
        for key in self.entries.keys() {
            let owners = self.config.owners(*key, &view.absent);
            if owners
                .iter()
                .take(if cx.has_bug("only-primary-repairs") { 1 } else { usize::MAX })
                .any(|node| *node == self.me)
            {
                owners
                    .into_iter()
                    .filter(|node| *node != self.me)
                    .for_each(|node| shared.entry(node).or_default().push(*key));
            }
        }
        shared
    }

    pub(super) fn compare_all(&self, cx: &mut Cx<Self>) {
        let Some(view) = &self.view else { return };
        for (peer, keys) in self.shared_keys(cx) {
            cx.call(peer, Message::Compare(view.clone(), digest(&keys)), Continuation::Compare);
        }
    }

    pub(super) fn compare(&mut self, from: Caller, theirs: u64, cx: &mut Cx<Self>) {
        let keys = self.shared_keys(cx).remove(&from.node).unwrap_or_default();
        if digest(&keys) != theirs {
            return cx.reply(from, Message::Keys(keys));
        }
        self.repaired_by.insert(from.node);
        cx.reply(from, Message::Done);
    }

    pub(super) fn send_missing(&self, peer: NodeId, present: BTreeSet<u64>, cx: &mut Cx<Self>) {
        let (Some(view), Some(keys)) = (&self.view, self.shared_keys(cx).remove(&peer)) else { return };
        let missing: Vec<_> =
            keys.into_iter().filter(|key| !present.contains(key)).map(|key| (key, self.entries[&key])).collect();
        missing.chunks(MAX_BATCH).for_each(|batch| cx.send(peer, Message::Repair(view.clone(), batch.to_vec())));
    }

    /// An empty disk is repaired when the last peer has sent its keys.
    pub(super) fn measure_repair(&mut self, peer: NodeId, cx: &mut Cx<Self>) {
        if let (Some(since), true) = (self.empty_since, self.repaired_by.insert(peer)) {
            let sample = Measurement::new("repair-ms", (cx.now.monotonic - since).as_secs_f64() * 1e3);
            cx.measure(sample.max_of(since.as_nanos() as u64 ^ u64::from(self.me.0)));
        }
    }
}
