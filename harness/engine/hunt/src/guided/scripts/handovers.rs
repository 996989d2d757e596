//! Passes the work from one bare majority to the next, with no time in between.
//!
//! Independent faults mostly leave a cluster either whole or without a quorum, and neither state tests much. Here it
//! always has exactly a quorum, and two successive quorums share as few nodes as possible. Everything that was
//! acknowledged then rests on those nodes' memory, and each node that returns has a stale or conflicting log.

use std::ops::Range;
use std::time::Duration;

use duress_fault::{Fault, Grudge, Kind, Selector};

use super::{Drawn, MAX_TIMED, Script, slow_disk};

/// The two partitions of a handover overlap by this much, so that no message slips through between them.
const OVERLAP: Duration = Duration::from_millis(1);

impl Script<'_> {
    /// Fills `span` with handovers, in this `share` of the scripts that can have them. Returns whether it did.
    pub(super) fn add_handovers(&mut self, span: Range<Duration>, share: f64) -> bool {
        let applies = self.allows(Kind::Partition) && self.source.nodes.len() >= 3 && self.random.chance(share);
        match applies {
            true if self.has_leader() && self.random.chance(0.35) => self.depose_leaders(span),
            true => self.rotate_quorums(span),
            false => {}
        }
        applies
    }

    /// Isolates each leader soon after its election, and lets its predecessor back in at that moment.
    fn depose_leaders(&mut self, Range { start: mut at, end }: Range<Duration>) {
        for _ in 0..MAX_TIMED {
            let (lag, lasts) = (Duration::ZERO, self.scaled(1.3, 2.8));
            if at + self.source.timeout > end {
                break;
            }
            at = self.push(None, at, Drawn { fault: Grudge::PrimaryAlone.into(), lag, lasts });
        }
    }

    /// Cuts off one minority after another. Some scripts restart the nodes that two quorums share, or disturb the nodes
    /// that catch up.
    fn rotate_quorums(&mut self, Range { start: mut at, end }: Range<Duration>) {
        let (count, lag) = (self.source.nodes.len(), Duration::ZERO);
        let (restarts, disturbs) = self.random.pick(&[(0.0, 0.0), (0.8, 0.0), (0.8, 0.0), (0.0, 0.8), (0.4, 0.4)]);
        let repeats = self.random.pick(&[0.0, 0.7]);
        let mut others = self.random.shuffled(count);
        let mut minority = others.split_off(count - (count - 1) / 2);
        for _ in 0..MAX_TIMED {
            let dwell = self.scaled(1.8, 4.5);
            let fault = self.source.separate(&minority, &mut self.random);
            self.push(None, at, Drawn { fault, lag, lasts: dwell + OVERLAP });
            at += dwell;
            if at + self.source.timeout > end {
                break;
            }
            let mut shared: Vec<usize> = self.random.shuffled(others.len()).into_iter().map(|at| others[at]).collect();
            let next = shared.split_off(shared.len() - minority.len());
            let returning = std::mem::replace(&mut minority, next);
            if self.random.chance(restarts) {
                let stall = self.scaled(0.3, 1.2);
                // Only a second restart shows whether the writes that follow a recovery are durable.
                let earlier = if self.random.chance(repeats) { self.random.scaled(dwell, 0.3, 0.6) } else { lag };
                self.restart(&shared, at - earlier, Some(stall));
                if !earlier.is_zero() {
                    self.restart(&shared, at, None);
                }
            }
            if self.random.chance(disturbs) {
                self.disturb(&returning, at);
            }
            others = [shared, returning].concat();
        }
    }

    /// Slows the disks of nodes that start to catch up `at` this time, and often restarts them before they are done.
    fn disturb(&mut self, nodes: &[usize], at: Duration) {
        let (by, lasts) = (self.scaled(0.03, 2.0), self.scaled(1.0, 4.0));
        if self.allows(Kind::SlowDisk) {
            self.push(None, at, Drawn { fault: slow_disk(self.names(nodes), by), lag: Duration::ZERO, lasts });
        }
        if self.random.chance(0.6) {
            let lag = self.random.scaled(lasts, 0.05, 1.0);
            self.restart(nodes, at + lag, None);
        }
    }

    /// Briefly stops nodes, if the scenario allows it. A power loss finds the writes of the last `stall` unsynced.
    fn restart(&mut self, nodes: &[usize], at: Duration, stall: Option<Duration>) {
        let (selector, lasts) = (self.names(nodes), self.scaled(0.01, 0.3));
        let fault = if self.allows(Kind::PowerLoss) && (!self.allows(Kind::Crash) || self.random.chance(0.8)) {
            if let Some(stall) = stall.filter(|_| self.allows(Kind::SlowDisk)) {
                self.stall(selector.clone(), at.saturating_sub(stall), stall);
            }
            Fault::Hosts { selector, effect: self.random.pick(&self.source.repertoire.power_losses) }
        } else if self.allows(Kind::Crash) {
            Fault::crash(selector)
        } else {
            return;
        };
        self.push(None, at, Drawn { fault, lag: Duration::ZERO, lasts });
    }

    fn names(&self, nodes: &[usize]) -> Selector {
        let named = self.source.nodes.iter().enumerate().filter(|(node, _)| nodes.contains(node));
        Selector::Names(named.map(|(_, name)| name.clone()).collect())
    }
}
