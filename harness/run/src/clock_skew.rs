//! Tracks the active clock faults of each host and computes the clock changes that inject and heal them.
//!
//! Overlapping faults combine as in the simulator: jumps and rates are summed, any freeze stops the clock, and the
//! latest strobe wins.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use duress_core::history::Host;
use duress_deploy_api::clocks::{Change, Clock, State, Whose};
use duress_deploy_api::{ProcessId, Site};
use duress_fault::{ClockChange, Clocks};

/// A group of clocks that are always skewed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hand {
    /// `CLOCK_REALTIME`.
    Wall,
    /// `CLOCK_MONOTONIC` and `CLOCK_BOOTTIME`.
    Monotonic,
}

impl Hand {
    /// The groups that `clocks` selects.
    pub(crate) fn of(clocks: Clocks) -> &'static [Hand] {
        match clocks {
            Clocks::Wall => &[Hand::Wall],
            Clocks::Monotonic => &[Hand::Monotonic],
            Clocks::All => &[Hand::Wall, Hand::Monotonic],
        }
    }

    /// The clock of this group that programs normally read.
    pub(crate) fn clock(self) -> Clock {
        match self {
            Hand::Wall => Clock::Realtime,
            Hand::Monotonic => Clock::Monotonic,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Hand::Wall => "wall",
            Hand::Monotonic => "monotonic",
        }
    }

    /// All clocks in this group.
    fn clocks(self) -> &'static [Clock] {
        match self {
            Hand::Wall => &[Clock::Realtime],
            Hand::Monotonic => &[Clock::Monotonic, Clock::Boottime],
        }
    }
}

/// One clock fault on one host.
#[derive(Clone, Debug)]
pub(crate) struct Skew {
    pub(crate) clocks: Clocks,
    pub(crate) change: ClockChange,
    /// The clock state of the process before the fault, if it could be read.
    pub(crate) before: Option<State>,
    /// The error, if injection failed.
    pub(crate) trouble: Option<String>,
    /// The fault is recorded but not injected, to test that verification notices.
    pub(crate) sabotaged: bool,
}

/// The active clock faults of a run.
#[derive(Debug)]
pub(crate) struct Skews {
    by_host: Mutex<BTreeMap<Host, Vec<Skew>>>,
    /// Whether the run may skew clocks. Otherwise its hosts are not prepared, and pay nothing for it.
    possible: bool,
}

