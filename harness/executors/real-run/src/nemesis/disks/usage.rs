//! Evidence about the target's own files: whether its data and calls meet a fault, and what a power loss destroyed.

use duress_core::history::fault_details::{FaultDetails, UndoneChange};
use duress_core::history::{EventKind, Evidence, Host, Stage};
use duress_deploy_api::disks::{DiskCounters, LossReport};
use duress_fault::{DiskFault, HostFault};
use duress_scheduler::{FaultCommand, FaultFindings};

use super::super::{InjectedFault, Nemesis};
use super::DiskFaultState;
use crate::RunError;

/// After this many successful operations a target that stores anything has written to its disks.
const MIN_OPERATIONS: u64 = 20;

/// The count of a node's own calls that grows while they meet a fault of the whole disk.
pub(super) fn calls_met(fault: DiskFault, counters: &DiskCounters) -> u64 {
    match fault {
        DiskFault::Slow(_) => counters.slowed,
        // A node that has reserved its space passes this test without a failed call.
        DiskFault::Full => counters.no_space + counters.writes,
        DiskFault::ReadOnly => counters.read_only,
        DiskFault::ReadError => counters.reads_failed,
        DiskFault::WriteError | DiskFault::SyncFails => counters.syncs_failed,
        DiskFault::SyncLies => counters.syncs_lied,
        // This fault changes the node's data, not its calls.
        DiskFault::BitFlip => counters.bits_flipped,
    }
}

impl Nemesis {
    /// Refutes the first power loss of each node that keeps state outside its disk. A node may read that state back as
    /// late as the final reads.
    pub(crate) async fn check_outside_state(&self) -> Result<(), RunError> {
        let state = self.state.lock().await;
        for host in &self.cluster.node_names {
            let losses = state.disks.losses.keys().filter(|(_, lost)| lost == host);
            let Some(fault) = losses.map(|(number, _)| *number).min() else { continue };
            let disk = self.disk(host)?;
            let paths = self.on_site(move || disk.outside_state()).await??;
            if !paths.is_empty() {
                let what = format!(
                    "{host} keeps its state in {}; a power loss reaches only the data directory ({{data}}, or a Compose \
                     volume)",
                    paths.join(", ").escape_debug()
                );
                let measured = [("unused_disks".into(), 1.0)].into();
                let evidence = Evidence { fault, stage: Stage::End, proven: false, what, measured };
                self.cluster.scheduler.execute(&FaultCommand::Evidence(evidence));
            }
        }
        Ok(())
    }

    /// Notes how much the nodes wrote before the workload. Those writes stay as volatile as later ones, but they do
    /// not show that the workload's data is on the disks.
    pub(crate) async fn note_startup_writes(&self) {
        self.state.lock().await.disks.at_start = self.modifications();
    }

    /// The modifications of all disks so far.
    pub(super) fn record_undone_changes(&self, fault: u64, host: &Host, loss: &LossReport) {
        let mut undone = Vec::new();
        for lost in &loss.paths {
            undone.push(UndoneChange::new(host.clone(), lost.path.as_str().into(), lost.to_string().into()));
        }
        if !undone.is_empty() {
            let details = FaultDetails::of_undone_changes(fault, undone);
            self.cluster.recorder.record(EventKind::Fact(details.to_fact(host.clone())));
        }
    }

    fn modifications(&self) -> u64 {
        let disks = (0..self.cluster.node_names.len()).filter_map(|node| self.cluster.disks.get(node));
        disks.map(|disk| disk.modifications()).sum()
    }

    /// Rejects a fault whose disks hold none of the target's data: our probes would show it, but it tests nothing.
    pub(super) fn check_usage(
        &self,
        active: &InjectedFault,
        fault: HostFault,
        state: &DiskFaultState,
        findings: &mut FaultFindings,
    ) -> Result<(), RunError> {
        let hosts = &active.resolved.hosts;
        let power_loss = matches!(fault, HostFault::PowerLoss { .. });
        let mut unused = Vec::new();
        for host in hosts {
            let disk = self.disk(host)?;
            if disk.modifications() == 0 && (power_loss || disk.counters().reads == 0) {
                unused.push(host.as_str());
            }
        }
        let scheduled = !self.cluster.is_manual;
        let why = if !unused.is_empty() {
            format!("{} wrote nothing to the faulty disk", unused.join(", "))
        } else if power_loss
            && scheduled
            && self.progress.snapshot().ok >= MIN_OPERATIONS
            && self.modifications() == state.at_start
        {
            unused.extend(hosts.iter().map(Host::as_str));
            "no node has written to its faulty disk since the workload started".into()
        } else {
            if let (HostFault::Disk(fault), Some(&met)) = (fault, state.calls_met.get(&active.number)) {
                findings.metrics.insert("calls_matched".into(), met as f64);
                if met == 0 {
                    findings.record_idle_disks(hosts, fault, None);
                }
            }
            return Ok(());
        };
        findings
            .problems
            .push(format!("{why}; the disk covers only a node's data directory ({{data}}, or a Compose volume)"));
        findings.metrics.insert("unused_disks".into(), unused.len() as f64);
        Ok(())
    }
}

/// Adds the paths that a power loss changed to its evidence. The checker `faults-proven` quotes them.
pub(super) fn report_losses(active: &InjectedFault, state: &DiskFaultState, findings: &mut FaultFindings) {
    let report_of = |host: &Host| state.losses.get(&(active.number, host.clone()));
    let reports: Vec<(&Host, &LossReport)> =
        active.resolved.hosts.iter().filter_map(|host| Some((host, report_of(host)?))).collect();
    let total = |field: fn(&LossReport) -> u64| reports.iter().map(|(_, report)| field(report)).sum::<u64>() as f64;
    findings.metrics.insert("bytes_reordered".into(), total(|report| report.reordered));
    let describe = |(host, report): &(&Host, &LossReport)| {
        let mut paths: Vec<String> = report.paths.iter().map(ToString::to_string).collect();
        paths.extend((report.omitted > 0).then(|| format!("and {} more", report.omitted)));
        (!paths.is_empty()).then(|| format!("{host}: {}", paths.join(", ")))
    };
    let lost: Vec<String> = reports.iter().filter_map(describe).collect();
    if !lost.is_empty() {
        let losses = format!("lost unsynced changes: {}", lost.join("; "));
        // Long evidence is cut at its end, so a problem comes first and otherwise the paths do.
        match (findings.problems.last_mut(), findings.confirmed.first_mut()) {
            (Some(problem), _) => *problem = format!("{problem}; {losses}"),
            (None, Some(confirmation)) => *confirmation = format!("{losses}; {confirmation}"),
            (None, None) => return,
        }
        findings.metrics.insert("paths_lost".into(), total(|report| report.paths.len() as u64 + report.omitted));
    }
}
