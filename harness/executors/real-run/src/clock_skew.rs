//! Tracks the active clock faults of each host and computes the clock changes that inject and heal them.

use std::collections::HashMap;

use duress_core::history::Host;
use duress_deploy_api::clocks::{Change, Clock, ClockScope};
use duress_deploy_api::{Deployment, Error, ProcessId};
use duress_fault::{ClockChange, ClockKind, Clocks, Skew};
use parking_lot::Mutex;

/// The kernel's clocks of one kind. Programs normally read the first.
pub(crate) fn kernel_clocks(kind: ClockKind) -> &'static [Clock] {
    match kind {
        ClockKind::Wall => &[Clock::Realtime],
        ClockKind::Monotonic => &[Clock::Monotonic, Clock::Boottime],
    }
}

/// One clock fault on one host.
#[derive(Clone, Debug)]
pub(crate) struct ActiveSkew {
    pub(crate) clocks: Clocks,
    pub(crate) change: ClockChange,
    /// How the injection failed, if it did.
    pub(crate) problems: Vec<String>,
    /// The fault is recorded but not injected, to test that verification notices.
    pub(crate) sabotaged: bool,
}

/// The active clock faults of a run.
#[derive(Debug)]
pub(crate) struct Skews {
    by_host: Mutex<HashMap<Host, Vec<ActiveSkew>>>,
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

/// The combined effect of these faults on a clock, if any of them selects it.
pub(crate) fn combined(skews: &[ActiveSkew], kind: ClockKind) -> Option<Skew> {
    kind.skew(skews.iter().map(|skew| (skew.clocks, skew.change)))
}

/// The combined drift of a clock under these faults, in parts per million.
pub(crate) fn ppm(skews: &[ActiveSkew], kind: ClockKind) -> f64 {
    combined(skews, kind).unwrap_or_default().ppm.into()
}

/// The clock change that injects `change` on top of the other skews in `all`.
fn change_to_inject(change: ClockChange, kind: ClockKind, all: &[ActiveSkew]) -> Change {
    match change {
        ClockChange::Jump(by) => Change::Jump(by),
        ClockChange::Rate(_) | ClockChange::Freeze => Change::Rate(ppm(all, kind)),
        ClockChange::Strobe { by, every } => Change::Strobe { by, every },
    }
}

/// The clock change that heals `change` while the skews in `rest` stay active.
fn change_to_heal(change: ClockChange, kind: ClockKind, rest: &[ActiveSkew]) -> Option<Change> {
    let Some(rest) = combined(rest, kind) else { return Some(Change::Reset) };
    match (change, rest.strobe) {
        (ClockChange::Jump(by), _) => (kind == ClockKind::Wall).then_some(Change::Jump(by.saturating_neg())),
        (ClockChange::Rate(_) | ClockChange::Freeze, _) => Some(Change::Rate(rest.ppm.into())),
        (ClockChange::Strobe { .. }, Some((_, by, every))) => Some(Change::Strobe { by, every }),
        (ClockChange::Strobe { every, .. }, None) => Some(Change::Strobe { by: 0, every }),
    }
}

/// Injects the last skew into a process that already has the others.
pub(crate) fn apply(site: &dyn Deployment, host: &str, process: ProcessId, all: &[ActiveSkew]) -> Result<(), Error> {
    apply_changes(site, host, process, &changes_for_last(all))
}

/// The changes that add the last of these faults to clocks that already have the others.
fn changes_for_last(all: &[ActiveSkew]) -> Vec<(Clock, Change)> {
    let Some(last) = all.last().filter(|skew| !skew.sabotaged) else { return Vec::new() };
    expand_kinds(last.clocks.kinds().iter().map(|kind| (*kind, change_to_inject(last.change, *kind, all))))
}

/// Injects all skews into a new process.
pub(crate) fn apply_all(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    all: &[ActiveSkew],
) -> Result<(), Error> {
    (1..=all.len()).try_for_each(|count| apply(site, host, process, &all[..count]))
}

/// Heals one skew in a process while the skews in `rest` stay active.
pub(crate) fn heal(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    skew: &ActiveSkew,
    rest: &[ActiveSkew],
) -> Result<(), Error> {
    if skew.sabotaged {
        return Ok(());
    }
    let steps = skew.clocks.kinds().iter().filter_map(|kind| Some((*kind, change_to_heal(skew.change, *kind, rest)?)));
    apply_changes(site, host, process, &expand_kinds(steps))
}

/// The clock changes that inject `change` into unskewed clocks.
pub(crate) fn initial_changes(clocks: Clocks, change: ClockChange) -> Vec<(Clock, Change)> {
    changes_for_last(&[ActiveSkew { clocks, change, problems: Vec::new(), sabotaged: false }])
}

/// Whether skews apply to the host's kernel clocks rather than to a process.
pub(crate) fn is_machine_wide(site: &dyn Deployment, host: &str) -> bool {
    site.clocks().is_ok_and(|clocks| clocks.whose(host) == ClockScope::Machine)
}

fn expand_kinds(steps: impl Iterator<Item = (ClockKind, Change)>) -> Vec<(Clock, Change)> {
    steps.flat_map(|(kind, change)| kernel_clocks(kind).iter().map(move |clock| (*clock, change))).collect()
}

fn apply_changes(
    site: &dyn Deployment,
    host: &str,
    process: ProcessId,
    changes: &[(Clock, Change)],
) -> Result<(), Error> {
    if changes.is_empty() {
        return Ok(());
    }
    site.clocks()?.skew(host, process, changes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn skew(clocks: Clocks, change: ClockChange) -> ActiveSkew {
        ActiveSkew { clocks, change, problems: Vec::new(), sabotaged: false }
    }

    #[test]
    fn overlapping_skews_combine() {
        let rate = skew(Clocks::All, ClockChange::Rate(-500_000));
        let jump = skew(Clocks::All, ClockChange::Jump(7));
        let freeze = skew(Clocks::Monotonic, ClockChange::Freeze);
        let all = [rate.clone(), jump.clone(), rate.clone(), freeze];
        assert_eq!((ppm(&all, ClockKind::Wall), ppm(&all, ClockKind::Monotonic)), (-750_000.0, -1e6));
        assert_eq!(change_to_inject(jump.change, ClockKind::Wall, &all[..2]), Change::Jump(7));
        assert_eq!(change_to_inject(rate.change, ClockKind::Wall, &all[..3]), Change::Rate(-750_000.0));
        assert_eq!(
            change_to_heal(ClockChange::Freeze, ClockKind::Monotonic, &all[..3]),
            Some(Change::Rate(-750_000.0))
        );
        assert_eq!(change_to_heal(jump.change, ClockKind::Wall, &all[..1]), Some(Change::Jump(-7)));
        assert_eq!(
            change_to_heal(jump.change, ClockKind::Monotonic, &all[..1]),
            None,
            "a monotonic clock cannot go back"
        );
        assert_eq!(change_to_heal(rate.change, ClockKind::Wall, &[]), Some(Change::Reset));
    }

    #[test]
    fn latest_strobe_wins() {
        let strobe = |by| ClockChange::Strobe { by, every: Duration::from_millis(1) };
        let all = [skew(Clocks::Wall, strobe(5)), skew(Clocks::Wall, strobe(9))];
        assert_eq!(combined(&all, ClockKind::Wall).unwrap().strobe, Some((1, 9, Duration::from_millis(1))));
        assert_eq!(combined(&all, ClockKind::Monotonic), None);
        let left = change_to_heal(strobe(9), ClockKind::Wall, &all[..1]);
        assert_eq!(left, Some(Change::Strobe { by: 5, every: Duration::from_millis(1) }));
        let jumped = [skew(Clocks::Wall, ClockChange::Jump(1))];
        let left = change_to_heal(strobe(9), ClockKind::Wall, &jumped);
        assert_eq!(left, Some(Change::Strobe { by: 0, every: Duration::from_millis(1) }));
    }
}
