//! Lets some faults follow others that prepare them, because a chain would rarely put those together.

use std::time::Duration;

use duress_fault::{Fault, Kind, LinkFault, Selector};

use super::{Chain, MILLISECOND, Start};
use crate::aiming::fault_space::{constant_delay, slow_disk};

/// A held sync takes more than this share of the time until its power loss, so that only one completes before it.
const MIN_HOLD: f64 = 0.52;

impl Chain<'_> {
    /// Appends a fault to the chain. An exact one must strike at `start`, and others may follow a preparation.
    pub(super) fn add(&mut self, mut start: Start, mut fault: Fault, duration: Duration, is_exact: bool) -> Option<()> {
        let space = self.space;
        let kind = fault.kind();
        let may_congest = space.has_leader() && space.is_free(Kind::Delay) && space.is_free(Kind::Partition);
        if kind == Kind::Delay && may_congest && self.random.uses(space.tuning.congestion_share) {
            return self.congest(start);
        }
        let may_hold_syncs = kind == Kind::PowerLoss && !is_exact && space.is_free(Kind::SlowDisk);
        if let Fault::Hosts { selector, .. } = &mut fault
            && may_hold_syncs
            && self.random.chance(space.tuning.unsynced_share)
        {
            let (slow, wait) = self.hold_syncs(selector.clone());
            let slow = self.push(start, slow, wait + 2 * MILLISECOND)?;
            start = Start::after(slow, wait);
            if matches!(selector, Selector::One | Selector::Leader | Selector::Follower) {
                *selector = Selector::TriggerNode;
            }
        }
        self.append(start, fault, duration)
    }

    /// A slow disk, and the time until the power loss that it prepares. It delays the writes of a program too, so it
    /// lets one write through in that time, which the power loss can then tear.
    pub(super) fn hold_syncs(&mut self, selector: Selector) -> (Fault, Duration) {
        let tuning = &self.space.tuning;
        let wait = self.failovers(tuning.max_brief / 4.0, tuning.min_lasting);
        (slow_disk(selector, self.random.scaled(wait, MIN_HOLD, tuning.max_hold)), wait)
    }

    /// The replies to the leader take longer and longer, in steps that are too small for its failure detector, as when a
    /// queue fills. Then its own messages are lost, so it still receives replies while the others replace it.
    fn congest(&mut self, mut start: Start) -> Option<()> {
        let space = self.space;
        let steps = self.random.pick(&[1, 2, 4, 6]);
        let step = self.failovers(0.35, 0.8);
        let duration = self.failovers(space.tuning.max_lasting / 2.0, space.tuning.max_lasting);
        for done in 1..=steps {
            let delay = space.one_way(Selector::Followers, Selector::Leader, constant_delay(step * done));
            let delay = self.push(start, delay, duration + step / 2 * (steps - done + 1))?;
            start = Start::after(delay, if done < steps { step / 2 } else { self.failovers(0.05, 0.5) });
        }
        self.append(start, space.one_way(Selector::Leader, Selector::Followers, LinkFault::Cut), duration)
    }
}
