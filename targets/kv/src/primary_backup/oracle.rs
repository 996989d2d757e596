//! The oracle: a witness that stores no data and decides membership ([`Failover::Oracle`](super::Failover::Oracle)).
//!
//! The oracle persists one **ruling**: the view, its primary and the members. A member may propose the next ruling. The
//! primary does so to drop an unresponsive backup or add one that has caught up; a backup does so to become the sole
//! member in a view of its own. A proposal must be based on the current ruling, so only one of two concurrent proposals
//! wins, and the loser adopts the result.
//!
//! The primary acknowledges a write only once every possible member has it, and serves a read only once each of them
//! has echoed a probe. A new primary therefore has every acknowledged write, and a deposed primary cannot acknowledge
//! more, even if it is unaware of the change. The protocol does not depend on clocks, and does not contact the oracle
//! in normal operation.
//!
//! Follows L. Lamport, D. Malkhi and L. Zhou, "Vertical Paxos and Primary-Backup Replication" (2009), where the master
//! is itself replicated. Here it is a single node, and reconfiguration is unavailable while it is down.

use std::collections::BTreeSet;

use duress_target_api::{Effect, Effects, NodeId, Reading};

use super::message::{Message, Record, Ruling};
use super::{Awaited, PrimaryBackup};

impl PrimaryBackup {
    /// Whether this node is the oracle, whose id follows those of the data nodes.
    pub(super) fn is_oracle(&self) -> bool {
        self.me.0 >= self.config.nodes
    }

    /// Handles a proposal on the oracle, and responds with the resulting ruling.
    pub(super) fn rule(&mut self, from: NodeId, wanted: Ruling, effects: &mut Effects<Self>) {
        let present = &self.ruling;
        if wanted.number == present.number.saturating_add(1)
            && wanted.view >= present.view
            && from == self.config.primary(wanted.view)
            && present.members.contains(&from)
        {
            self.ruling = wanted;
            self.journal.rewrite(vec![Record::Ruling(self.ruling.clone())], effects);
        }
        let message = Message::Ruling(self.ruling.clone());
        self.journal.when_durable(Effect::Send { to: from, message }, effects);
    }

    fn petition(&self, view: u64, members: BTreeSet<NodeId>, effects: &mut Effects<Self>) {
        let ruling = Ruling { number: self.ruling.number.saturating_add(1), view, members };
        effects.send(NodeId(self.config.nodes), Message::Rule(ruling));
    }

    /// Proposes this node as primary. A non-member or a node with a stale ruling just receives the current ruling.
    pub(super) fn claim(&self, effects: &mut Effects<Self>) {
        if let Some(view) = self.config.next_view(self.view.max(self.ruling.view), self.me) {
            self.petition(view, BTreeSet::from([self.me]), effects);
        }
    }

    /// On the primary, proposes `members` unless they are already the membership.
    pub(super) fn belong(&mut self, members: BTreeSet<NodeId>, effects: &mut Effects<Self>) {
        if members != self.ruling.members || members != self.bound {
            self.bound.extend(&members);
            self.petition(self.view, members, effects);
        }
    }

    /// Adopts a newer ruling from the oracle.
    pub(super) fn obey(&mut self, ruling: Ruling, now: Reading, effects: &mut Effects<Self>) {
        if ruling.number <= self.ruling.number {
            return;
        }
        // Proposals based on earlier rulings can no longer succeed.
        self.bound.clone_from(&ruling.members);
        self.ruling = ruling;
        let view = self.ruling.view;
        if view > self.view && self.config.primary(view) == self.me {
            self.adopt(view, now, effects);
            self.awaiting = Some((self.journal.written(), Awaited::Lead(Some(self.me))));
        } else if view > self.view {
            self.outrun(view, now, effects);
        } else if self.leader.is_none() && self.awaiting.is_none() && self.ruling.members.contains(&self.me) {
            self.claim(effects);
        }
    }
}
