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

use duress_target_api::{ClockReading, Effect, Effects, NodeId};

use super::message::{Message, Record, Ruling};
use super::{DeferredAction, PrimaryBackup};
use crate::bugs::Bug;

impl PrimaryBackup {
    /// Whether this node is the oracle, whose id follows those of the data nodes.
    pub(super) fn is_oracle(&self) -> bool {
        self.me.0 >= self.config.nodes
    }

    /// Handles a proposal on the oracle, and responds with the resulting ruling.
    pub(super) fn on_proposed_ruling(&mut self, from: NodeId, proposed: Ruling, effects: &mut Effects<Self>) {
        let current = &self.ruling;
        if proposed.number == current.number.saturating_add(1)
            && proposed.view >= current.view
            && from == self.config.primary(proposed.view)
            && current.members.contains(&from)
        {
            self.ruling = proposed;
            self.journal.rewrite(vec![Record::Ruling(self.ruling.clone())], effects);
        } else if self.bug(Bug::WitnessRevealsUnsyncedRuling) {
            return effects.send(from, Message::Ruling(self.ruling.clone()));
        }
        let message = Message::Ruling(self.ruling.clone());
        self.journal.when_durable(Effect::Send { to: from, message }, effects);
    }

    fn propose_ruling(&self, view: u64, members: BTreeSet<NodeId>, effects: &mut Effects<Self>) {
        let ruling = Ruling { number: self.ruling.number.saturating_add(1), view, members };
        effects.send(NodeId(self.config.nodes), Message::Rule(ruling));
    }

    /// Proposes this node as primary. A non-member or a node with a stale ruling just receives the current ruling.
    pub(super) fn propose_takeover(&self, effects: &mut Effects<Self>) {
        if let Some(view) = self.config.next_view(self.view.max(self.ruling.view), self.me) {
            self.propose_ruling(view, BTreeSet::from([self.me]), effects);
        }
    }

    /// On the primary, proposes `members` unless they are already the membership.
    pub(super) fn propose_members(&mut self, members: BTreeSet<NodeId>, effects: &mut Effects<Self>) {
        if members != self.ruling.members || members != self.possible_members {
            self.possible_members.extend(&members);
            self.propose_ruling(self.view, members, effects);
        }
    }

    /// Adopts a newer ruling from the oracle.
    pub(super) fn on_ruling(&mut self, ruling: Ruling, now: ClockReading, effects: &mut Effects<Self>) {
        if ruling.number <= self.ruling.number {
            return;
        }
        // Proposals based on earlier rulings can no longer succeed.
        self.possible_members.clone_from(&ruling.members);
        self.ruling = ruling;
        let view = self.ruling.view;
        if view > self.view && self.config.primary(view) == self.me {
            self.enter_view(view, now, effects);
            self.deferred = Some((self.journal.written(), DeferredAction::Lead(Some(self.me))));
        } else if view > self.view {
            self.on_newer_view(view, now, effects);
        } else if self.leader.is_none() && self.deferred.is_none() && self.ruling.members.contains(&self.me) {
            self.propose_takeover(effects);
        }
    }
}
