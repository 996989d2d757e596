//! Passes the work from one bare majority to the next, with no time in between.
//!
//! Independent faults mostly leave a cluster either whole or without a quorum. Here it always has exactly a quorum, and two
//! successive quorums share as few nodes as possible. Everything that was acknowledged then rests on those nodes, and each
//! node that returns has a stale or conflicting log.

use std::time::Duration;

use duress_fault::{Fault, Grudge, Host, Kind, LinkFault, Selector, Sides, TriggerRole};

use super::{Chain, MILLISECOND, Start};
use crate::aiming::EventClass;
use crate::aiming::script::Wait;

/// The maximum number of handovers in a run.
const MAX_STEPS: usize = 60;

impl Chain<'_> {
    /// Fills some runs with handovers, and returns whether the run is then complete.
    pub(in crate::aiming) fn hand_over(&mut self) -> bool {
        let tuning = &self.moves.tuning;
        let applies = self.moves.is_free(Kind::Partition) && self.moves.members.len() >= 3;
        if !(applies && self.random.chance(tuning.handover_share)) {
            return false;
        }
        let at = self.rest(true);
        match self.random.chance(tuning.depose_share) && self.moves.has_leader() {
            true if tuning.heal_share > 0.0 => self.depose_at_elections(at),
            deposes => self.rotate(at, deposes),
        }
        !self.random.uses(tuning.mixed_share)
    }

    /// Replaces the partition at each election with one that leaves the winner in a minority.
    fn depose_at_elections(&mut self, at: Duration) {
        let (moves, mut start) = (self.moves, Start::at(at));
        let is_partition = |number: &u64| self.fault(*number).fault.kind() == Kind::Partition;
        let mut ends: Vec<u64> = self.active.iter().map(|(number, _)| *number).filter(is_partition).collect();
        for _ in 0..MAX_STEPS {
            let grudge =
                if self.random.chance(moves.tuning.focus_share) { moves.deposition() } else { Grudge::BareMajority };
            let clients = if self.random.uses(moves.tuning.client_share) { Sides::Split } else { moves.plan.clients };
            let fault = Fault::Links { grudge, clients, effect: LinkFault::Cut, port: moves.plan.port };
            let lasts = self.scaled(2.0 * moves.tuning.min_lasting, moves.tuning.max_lasting);
            let Some((number, estimate)) = self.push(start, fault, lasts) else { break };
            self.links[number as usize - 1].ends = std::mem::replace(&mut ends, vec![number]);
            let class = Some(EventClass::Role(TriggerRole::Primary));
            let wait = Some(Wait { delay: Duration::ZERO, class, node: None, nth: 1, timeout: self.frame.time });
            start = Start { wait, ..Start::after((number, estimate + self.frame.failover / 2), self.lag()) };
        }
    }

    /// Isolates each leader for about a failover, or else one minority after another, with restarts of the shared nodes.
    fn rotate(&mut self, mut at: Duration, deposes: bool) {
        let (tuning, mut nodes) = (&self.moves.tuning, self.moves.members.clone());
        let size = (nodes.len() - 1) / 2;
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
                || self.push(Start::at(at), fault, lasts + MILLISECOND).is_none()
            {
                break;
            }
            if !deposes && step > 0 {
                self.restart(&rest[..rest.len() - size], at);
            }
            at += lasts;
            nodes.rotate_left(size);
            let others = nodes.len() - size;
            let order = self.random.shuffled(others);
            (0..others).for_each(|index| nodes.swap(index, order[index]));
        }
    }

    /// Briefly stops nodes `at` this time. A power loss finds their last writes unsynced.
    fn restart(&mut self, nodes: &[Host], at: Duration) -> Option<()> {
        let kind = [Kind::PowerLoss, Kind::Crash].into_iter().find(|kind| self.moves.is_free(*kind))?;
        let (selector, max_brief) = (Selector::Names(nodes.to_vec()), self.moves.tuning.max_brief);
        let (fault, _) = self.moves.draw(kind, (&selector, 1.0), self.frame.failover, &mut self.random)?;
        if kind == Kind::PowerLoss && self.moves.is_free(Kind::SlowDisk) {
            let (slow, wait) = self.hold_syncs(selector);
            self.push(Start::at(at.saturating_sub(wait).max(self.origin)), slow, wait + 2 * MILLISECOND);
        }
        let lasts = self.scaled(max_brief / 50.0, max_brief);
        self.push(Start::at(at), fault, lasts).map(drop)
    }
}
