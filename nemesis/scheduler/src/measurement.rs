//! The result of verifying a fault.

use std::collections::BTreeMap;

use duress_core::history::Host;
use duress_fault::DiskFault;
use smol_str::{SmolStr, format_smolstr};

/// The calls that a disk fault concerns.
pub fn affected_calls(fault: DiskFault) -> &'static str {
    match fault {
        DiskFault::Slow(_) => "reads, writes or syncs",
        DiskFault::Full => "writes or allocations",
        DiskFault::ReadOnly | DiskFault::BitFlip => "changes",
        DiskFault::ReadError => "reads",
        DiskFault::WriteError => "writes",
        DiskFault::SyncFails | DiskFault::SyncLies => "syncs",
    }
}

/// The measurements of one stage of a fault.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FaultFindings {
    /// The observations that contradict the expected state.
    pub problems: Vec<String>,
    /// The observations that confirm the expected state.
    pub confirmed: Vec<String>,
    /// The metrics for the history.
    pub metrics: BTreeMap<SmolStr, f64>,
}

impl FaultFindings {
    /// Records an observation and whether it matches the expected state.
    pub fn record(&mut self, (description, matches): (String, bool)) {
        if matches { &mut self.confirmed } else { &mut self.problems }.push(description);
    }

    /// Records that a fault met none of the target's calls or connections. Call this after all other observations.
    pub fn record_idle(&mut self, description: String) {
        if self.problems.is_empty() {
            self.metrics.insert("idle".into(), 1.0);
        }
        self.problems.push(description);
    }

    /// Like [`record_idle`](Self::record_idle), for a disk fault. A delay of the whole disk stays verified: scenarios
    /// use it to widen a race that need not occur in every run.
    pub fn record_idle_disks(&mut self, hosts: &[Host], fault: DiskFault, files: Option<&str>) {
        let scope = files.map(|glob| format!(" on `{glob}`")).unwrap_or_default();
        let fact = format!("{} made no {}{scope} while it was active", hosts.join(", "), affected_calls(fault));
        match (fault, files) {
            (DiskFault::Slow(_), None) if self.problems.is_empty() => {
                self.metrics.insert("idle".into(), 1.0);
                self.confirmed.push(fact);
            }
            _ => self.record_idle(format!("{fact}; raise `duration`, or restart the node during the fault")),
        }
    }

    /// Records a metric of a host.
    pub fn add_metric(&mut self, name: &str, host: &str, value: f64) {
        self.metrics.insert(format_smolstr!("{name}_{host}"), value);
    }

    /// Whether there is no problem and at least one confirmation. Without any, the fault hit nothing.
    pub fn is_verified(&self) -> bool {
        self.problems.is_empty() && !self.confirmed.is_empty()
    }

    /// Describes the problems or, if there are none, the confirmations.
    pub fn description(&self) -> String {
        match (&self.problems[..], &self.confirmed[..]) {
            ([], []) => "the fault affected no hosts or links".into(),
            ([], confirmed) => confirmed.join(", "),
            (problems, _) => problems.join(", "),
        }
    }
}
