//! Passes the work from one bare majority to the next, with no time in between.
//!
//! Independent faults mostly leave a cluster either whole or without a quorum. Here it always has exactly a quorum, and two
//! successive quorums share as few nodes as possible. Everything that was acknowledged then rests on those nodes, and each
//! node that returns has a stale or conflicting log.

use std::time::Duration;

use duress_fault::{Fault, Grudge, Host, Kind, LinkFault, Selector, Sides};

use super::{Chain, MILLISECOND, Start};

/// Bounds the loops. A round ends long before this many quorums have had their turn.
const MAX_QUORUMS: usize = 60;

impl Chain<'_> {
    /// Fills some rounds with a rotation of quorums, and returns whether the round is then complete.
    pub(in crate::aiming) fn rotate_quorums(&mut self) -> bool {
        let tuning = &self.space.tuning;
        let is_possible = self.space.is_free(Kind::Partition) && self.space.members.len() >= 3;
        if !is_possible || !self.random.chance(tuning.rotation_share) {
            return false;
        }
        let at = self.first_rest();
        let follows_leader = self.random.chance(tuning.isolate_leader_share) && self.space.has_leader();
        self.isolate_in_turn(at, follows_leader);
        !self.random.uses(tuning.mixed_share)
    }

    /// Isolates each leader for about a failover, or else one minority after another, with restarts of the shared nodes.
    fn isolate_in_turn(&mut self, mut at: Duration, follows_leader: bool) {
        let space = self.space;
        let tuning = &self.space.tuning;
        let order = self.random.shuffled(space.members.len());
        // The nodes are in the order: the new minority, the shared nodes, the old minority.
        let mut nodes: Vec<Host> = order.into_iter().map(|index| space.members[index].clone()).collect();
        let minority_size = (nodes.len() - 1) / 2;
        let majority_size = nodes.len() - minority_size;
        for turn in 0..MAX_QUORUMS {
            let (minority, majority) = nodes.split_at(minority_size);
            let (grudge, duration) = if follows_leader {
                (Grudge::LeaderAlone, self.failovers(tuning.min_lasting, 2.0 * tuning.min_lasting))
            } else {
                let groups = vec![(Selector::Names(minority.to_vec()), Selector::Names(majority.to_vec()))];
                let duration = self.failovers(tuning.min_lasting, tuning.max_lasting);
                (Grudge::Between { groups, one_way: false }, duration)
            };
            if at + self.input.failover > self.input.time {
                break;
            }
            let partition =
                Fault::Links { grudge, clients: Sides::Stay, effect: LinkFault::Cut, port: space.plan.port };
            // The partitions overlap, so that no message slips through between them.
            if self.push(Start::at(at), partition, duration + MILLISECOND).is_none() {
                break;
            }
            if !follows_leader && turn > 0 {
                self.restart(&majority[..majority_size - minority_size], at);
            }
            at += duration;
            nodes.rotate_left(minority_size);
            for (index, other) in self.random.shuffled(majority_size).into_iter().enumerate() {
                nodes.swap(index, other);
            }
        }
    }

    /// Briefly stops nodes `at` this time. A power loss finds their last writes unsynced.
    fn restart(&mut self, nodes: &[Host], at: Duration) {
        let Some(kind) = [Kind::PowerLoss, Kind::Kill].into_iter().find(|kind| self.space.is_free(*kind)) else {
            return;
        };
        let selector = Selector::Names(nodes.to_vec());
        let Some((fault, _)) = self.draw_fault(kind, Some(selector.clone())) else { return };
        if kind == Kind::PowerLoss && self.space.is_free(Kind::SlowDisk) {
            let (slow, wait) = self.hold_syncs(selector);
            self.push(Start::at(at.saturating_sub(wait).max(self.origin)), slow, wait + 2 * MILLISECOND);
        }
        let duration = self.space.brief_duration(self.input.failover, &mut self.random);
        self.push(Start::at(at), fault, duration);
    }
}
