//! The coordinator's side of a membership change.

use duress_target_api::{MembershipChange, NodeId};
use duress_textbook_common::{Caller, Cx, Measurement, System};

use super::message::{Message, Record, View};
use super::{Continuation, HashRing};

impl HashRing {
    /// Begins a change, or confirms it. An added node starts only after the confirmation, so that comes at once. A
    /// removed node is killed after it, so it has to wait for the rebalancing.
    pub(super) fn change(&mut self, from: Caller, change: MembershipChange, cx: &mut Cx<Self>) {
        let Some(view) = self.view.clone().filter(|_| change.node.0 < self.config.nodes) else { return };
        let generation = self.generations.get(&change.node).copied().unwrap_or(0);
        let is_gone = [&view.absent].into_iter().chain(&view.next_absent).all(|absent| absent.contains(&change.node));
        let is_done = match change.add {
            true => generation >= change.generation,
            false => generation > change.generation || is_gone,
        };
        if is_done {
            return cx.reply(from, Message::Done);
        }
        let mut absent: Vec<NodeId> = view.absent.iter().copied().filter(|node| *node != change.node).collect();
        absent.extend((!change.add).then_some(change.node));
        if view.next_absent.is_none() && absent.len() < self.config.nodes.into() {
            self.persist(Record::Change(change, View { epoch: view.epoch + 1, next_absent: Some(absent), ..view }), cx);
            self.rebalance_all(cx);
            if change.add {
                cx.reply(from, Message::Done);
            }
        }
    }

    /// Asks the members to rebalance, if a change is in progress.
    pub(super) fn rebalance_all(&self, cx: &mut Cx<Self>) {
        if let Some(view) = self.view.as_ref().filter(|view| view.next_absent.is_some()) {
            let members = (0..self.config.nodes).map(NodeId).filter(|node| !view.absent.contains(node));
            cx.call_all(members.map(|node| (node, Message::Rebalance(view.clone()))).collect(), Continuation::Change);
        }
    }

    /// Completes the change if every member has rebalanced, and repeats the requests otherwise.
    pub(super) fn complete_change(&mut self, replies: Vec<Option<Message>>, cx: &mut Cx<Self>) {
        let counts = replies.into_iter().map(|reply| match reply {
            Some(Message::Rebalanced { keys, moved }) => Some((f64::from(keys), f64::from(moved))),
            _ => None,
        });
        let Some(counts) = counts.collect::<Option<Vec<_>>>() else { return self.rebalance_all(cx) };
        let Some(View { epoch, absent: before, next_absent: Some(absent) }) = self.view.clone() else { return };
        self.measure(&counts, absent.len() < before.len(), cx);
        let view = View { epoch: epoch + 1, absent, next_absent: None };
        self.persist(Record::View(view.clone()), cx);
        (0..self.config.nodes).for_each(|node| cx.send(NodeId(node), Message::View(view.clone())));
    }

    /// `counts` has each old member's primary keys, and how many of them moved.
    fn measure(&self, counts: &[(f64, f64)], is_join: bool, cx: &mut Cx<Self>) {
        let members = counts.len() as f64;
        let (keys, moved) = counts.iter().fold((0.0, 0.0), |sums, (keys, moved)| (sums.0 + keys, sums.1 + moved));
        if keys == 0.0 {
            return;
        }
        let (name, among) =
            if is_join { ("share-moved-by-join", members + 1.0) } else { ("share-moved-by-leave", members) };
        cx.measure(Measurement::new(name, moved / keys).expected(1.0 / among));
        // A node's share of the ring is beta distributed, so its number of keys is beta-binomial.
        let variance = counts.iter().map(|(own, _)| (own * members / keys - 1.0).powi(2)).sum::<f64>() / members;
        let tokens = members * self.config.ring.tokens_per_node as f64;
        let expected = (members - 1.0) * (tokens + keys) / (keys * (tokens + 1.0));
        cx.measure(Measurement::new("load-variance", variance).expected(expected));
    }
}
