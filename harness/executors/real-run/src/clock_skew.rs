//! Tracks the active clock faults of each host and computes the clock changes that inject and heal them.
//!
//! Overlapping faults combine as in the simulator: jumps add up, rates multiply, any freeze stops the clock, and the
//! latest strobe wins.

use std::collections::BTreeMap;

use duress_core::history::Host;
use duress_deploy_api::clocks::{Change, Clock, ClockScope, ClockState};
use duress_deploy_api::{Deployment, ProcessId};
use duress_fault::{ClockChange, Clocks};
use parking_lot::Mutex;

/// A group of clocks that are always skewed together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClockGroup {
    /// `CLOCK_REALTIME`.
    Wall,
    /// `CLOCK_MONOTONIC` and `CLOCK_BOOTTIME`.
    Monotonic,
}

impl ClockGroup {
    /// The groups that `clocks` selects.
    pub(crate) fn selected_by(clocks: Clocks) -> &'static [ClockGroup] {
        match clocks {
            Clocks::Wall => &[ClockGroup::Wall],
            Clocks::Monotonic => &[ClockGroup::Monotonic],
            Clocks::All => &[ClockGroup::Wall, ClockGroup::Monotonic],
        }
    }

    /// The clock of this group that programs normally read.
    pub(crate) fn clock(self) -> Clock {
        match self {
            ClockGroup::Wall => Clock::Realtime,
            ClockGroup::Monotonic => Clock::Monotonic,
        }
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            ClockGroup::Wall => "wall",
            ClockGroup::Monotonic => "monotonic",
        }
    }

    /// All clocks in this group.
    fn clocks(self) -> &'static [Clock] {
        match self {
            ClockGroup::Wall => &[Clock::Realtime],
            ClockGroup::Monotonic => &[Clock::Monotonic, Clock::Boottime],
        }
    }
}

/// One clock fault on one host.
#[derive(Clone, Debug)]
pub(crate) struct ActiveSkew {
    pub(crate) clocks: Clocks,
    pub(crate) change: ClockChange,
    /// The clock state of the process before the fault, if it could be read.
    pub(crate) before: Option<ClockState>,
    /// The error, if injection failed.
    pub(crate) error: Option<String>,
    /// The fault is recorded but not injected, to test that verification notices.
    pub(crate) sabotaged: bool,
}

/// The active clock faults of a run.
#[derive(Debug)]
pub(crate) struct Skews {
    by_host: Mutex<BTreeMap<Host, Vec<ActiveSkew>>>,
    /// Whether the run may skew clocks. Otherwise its hosts are not prepared, and pay nothing for it.
    enabled: bool,
}

impl Skews {
    pub(crate) fn new(enabled: bool) -> Skews {
        Skews { by_host: Mutex::default(), enabled }
    }

    /// Sets the clocks of a host without a main process to the sum of its active faults. Returns false if
    /// the next process must be skewed after its start instead.
    pub(crate) fn prepare(&self, site: &dyn Deployment, host: &str) -> bool {
        let Some(clocks) = site.clocks().ok().filter(|_| self.enabled) else { return false };
        let all = self.active_on(host);
        let changes: Vec<_> = (1..=all.len()).flat_map(|count| changes_for_last(&all[..count])).collect();
        // A fault on this host fails with the same error, which its evidence records.
        clocks.prepare(host, &changes).inspect_err(|e| tracing::warn!(host, "cannot prepare the clocks: {e}"))
            == Ok(true)
    }

    /// The active skews of a host, oldest first.
    pub(crate) fn active_on(&self, host: &str) -> Vec<ActiveSkew> {
        self.by_host.lock().get(host).cloned().unwrap_or_default()
    }

    pub(crate) fn add(&self, host: &Host, skew: ActiveSkew) {
        self.by_host.lock().entry(host.clone()).or_default().push(skew);
    }

    /// Removes the oldest matching skew.
    pub(crate) fn remove(&self, host: &str, clocks: Clocks, change: ClockChange) -> Option<ActiveSkew> {
        let mut all = self.by_host.lock();
        let skews = all.get_mut(host)?;
        let at = skews.iter().position(|skew| skew.clocks == clocks && skew.change == change)?;
        Some(skews.remove(at))
    }
}

fn changes_on(skews: &[ActiveSkew], group: ClockGroup) -> impl DoubleEndedIterator<Item = ClockChange> + '_ {
    skews.iter().filter(move |skew| ClockGroup::selected_by(skew.clocks).contains(&group)).map(|skew| skew.change)
}

/// The combined drift of a clock under these skews, in parts per million.
pub(crate) fn ppm(skews: &[ActiveSkew], group: ClockGroup) -> f64 {
    ClockChange::combined_ppm(changes_on(skews, group)).into()
}

/// The strobe amplitude of a clock under these skews.
pub(crate) fn strobe(skews: &[ActiveSkew], group: ClockGroup) -> Option<i64> {
    changes_on(skews, group).rev().find_map(|change| match change {
        ClockChange::Strobe { by, .. } => Some(by),
        _ => None,
    })
}

/// Whether any of these skews affects a clock.
pub(crate) fn is_skewed(skews: &[ActiveSkew], group: ClockGroup) -> bool {
    changes_on(skews, group).next().is_some()
}

/// The clock change that injects `change` on top of the other skews in `all`.
fn change_to_inject(change: ClockChange, group: ClockGroup, all: &[ActiveSkew]) -> Change {
    match change {
        ClockChange::Jump(by) => Change::Jump(by),
        ClockChange::Rate(_) | ClockChange::Freeze => Change::Rate(ppm(all, group)),
        ClockChange::Strobe { by, every } => Change::Strobe { by, every },
    }
}

