//! Chooses the final operations to repeat: reads that miss a write, and lists of pending jobs that are not empty.

use std::collections::BTreeMap;

use duress_catalog::lost_writes::{Ledger, Tracking};
use duress_core::history::{EventKind, Host, Op, Outcome, Phase, Process, Value};
use duress_core::plugin::WorkloadScope;
use duress_lifecycle::WriteTracker;
use duress_standard_workloads::jobs;

pub(super) struct Tracker {
    ledger: Ledger,
    /// The scope of the job-queue workload, if the scenario has it.
    jobs: Option<WorkloadScope>,
    is_final: bool,
    /// The node of each final request for the pending jobs that is in progress.
    requests: BTreeMap<Process, Host>,
    /// For each node and key, the last such request unless its reply was empty, and the number of jobs in it.
    unfinished: BTreeMap<(Host, Option<Value>), (Op, usize)>,
}

impl Tracker {
    pub(super) fn new(workloads: &[(WorkloadScope, Option<Tracking>)]) -> Tracker {
        Tracker {
            ledger: Ledger::new(workloads),
            jobs: workloads.iter().map(|(scope, _)| scope).find(|scope| scope.workload == jobs::NAME).cloned(),
            is_final: false,
            requests: BTreeMap::new(),
            unfinished: BTreeMap::new(),
        }
    }

    fn lists_pending(&self, op: &Op) -> bool {
        op.name() == jobs::PENDING && self.jobs.as_ref().is_some_and(|scope| scope.contains(op))
    }
}

impl WriteTracker for Tracker {
    fn record(&mut self, event: &EventKind) {
        self.is_final |= matches!(event, EventKind::Phase { phase: Phase::Final });
        match event {
            EventKind::Invoke(invocation) if self.lists_pending(&invocation.op) => {
                let client = invocation.client.as_ref().filter(|_| self.is_final);
                self.requests.extend(client.map(|client| (invocation.process, client.node.clone())));
            }
            EventKind::Complete(completion) if self.lists_pending(&completion.op) => {
                let Some(node) = self.requests.remove(&completion.process) else { return };
                let place = (node, completion.op.key.clone());
                match (completion.outcome, completion.result.as_elements().unwrap_or_default()) {
                    (Outcome::Ok, []) => self.unfinished.remove(&place),
                    (Outcome::Ok, jobs) => self.unfinished.insert(place, (completion.op.clone(), jobs.len())),
                    _ => {
                        let known = self.unfinished.get(&place).map_or(0, |(_, jobs)| *jobs);
                        self.unfinished.insert(place, (completion.op.clone(), known))
                    }
                };
            }
            _ => self.ledger.record(event),
        }
    }

    /// A job that has not run yet is both missing and pending.
    fn backlog(&self) -> u64 {
        self.ledger.backlog().max(self.unfinished.values().map(|(_, jobs)| *jobs as u64).sum())
    }

    fn stale_reads(&self) -> Vec<(Host, Op)> {
        // A read follows each list of pending jobs anyway.
        let mut reads = self.ledger.stale_reads();
        reads.retain(|(node, op)| !self.unfinished.contains_key(&(node.clone(), op.key.clone())));
        reads.extend(self.unfinished.iter().map(|((node, _), (op, _))| (node.clone(), op.clone())));
        reads
    }
}
