//! Mild faults that last for a whole round. Messages and syncs are then in progress when other faults strike.

use duress_fault::{ClockChange, Clocks, Fault, Grudge, HostFault, Kind, Selector, Sides};

use super::{Chain, Start};
use crate::aiming::fault_space::{constant_delay, slow_disk};

/// The largest latency is this many times the smallest.
const LATENCY_RANGE: f64 = 15.0;

impl Chain<'_> {
    /// Gives some rounds a slow network, slow disks or drifting clocks from the origin on.
    pub(in crate::aiming) fn add_background(&mut self) {
        let space = self.space;
        let tuning = &self.space.tuning;
        if space.is_free(Kind::Delay) && self.random.uses(tuning.background_share) {
            let effect = constant_delay(self.failovers(tuning.max_latency / LATENCY_RANGE, tuning.max_latency));
            let grudge = Grudge::Between { groups: vec![(Selector::All, Selector::All)], one_way: false };
            self.push_background(Fault::Links { grudge, clients: Sides::Stay, effect, port: space.plan.port });
        }
        if space.is_free(Kind::SlowDisk) && self.random.uses(tuning.background_share) {
            let latency = self.failovers(tuning.max_disk_latency / LATENCY_RANGE, tuning.max_disk_latency);
            self.push_background(slow_disk(Selector::All, latency));
        }
        if space.max_drift > 0 && self.random.uses(tuning.drift_share) {
            let drift = self.drift();
            self.push_background(drift);
        }
    }

    /// Makes the clock of the leader, or those of all other nodes, as fast or as slow as the target tolerates.
    fn drift(&mut self) -> Fault {
        let selector = if !self.space.has_leader() {
            Selector::One
        } else if self.random.chance(0.5) {
            Selector::Leader
        } else {
            Selector::Followers
        };
        let change = ClockChange::Rate(self.space.max_drift * self.random.pick(&[-1, 1]));
        Fault::Hosts { selector, effect: HostFault::Clock { clocks: Clocks::All, change } }
    }

    fn push_background(&mut self, fault: Fault) {
        self.push(Start::at(self.origin), fault, self.input.time);
    }
}
