//! Chooses the final operations to repeat: reads that miss a write, lists of pending jobs that are not empty, and reads of
//! leases that have not expired.

use std::collections::BTreeMap;

use duress_catalog::lost_writes::{Ledger, Tracking};
use duress_core::history::{EventKind, Host, Op, Outcome, Phase, Process, Value};
use duress_core::plugin::WorkloadScope;
use duress_lifecycle::WriteTracker;
use duress_standard_workloads::{jobs, lease};

pub(super) struct Tracker {
    ledger: Ledger,
    /// The scope of the job-queue workload, if the scenario has it.
    jobs: Option<WorkloadScope>,
    /// The scope of the lease workload, if the scenario has it.
    leases: Option<WorkloadScope>,
    is_final: bool,
    /// The node of each final request for the pending jobs or for a lease that is in progress.
    requests: BTreeMap<Process, Host>,
    /// For each node and key, the last such request unless its reply was empty, and the number of its elements.
    unfinished: BTreeMap<(Host, Option<Value>), (Op, usize)>,
}

impl Tracker {
    pub(super) fn new(workloads: &[(WorkloadScope, Option<Tracking>)]) -> Tracker {
        let scope = |name| workloads.iter().map(|(scope, _)| scope).find(|scope| scope.workload == name).cloned();
        Tracker {
            ledger: Ledger::new(workloads),
            jobs: scope(jobs::NAME),
            leases: scope(lease::NAME),
            is_final: false,
            requests: BTreeMap::new(),
            unfinished: BTreeMap::new(),
        }
    }

    fn reads_lease(&self, op: &Op) -> bool {
        op.f.is_read() && self.leases.as_ref().is_some_and(|scope| scope.contains(op))
    }

    /// Whether an operation is repeated until its reply is empty.
    fn must_become_empty(&self, op: &Op) -> bool {
        let lists_pending = op.name() == jobs::PENDING && self.jobs.as_ref().is_some_and(|scope| scope.contains(op));
        lists_pending || self.reads_lease(op)
    }
}

impl WriteTracker for Tracker {
    fn record(&mut self, event: &EventKind) {
        self.is_final |= matches!(event, EventKind::Phase { phase: Phase::Final });
        match event {
            EventKind::Invoke(invocation) if self.must_become_empty(&invocation.op) => {
                let client = invocation.client.as_ref().filter(|_| self.is_final);
                self.requests.extend(client.map(|client| (invocation.process, client.node.clone())));
            }
            EventKind::Complete(completion) if self.must_become_empty(&completion.op) => {
                let Some(node) = self.requests.remove(&completion.process) else { return };
                let place = (node, completion.op.key.clone());
                let count = match self.reads_lease(&completion.op) {
                    true => usize::from(!completion.result.is_nil()),
                    false => completion.result.as_elements().unwrap_or_default().len(),
                };
                match (completion.outcome, count) {
                    (Outcome::Ok, 0) => self.unfinished.remove(&place),
                    (Outcome::Ok, _) => self.unfinished.insert(place, (completion.op.clone(), count)),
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