impl Skews {
    pub(crate) fn new(possible: bool) -> Skews {
        Skews { by_host: Mutex::default(), possible }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Host, Vec<Skew>>> {
        self.by_host.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the clocks of a host without a main process to the sum of its active faults. Returns false if
    /// the next process must be skewed after its start instead.
    pub(crate) fn prepare(&self, site: &dyn Site, host: &str) -> bool {
        let Some(clocks) = site.clocks().ok().filter(|_| self.possible) else { return false };
        let all = self.of(host);
        let changes: Vec<_> = (1..=all.len()).flat_map(|count| changes_for_last(&all[..count])).collect();
        // A fault on this host fails with the same error, which its evidence records.
        clocks.prepare(host, &changes).inspect_err(|e| tracing::warn!(host, "can't prepare the clocks: {e}"))
            == Ok(true)
    }

    /// The active skews of a host, oldest first.
    pub(crate) fn of(&self, host: &str) -> Vec<Skew> {
        self.lock().get(host).cloned().unwrap_or_default()
    }

    pub(crate) fn add(&self, host: &Host, skew: Skew) {
        self.lock().entry(host.clone()).or_default().push(skew);
    }

    /// Removes the oldest matching skew.
    pub(crate) fn remove(&self, host: &str, clocks: Clocks, change: ClockChange) -> Option<Skew> {
        let mut all = self.lock();
        let skews = all.get_mut(host)?;
        let at = skews.iter().position(|skew| skew.clocks == clocks && skew.change == change)?;
        Some(skews.remove(at))
    }
}

fn on(skews: &[Skew], hand: Hand) -> impl DoubleEndedIterator<Item = ClockChange> + '_ {
    skews.iter().filter(move |skew| Hand::of(skew.clocks).contains(&hand)).map(|skew| skew.change)
}

/// The combined drift of a clock under these skews, in parts per million.
pub(crate) fn ppm(skews: &[Skew], hand: Hand) -> f64 {
    if on(skews, hand).any(|change| change == ClockChange::Freeze) {
        return -1e6;
    }
    let rate = |change| if let ClockChange::Rate(ppm) = change { f64::from(ppm) } else { 0.0 };
    on(skews, hand).map(rate).sum::<f64>().clamp(-1e6, 1e9)
}

/// The strobe amplitude of a clock under these skews.
pub(crate) fn strobe(skews: &[Skew], hand: Hand) -> Option<i64> {
    on(skews, hand).rev().find_map(|change| match change {
        ClockChange::Strobe { by, .. } => Some(by),
        _ => None,
    })
}

/// Whether any of these skews affects a clock.
pub(crate) fn touched(skews: &[Skew], hand: Hand) -> bool {
    on(skews, hand).next().is_some()
}

/// The clock change that injects `change` on top of the other skews in `all`.
fn enter(change: ClockChange, hand: Hand, all: &[Skew]) -> Change {
    match change {
        ClockChange::Jump(by) => Change::Jump(by),
        ClockChange::Rate(_) | ClockChange::Freeze => Change::Rate(ppm(all, hand)),
        ClockChange::Strobe { by, every } => Change::Strobe { by, every },
    }
}

/// The clock change that heals `change` while the skews in `rest` stay active.
fn leave(change: ClockChange, hand: Hand, rest: &[Skew]) -> Option<Change> {
    if !touched(rest, hand) {
        return Some(Change::Reset);
    }
    match change {
        ClockChange::Jump(by) => (hand == Hand::Wall).then_some(Change::Jump(by.saturating_neg())),
        ClockChange::Rate(_) | ClockChange::Freeze => Some(Change::Rate(ppm(rest, hand))),
        ClockChange::Strobe { every, .. } => {
            let other = on(rest, hand).rev().find_map(|change| match change {
                ClockChange::Strobe { by, every } => Some(Change::Strobe { by, every }),
                _ => None,
            });
            Some(other.unwrap_or(Change::Strobe { by: 0, every }))
        }
    }
}

/// Injects the last skew into a process that already has the others.
pub(crate) fn apply(site: &dyn Site, host: &str, process: ProcessId, all: &[Skew]) -> Result<(), String> {
    carry_out(site, host, process, &changes_for_last(all))
}

/// The changes that add the last of these faults to clocks that already have the others.
fn changes_for_last(all: &[Skew]) -> Vec<(Clock, Change)> {
    let Some(last) = all.last().filter(|skew| !skew.sabotaged) else { return Vec::new() };
    of_clocks(Hand::of(last.clocks).iter().map(|hand| (*hand, enter(last.change, *hand, all))))
}

/// Injects all skews into a new process.
pub(crate) fn apply_all(site: &dyn Site, host: &str, process: ProcessId, all: &[Skew]) -> Result<(), String> {
    (1..=all.len()).try_for_each(|some| apply(site, host, process, &all[..some]))
}

/// Heals one skew in a process while the skews in `rest` stay active.
pub(crate) fn heal(site: &dyn Site, host: &str, process: ProcessId, skew: &Skew, rest: &[Skew]) -> Result<(), String> {
    if skew.sabotaged {
        return Ok(());
    }
    let steps = Hand::of(skew.clocks).iter().filter_map(|hand| Some((*hand, leave(skew.change, *hand, rest)?)));
    carry_out(site, host, process, &of_clocks(steps))
}

/// The clock changes that inject `change` into unskewed clocks.
pub(crate) fn alone(clocks: Clocks, change: ClockChange) -> Vec<(Clock, Change)> {
    changes_for_last(&[Skew { clocks, change, before: None, trouble: None, sabotaged: false }])
}

/// Whether skews apply to the host's kernel clocks rather than to a process.
pub(crate) fn of_machine(site: &dyn Site, host: &str) -> bool {
    site.clocks().is_ok_and(|clocks| clocks.whose(host) == Whose::Machine)
}

fn of_clocks(steps: impl Iterator<Item = (Hand, Change)>) -> Vec<(Clock, Change)> {
    steps.flat_map(|(hand, change)| hand.clocks().iter().map(move |clock| (*clock, change))).collect()
}

fn carry_out(site: &dyn Site, host: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), String> {
    if changes.is_empty() {
        return Ok(());
    }
    let clocks = site.clocks().map_err(|e| e.to_string())?;
    clocks.skew(host, process, changes).map_err(|e| e.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn skew(clocks: Clocks, change: ClockChange) -> Skew {
        Skew { clocks, change, before: None, trouble: None, sabotaged: false }
    }

    #[test]
    fn what_overlaps_adds_up() {
        let rate = skew(Clocks::All, ClockChange::Rate(500));
        let jump = skew(Clocks::All, ClockChange::Jump(7));
        let freeze = skew(Clocks::Monotonic, ClockChange::Freeze);
        let all = [rate.clone(), jump.clone(), rate.clone(), freeze];
        assert_eq!((ppm(&all, Hand::Wall), ppm(&all, Hand::Monotonic)), (1_000.0, -1e6));
        assert_eq!(enter(jump.change, Hand::Wall, &all[..2]), Change::Jump(7));
        assert_eq!(enter(rate.change, Hand::Wall, &all[..3]), Change::Rate(1_000.0));
        assert_eq!(leave(ClockChange::Freeze, Hand::Monotonic, &all[..3]), Some(Change::Rate(1_000.0)));
        assert_eq!(leave(jump.change, Hand::Wall, &all[..1]), Some(Change::Jump(-7)));
        assert_eq!(leave(jump.change, Hand::Monotonic, &all[..1]), None, "a monotonic clock can't go back");
        assert_eq!(leave(rate.change, Hand::Wall, &[]), Some(Change::Reset));
    }

    #[test]
    fn of_several_strobes_the_latest_is_seen() {
        let strobe = |by| ClockChange::Strobe { by, every: Duration::from_millis(1) };
        let all = [skew(Clocks::Wall, strobe(5)), skew(Clocks::Wall, strobe(9))];
        assert_eq!(self::strobe(&all, Hand::Wall), Some(9));
        assert_eq!(self::strobe(&all, Hand::Monotonic), None);
        let left = leave(strobe(9), Hand::Wall, &all[..1]);
        assert_eq!(left, Some(Change::Strobe { by: 5, every: Duration::from_millis(1) }));
        let jumped = [skew(Clocks::Wall, ClockChange::Jump(1))];
        let left = leave(strobe(9), Hand::Wall, &jumped);
        assert_eq!(left, Some(Change::Strobe { by: 0, every: Duration::from_millis(1) }));
    }
}