/// The clock change that heals `change` while the skews in `rest` stay active.
fn change_to_heal(change: ClockChange, group: ClockGroup, rest: &[ActiveSkew]) -> Option<Change> {
    if !is_skewed(rest, group) {
        return Some(Change::Reset);
    }
    match change {
        ClockChange::Jump(by) => (group == ClockGroup::Wall).then_some(Change::Jump(by.saturating_neg())),
        ClockChange::Rate(_) | ClockChange::Freeze => Some(Change::Rate(ppm(rest, group))),
        ClockChange::Strobe { every, .. } => {
            let other = changes_on(rest, group).rev().find_map(|change| match change {
                ClockChange::Strobe { by, every } => Some(Change::Strobe { by, every }),
                _ => None,
            });
            Some(other.unwrap_or(Change::Strobe { by: 0, every }))
        }
    }
}

/// Injects the last skew into a process that already has the others.
pub(crate) fn apply(site: &dyn Deployment, host: &str, process: ProcessId, all: &[ActiveSkew]) -> Result<(), String> {
    apply_changes(site, host, process, &changes_for_last(all))
}

/// The changes that add the last of these faults to clocks that already have the others.
fn changes_for_last(all: &[ActiveSkew]) -> Vec<(Clock, Change)> {
    let Some(last) = all.last().filter(|skew| !skew.sabotaged) else { return Vec::new() };
    expand_groups(
        ClockGroup::selected_by(last.clocks).iter().map(|group| (*group, change_to_inject(last.change, *group, all))),
    )
}

/// Injects all skews into a new process.
pub(crate) fn apply_all(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    all: &[ActiveSkew],
) -> Result<(), String> {
    (1..=all.len()).try_for_each(|count| apply(site, host, process, &all[..count]))
}

/// Heals one skew in a process while the skews in `rest` stay active.
pub(crate) fn heal(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    skew: &ActiveSkew,
    rest: &[ActiveSkew],
) -> Result<(), String> {
    if skew.sabotaged {
        return Ok(());
    }
    let steps = ClockGroup::selected_by(skew.clocks)
        .iter()
        .filter_map(|group| Some((*group, change_to_heal(skew.change, *group, rest)?)));
    apply_changes(site, host, process, &expand_groups(steps))
}

/// The clock changes that inject `change` into unskewed clocks.
pub(crate) fn initial_changes(clocks: Clocks, change: ClockChange) -> Vec<(Clock, Change)> {
    changes_for_last(&[ActiveSkew { clocks, change, before: None, error: None, sabotaged: false }])
}

/// Whether skews apply to the host's kernel clocks rather than to a process.
pub(crate) fn is_machine_wide(site: &dyn Deployment, host: &str) -> bool {
    site.clocks().is_ok_and(|clocks| clocks.whose(host) == ClockScope::Machine)
}

fn expand_groups(steps: impl Iterator<Item = (ClockGroup, Change)>) -> Vec<(Clock, Change)> {
    steps.flat_map(|(group, change)| group.clocks().iter().map(move |clock| (*clock, change))).collect()
}

fn apply_changes(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    changes: &[(Clock, Change)],
) -> Result<(), String> {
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

    fn skew(clocks: Clocks, change: ClockChange) -> ActiveSkew {
        ActiveSkew { clocks, change, before: None, error: None, sabotaged: false }
    }

    #[test]
    fn overlapping_skews_combine() {
        let rate = skew(Clocks::All, ClockChange::Rate(-500_000));
        let jump = skew(Clocks::All, ClockChange::Jump(7));
        let freeze = skew(Clocks::Monotonic, ClockChange::Freeze);
        let all = [rate.clone(), jump.clone(), rate.clone(), freeze];
        assert_eq!((ppm(&all, ClockGroup::Wall), ppm(&all, ClockGroup::Monotonic)), (-750_000.0, -1e6));
        assert_eq!(change_to_inject(jump.change, ClockGroup::Wall, &all[..2]), Change::Jump(7));
        assert_eq!(change_to_inject(rate.change, ClockGroup::Wall, &all[..3]), Change::Rate(-750_000.0));
        assert_eq!(
            change_to_heal(ClockChange::Freeze, ClockGroup::Monotonic, &all[..3]),
            Some(Change::Rate(-750_000.0))
        );
        assert_eq!(change_to_heal(jump.change, ClockGroup::Wall, &all[..1]), Some(Change::Jump(-7)));
        assert_eq!(
            change_to_heal(jump.change, ClockGroup::Monotonic, &all[..1]),
            None,
            "a monotonic clock cannot go back"
        );
        assert_eq!(change_to_heal(rate.change, ClockGroup::Wall, &[]), Some(Change::Reset));
    }

    #[test]
    fn latest_strobe_wins() {
        let strobe = |by| ClockChange::Strobe { by, every: Duration::from_millis(1) };
        let all = [skew(Clocks::Wall, strobe(5)), skew(Clocks::Wall, strobe(9))];
        assert_eq!(self::strobe(&all, ClockGroup::Wall), Some(9));
        assert_eq!(self::strobe(&all, ClockGroup::Monotonic), None);
        let left = change_to_heal(strobe(9), ClockGroup::Wall, &all[..1]);
        assert_eq!(left, Some(Change::Strobe { by: 5, every: Duration::from_millis(1) }));
        let jumped = [skew(Clocks::Wall, ClockChange::Jump(1))];
        let left = change_to_heal(strobe(9), ClockGroup::Wall, &jumped);
        assert_eq!(left, Some(Change::Strobe { by: 0, every: Duration::from_millis(1) }));
    }
}
