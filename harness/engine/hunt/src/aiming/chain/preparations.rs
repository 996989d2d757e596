//! Lets some faults follow others that prepare them, because a chain would rarely put those together.

use std::time::Duration;

use duress_fault::{Fault, Kind, LinkFault, Selector};

use super::{Chain, MILLISECOND, Start};
use crate::aiming::moves::{constant_delay, slow_disk};

impl Chain<'_> {
    /// Appends a fault to the chain. An exact one must strike at `start`, and others may follow a preparation.
    pub(super) fn add(
        &mut self,
        mut start: Start,
        (mut fault, lasts): (Fault, Duration),
        is_exact: bool,
    ) -> Option<()> {
        let (moves, kind) = (self.moves, fault.kind());
        let may_congest = moves.has_leader() && moves.is_free(Kind::Delay) && moves.is_free(Kind::Partition);
        if kind == Kind::Delay && may_congest && self.random.uses(moves.tuning.congestion_share) {
            return self.congest(start);
        }
        if let Fault::Hosts { selector, .. } = &mut fault
            && (kind == Kind::PowerLoss && !is_exact && moves.is_free(Kind::SlowDisk))
            && self.random.chance(moves.tuning.unsynced_share)
        {
            let (slow, wait) = self.hold_syncs(selector.clone());
            start = Start::after(self.push(start, slow, wait + 2 * MILLISECOND)?, wait);
            if matches!(selector, Selector::One | Selector::Primary | Selector::Backup) {
                *selector = Selector::TriggerNode;
            }
        }
        self.push(start, fault, lasts).map(|pushed| self.append(pushed))
    }

    /// A slow disk, and the time until the power loss that it prepares. It delays the writes of a program too, so it
    /// lets one write through in that time, which the power loss can then tear.
    pub(super) fn hold_syncs(&mut self, selector: Selector) -> (Fault, Duration) {
        let wait = self.scaled(self.moves.tuning.max_brief / 4.0, self.moves.tuning.min_lasting);
        (slow_disk(selector, self.random.scaled(wait, 0.52, self.moves.tuning.max_hold)), wait)
    }

    /// The replies to the leader take longer and longer, in steps that are too small for its failure detector, as when a
    /// queue fills. Then its own messages are lost, so it still receives replies while the others replace it.
    fn congest(&mut self, mut start: Start) -> Option<()> {
        let (steps, step) = (self.random.pick(&[1, 2, 4, 6]), self.scaled(0.35, 0.8));
        let lasts = self.scaled(self.moves.tuning.max_lasting / 2.0, self.moves.tuning.max_lasting);
        let one = self.random.next().pick(&self.moves.members).map(|node| Selector::Names(vec![node.clone()]));
        let peers = one.filter(|_| self.random.uses(self.moves.tuning.partial_share)).unwrap_or(Selector::Backups);
        for done in 1..=steps {
            let fault = self.moves.one_way(peers.clone(), Selector::Primary, constant_delay(step * done));
            let pushed = self.push(start, fault, lasts + step / 2 * (steps - done + 1))?;
            start = Start::after(pushed, if done < steps { step / 2 } else { self.scaled(0.05, 0.5) });
        }
        let cut = self.moves.one_way(Selector::Primary, peers, LinkFault::Cut);
        self.push(start, cut, lasts).map(|pushed| self.append(pushed))
    }
}
