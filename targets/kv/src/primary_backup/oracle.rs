//! A witness that keeps no data and says who belongs: the oracle ([`Failover::Oracle`](super::Failover::Oracle)).
//!
//! It has one **ruling** on disk: who leads in which view, and who its members are. A member may ask for another one: the
//! primary without a backup that is silent, or with one that has caught up; a backup with itself alone, in a view of its
//! own. Only who knows the present ruling is heard, so of two who ask at once one gets his will, and the other learns of it
//! and obeys.
//!
//! The primary answers no write before every node has it that may be a member, and no read before each of those has echoed a
//! probe. So whoever takes over has everything that was acknowledged, and whoever was replaced acknowledges nothing more,
//! though nobody may have told him. No clock is relied on, and while all is well the oracle is not asked.
//!
//! The shape is that of L. Lamport, D. Malkhi and L. Zhou, "Vertical Paxos and Primary-Backup Replication" (2009), where
//! the master is itself replicated. Here it is one node: while it is away nobody is replaced.

use std::collections::BTreeSet;

use duress_target_api::{Effect, Effects, NodeId, Reading};

use super::message::{Message, Record, Ruling};
use super::{Awaited, PrimaryBackup};

impl PrimaryBackup {
    /// Whether this node is the oracle: it comes after all others.
    pub(super) fn is_oracle(&self) -> bool {
        self.me.0 >= self.config.nodes
    }

    /// The oracle is asked for a ruling in place of the present one, and says what holds now.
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

    /// Asks to lead. Who is no member, or doesn't know how things are, is told.
    pub(super) fn claim(&self, effects: &mut Effects<Self>) {
        if let Some(view) = self.config.next_view(self.view.max(self.ruling.view), self.me) {
            self.petition(view, BTreeSet::from([self.me]), effects);
        }
    }

    /// As the primary, asks for these members, unless they are.
    pub(super) fn belong(&mut self, members: BTreeSet<NodeId>, effects: &mut Effects<Self>) {
        if members != self.ruling.members || members != self.bound {
            self.bound.extend(&members);
            self.petition(self.view, members, effects);
        }
    }

    /// Hears and obeys.
    pub(super) fn obey(&mut self, ruling: Ruling, now: Reading, effects: &mut Effects<Self>) {
        if ruling.number <= self.ruling.number {
            return;
        }
        // Whatever was asked for under an earlier one is void.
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
