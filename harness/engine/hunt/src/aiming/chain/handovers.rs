//! Passes the work from one bare majority to the next, with no time in between.
//!
//! Independent faults mostly leave a cluster either whole or without a quorum. Here it always has exactly a quorum, and two
//! successive quorums share as few nodes as possible. Everything that was acknowledged then rests on those nodes, and each
//! node that returns has a stale or conflicting log.

use std::time::Duration;

use duress_fault::{Fault, Grudge, Host, Kind, LinkFault, Selector, Sides, TimedFault};

use super::{Chain, MAX_STEPS, MILLISECOND};

impl Chain<'_> {
    /// Fills some runs with handovers, and returns their faults. The others return `None`.
    pub(in crate::aiming) fn hand_over(&mut self) -> Option<Vec<TimedFault>> {
        let (tuning, mut nodes) = (self.moves.tuning, self.moves.members.clone());
        let applies = self.moves.is_free(Kind::Partition) && nodes.len() >= 3;
        Some(()).filter(|()| applies && self.random.chance(tuning.handover_share))?;
        let (size, mut at) = ((nodes.len() - 1) / 2, self.rest(true));
        // A third of the runs isolate each leader soon after its election, and the others restart the shared nodes.
        let [deposes, restarts] = self.random.pick(&[[self.moves.has_leader(), false], [false, true], [false, true]]);
        nodes = self.random.shuffled(nodes.len()).into_iter().map(|index| nodes[index].clone()).collect();
        for step in 0..MAX_STEPS {
            // The nodes are in the order: the new minority, the shared nodes, the old minority.
            let (minority, rest) = nodes.split_at(size);
            let groups = vec![(Selector::Names(minority.to_vec()), Selector::Names(rest.to_vec()))];
            let grudge = if deposes { Grudge::PrimaryAlone } else { Grudge::Between { groups, one_way: false } };
            let fault =
                Fault::Links { grudge, clients: Sides::Stay, effect: LinkFault::Cut, port: self.moves.plan.port };
            let longest = if deposes { 2.0 * tuning.min_lasting } else { tuning.max_lasting };
            let room = if deposes { 1.0 } else { self.room() };
            let lasts = self.scaled(tuning.min_lasting * room, longest * room);
            // The partitions overlap, so that no message slips through between them.
            if at + self.frame.failover > self.frame.time
                || self.push(None, (at, at), fault, lasts + MILLISECOND).is_none()
            {
                break;
            }
            if restarts && step > 0 {
                self.restart(&rest[..rest.len() - size], at);
            }
            at += lasts;
            nodes.rotate_left(size);
            let others = nodes.len() - size;
            let order = self.random.shuffled(others);
            (0..others).for_each(|index| nodes.swap(index, order[index]));
        }
        Some(std::mem::take(&mut self.faults))
    }

    /// Briefly stops nodes `at` this time. A power loss finds their last writes unsynced.
    fn restart(&mut self, nodes: &[Host], at: Duration) -> Option<u64> {
        let kind = [Kind::PowerLoss, Kind::Crash].into_iter().find(|kind| self.moves.is_free(*kind))?;
        let (selector, max_brief) = (Selector::Names(nodes.to_vec()), self.moves.tuning.max_brief);
        let (fault, _) = self.moves.draw(kind, (&selector, 1.0), self.frame.failover, &mut self.random)?;
        if kind == Kind::PowerLoss && self.moves.is_free(Kind::SlowDisk) {
            let (slow, wait) = self.hold_syncs(selector);
            let start = at.saturating_sub(wait);
            self.push(None, (start, start), slow, wait + 2 * MILLISECOND);
        }
        let lasts = self.scaled(max_brief / 50.0, max_brief);
        self.push(None, (at, at), fault, lasts)
    }
}
