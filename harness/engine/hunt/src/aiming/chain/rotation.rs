//! Passes the work from one bare majority to the next, with no time in between.
//!
//! Independent faults mostly leave a cluster either whole or without a quorum. Here it always has exactly a quorum, and two
//! successive quorums share as few nodes as possible. Everything that was acknowledged then rests on those nodes, and each
//! node that returns has a stale or conflicting log.

use std::time::Duration;

use duress_fault::{Fault, Grudge, Host, Kind, LinkFault, Selector, Sides, TriggerRole};

use super::{Chain, MILLISECOND, Placed, Start};
use crate::aiming::EventClass;
use crate::aiming::fault_space::Focus;
use crate::aiming::script::Wait;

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
        if follows_leader && tuning.heal_share > 0.0 {
            self.isolate_at_elections(at);
        } else {
            self.isolate_in_turn(at, follows_leader);
        }
        !self.random.uses(tuning.mixed_share)
    }

    /// Replaces the partition at each election with one that leaves the winner in a minority.
    fn isolate_at_elections(&mut self, at: Duration) {
        let (space, tuning, mut start) = (self.space, &self.space.tuning, Start::at(at));
        let mut previous: Vec<u64> = self.active.iter().map(|active| active.number).collect();
        previous.retain(|number| self.kind_of(*number) == Kind::Partition);
        for _ in 0..MAX_QUORUMS {
            let grudge =
                if self.random.chance(tuning.focus_share) { space.leader_in_minority() } else { Grudge::BareMajority };
            let clients = if self.random.uses(tuning.client_share) { Sides::Split } else { space.plan.clients };
            let partition = Fault::Links { grudge, clients, effect: LinkFault::Cut, port: space.plan.port };
            let lasts = self.failovers(2.0 * tuning.min_lasting, tuning.max_lasting);
            let Some(placed) = self.push(start, partition, lasts) else { break };
            self.faults[placed.number as usize - 1].ends = std::mem::replace(&mut previous, vec![placed.number]);

            let class = Some(EventClass::Role(TriggerRole::Primary));
            let wait = Some(Wait { delay: Duration::ZERO, class, nth: 1, timeout: self.input.time });
            let election = Placed { start: placed.start + self.input.failover / 2, ..placed };
            start = Start { wait, ..Start::after(election, self.lag()) };
        }
    }

    /// Isolates each leader for about a failover, or else one minority after another, with restarts of the shared nodes.
    fn isolate_in_turn(&mut self, mut at: Duration, follows_leader: bool) {
        let (space, tuning) = (self.space, &self.space.tuning);
        let order = self.random.shuffled(space.members.len());
        // The nodes are in the order: the new minority, the shared nodes, the old minority.
        let mut nodes: Vec<Host> = order.into_iter().map(|index| space.members[index].clone()).collect();
        let minority_size = (nodes.len() - 1) / 2;
        let majority_size = nodes.len() - minority_size;
        for turn in 0..MAX_QUORUMS {
            let (minority, majority) = nodes.split_at(minority_size);
            let (grudge, lasts) = if follows_leader {
                (Grudge::PrimaryAlone, self.failovers(tuning.min_lasting, 2.0 * tuning.min_lasting))
            } else {
                let groups = vec![(Selector::Names(minority.to_vec()), Selector::Names(majority.to_vec()))];
                let factor = self.model.rest_factor(tuning);
                let lasts = self.failovers(tuning.min_lasting * factor, tuning.max_lasting * factor);
                (Grudge::Between { groups, one_way: false }, lasts)
            };
            if at + self.input.failover > self.input.time {
                break;
            }
            let partition =
                Fault::Links { grudge, clients: Sides::Stay, effect: LinkFault::Cut, port: space.plan.port };
            // The partitions overlap, so that no message slips through between them.
            if self.push(Start::at(at), partition, lasts + MILLISECOND).is_none() {
                break;
            }
            if !follows_leader && turn > 0 {
                self.restart(&majority[..majority_size - minority_size], at);
            }
            at += lasts;
            nodes.rotate_left(minority_size);
            for (index, other) in self.random.shuffled(majority_size).into_iter().enumerate() {
                nodes.swap(index, other);
            }
        }
    }

    /// Briefly stops nodes `at` this time. A power loss finds their last writes unsynced.
    fn restart(&mut self, nodes: &[Host], at: Duration) {
        let Some(kind) = [Kind::PowerLoss, Kind::Crash].into_iter().find(|kind| self.space.is_free(*kind)) else {
            return;
        };
        let selector = Selector::Names(nodes.to_vec());
        let Some((fault, _)) = self.draw_fault(kind, Focus { node: selector.clone(), share: 1.0 }) else { return };
        if kind == Kind::PowerLoss && self.space.is_free(Kind::SlowDisk) {
            let (slow, wait) = self.hold_syncs(selector);
            self.push(Start::at(at.saturating_sub(wait).max(self.origin)), slow, wait + 2 * MILLISECOND);
        }
        let lasts = self.space.brief_duration(self.input.failover, &mut self.random);
        self.push(Start::at(at), fault, lasts);
    }
}
