//! Injects the faults that change a node's data directory for good: wipes, restores and damage.

mod copies;

use std::collections::HashMap;
use std::sync::Arc;

use duress_core::history::{Host, Stage};
use duress_deploy_api::data::{DataOperation, DataReport, FileDamage};
use duress_deploy_api::{ErrorKind, ProcessState};
use duress_fault::{Damage, DataFault, HostFault};

use super::{FaultFindings, FaultState, InjectedFault, Nemesis, blocking};
use crate::RunError;
use crate::cluster::DataChange;

/// Why a wipe or a restore of a directory without files is not verified.
const UNUSED: &str = "the data directory ({data}, or a Compose volume) has no files";

/// The result of changing a directory. The inner error leaves a fault unverified, and the outer one ends the run.
type Outcome<T> = Result<Result<T, String>, RunError>;

/// The state of the data faults.
#[derive(Default)]
pub(super) struct DataFaultState {
    /// The measurements taken during each injection, before the node could change its files again.
    evidence: HashMap<u64, FaultFindings>,
    pub(super) copies: copies::Copies,
}

impl Nemesis {
    pub(super) async fn inject_data_fault(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: &DataFault,
        state: &mut FaultState,
        real: bool,
    ) -> Result<(), RunError> {
        if kills(fault) {
            self.inject_process_fault(&active.resolved, HostFault::Kill, state, real).await?;
        }
        let number = active.number;
        let mut findings = FaultFindings::default();
        let copies = state.data.copies.take(number);
        for host in &active.resolved.hosts {
            let outcome = match fault {
                _ if !real => Err("the data directory is unchanged".into()),
                DataFault::Wipe => self.wipe(host, &mut findings).await?,
                DataFault::Restore { age } => self.restore(host, &copies, *age, &mut findings).await?,
                DataFault::Damage { files, how } => {
                    let seed = self.seed_of("damage", number, host).0;
                    self.damage(
                        host,
                        DataOperation::Damage { files: files.to_string(), how: file_damage(*how), seed },
                        state,
                    )
                    .await?
                }
            };
            match outcome {
                Ok(seen) => findings.confirmed.push(format!("{host}: {seen}")),
                Err(problem) => findings.problems.push(format!("{host}: {problem}")),
            }
        }
        state.data.evidence.insert(number, findings);
        self.discard(copies).await;
        Ok(())
    }

    /// Restarts the nodes of a wipe or a restore. The data stays as it is.
    pub(super) async fn heal_data_fault(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: &DataFault,
        state: &mut FaultState,
    ) -> Result<(), RunError> {
        state.data.evidence.remove(&active.number);
        if kills(fault) { self.heal_process_fault(&active.resolved, HostFault::Kill, state).await } else { Ok(()) }
    }

    /// Verifies one stage of a data fault.
    pub(super) async fn measure_data(
        self: &Arc<Self>,
        active: &InjectedFault,
        fault: &DataFault,
        state: &FaultState,
        stage: Stage,
    ) -> FaultFindings {
        let mut findings = state.data.evidence.get(&active.number).cloned().unwrap_or_default();
        if kills(fault) {
            let processes = self.measure_processes(active, HostFault::Kill, state, stage).await;
            findings.confirmed.extend(processes.confirmed);
            findings.problems.extend(processes.problems);
        }
        findings
    }

    /// Gives a stopped node the empty directory of a new member, and describes the result.
    pub(super) async fn wipe_data(&self, host: &Host) -> Outcome<String> {
        Ok(match self.change_data(host, DataOperation::Wipe).await? {
            Ok(_) => {
                self.cluster.set_data_change(self.node(host)?, None);
                Ok(format!("the data directory of {host} is empty"))
            }
            Err(problem) => Err(format!("cannot wipe the data of {host}: {problem}")),
        })
    }

    async fn wipe(&self, host: &Host, findings: &mut FaultFindings) -> Outcome<String> {
        let earlier = self.cluster.set_data_change(self.node(host)?, Some(DataChange::Wiped));
        Ok(self.change_data(host, DataOperation::Wipe).await?.and_then(|DataReport { before, .. }| {
            findings.add_metric("bytes_wiped", host, before.bytes as f64);
            match before.files {
                0 if earlier.is_none() => Err(UNUSED.into()),
                _ => Ok(format!("the data directory is empty ({before} removed)")),
            }
        }))
    }

    async fn damage(&self, host: &Host, operation: DataOperation, state: &FaultState) -> Outcome<String> {
        // The node may exit as soon as it resumes, so the reason is recorded first.
        let node = self.node(host)?;
        let earlier = self.cluster.set_data_change(node, Some(DataChange::Damaged));
        let report = self.change_while_paused(host, operation, state).await?;
        if report.is_err() {
            self.cluster.set_data_change(node, earlier);
        }
        Ok(report.and_then(|report| report.damage.ok_or_else(|| "no file was damaged".into())))
    }

    /// Pauses all processes of a node for an operation, which therefore sees the files as a crash would leave them.
    async fn change_while_paused(
        &self,
        host: &Host,
        operation: DataOperation,
        state: &FaultState,
    ) -> Outcome<DataReport> {
        if state.processes.is_paused(host) {
            return self.change_data(host, operation).await;
        }
        let set_paused = |paused| {
            let cluster = self.cluster.clone();
            let host = host.clone();
            blocking(move || {
                let process = cluster.process(&host);
                // The process may exit at any time, for example in a crash loop.
                let exited = || process.is_some_and(|process| process.state() == ProcessState::Gone);
                cluster.set_paused(&host, paused).or_else(|error| if exited() { Ok(()) } else { Err(error) })
            })
        };
        let stalled = self.lift_stall(host, std::time::Duration::ZERO, state).await?;
        let report = match set_paused(true).await? {
            Ok(()) => self.change_data(host, operation).await,
            Err(error) => Ok(Err(error.to_string())),
        };
        self.restore_stalls(stalled.into_iter().collect(), state).await?;
        set_paused(false).await??;
        report
    }

    async fn change_data(&self, host: &Host, operation: DataOperation) -> Outcome<DataReport> {
        let cluster = self.cluster.clone();
        let host = host.clone();
        match blocking(move || cluster.site.change_data(&host, &cluster.data_path(&host), &operation)).await? {
            Err(error) if error.kind == ErrorKind::Lost => Err(error.into()),
            report => Ok(report.map_err(|error| error.to_string())),
        }
    }
}

/// Whether a fault keeps its nodes down until it is healed.
pub(super) fn kills(fault: &DataFault) -> bool {
    !matches!(fault, DataFault::Damage { .. })
}

fn file_damage(damage: Damage) -> FileDamage {
    match damage {
        Damage::BitFlip => FileDamage::BitFlip,
        Damage::Truncate => FileDamage::Truncate,
        Damage::Delete => FileDamage::Delete,
    }
}
