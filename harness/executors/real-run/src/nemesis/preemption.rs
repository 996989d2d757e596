//! Preempts threads at an instruction. The evidence is the number of the target's own threads that were held.

use std::collections::HashMap;

use duress_core::history::Stage;
use duress_deploy_api::DirectAccess;
use duress_deploy_api::traps::{Executions, PreemptionCounts, PreemptionPoint};
use duress_fault::Preemption;

use super::{FaultFindings, InjectedFault, Nemesis};
use crate::RunError;

/// The counts of each healed fault.
pub(super) type PreemptionState = HashMap<u64, PreemptionCounts>;

impl Nemesis {
    fn simulator(&self) -> Result<&dyn DirectAccess, RunError> {
        let access = self.cluster.site.direct_access();
        access.ok_or_else(|| RunError::Harness("this backend cannot preempt threads".into()))
    }

    pub(super) fn start_preempting(
        &self,
        active: &InjectedFault,
        fault: Preemption,
        real: bool,
    ) -> Result<(), RunError> {
        if !real {
            return Ok(());
        }
        let point = PreemptionPoint {
            id: active.number,
            hosts: active.resolved.hosts.clone(),
            code: fault.code.map(Into::into),
            within: fault.within.map(Into::into),
            max_hold: fault.by,
            executions: fault.nth.map_or(Executions::Share(fault.share.parts()), Executions::Nth),
        };
        Ok(self.simulator()?.set_preemption(point)?)
    }

    pub(super) fn stop_preempting(&self, active: &InjectedFault, state: &mut PreemptionState) -> Result<(), RunError> {
        state.insert(active.number, self.simulator()?.clear_preemption(active.number)?);
        Ok(())
    }
}

/// Only the evidence of the heal says whether a thread was held.
pub(super) fn measure(
    active: &InjectedFault,
    fault: Preemption,
    state: &PreemptionState,
    stage: Stage,
) -> FaultFindings {
    let mut findings = FaultFindings::default();
    let hosts = active.resolved.hosts.join(", ");
    let code = fault.place();
    let Some(counts) = state.get(&active.number).filter(|_| stage == Stage::End) else {
        findings.confirmed.push(format!("the preemption point is set on {hosts}"));
        return findings;
    };
    let PreemptionCounts { processes, executions, preemptions } = *counts;
    findings.metrics.insert("preemptions".into(), preemptions as f64);
    if processes == 0 {
        findings.record_idle(format!("no process of {hosts} has {code}"));
    } else if preemptions == 0 {
        findings.record_idle(format!("no thread of {hosts} was held in {executions} executions of {code}"));
    } else {
        findings.confirmed.push(format!("a thread was held at {preemptions} of {executions} executions"));
    }
    findings
}
