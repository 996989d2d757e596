//! Checks that a run reached its end, and that the target served again before that.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use duress_core::history::commands::{CommandKind, CommandRecord};
use duress_core::history::{Host, OperationRef, Outcome, Phase};

use crate::checker::Reads;
use crate::checker::{Checker, Settings};
use crate::evidence::Evidence;
use crate::obligation::Obligation;
use crate::recovery::was_served;
use crate::report::Report;
use crate::run::{Run, RunView};
use crate::runner::run_checker;
use crate::verdict::{Class, Verdict};
use crate::{recovery, text};

/// The `complete` checker. Other tools' histories pass, because they do not record how a run ended.
pub(crate) struct Completion;

impl Checker for Completion {
    fn name(&self) -> &'static str {
        "complete"
    }

    fn about(&self) -> &'static str {
        "the run reached its end, and the target recovered: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Complete, Obligation::Recovery]
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        let interrupted = (!run.foreign && !run.complete)
            .then(|| format!("The run was interrupted after {}, so its history is incomplete.", run.end));
        let unrecovered = recovery_failure(run)
            .map(|failure| format!("The final state is unknown: all faults were healed, but {failure}."));
        let mut examination = Report::silent(self.name()).with(Evidence::new(Obligation::Complete, interrupted));
        if run.foreign {
            return examination.with(Evidence::new(Obligation::Recovery, None));
        }
        for caveat in recovery::caveats(run.events) {
            examination.caveats.push(caveat);
        }
        if unrecovered.is_some()
            && let Some(node) = refuses_probes(run)
        {
            let reason = format!(
                "{node} serves other operations, but has refused the probe from the start. Set `target.client.probe`."
            );
            return examination.with(Evidence::new(Obligation::Recovery, Some(reason)));
        }
        let unrecovered = unrecovered.or(recovery::outage(run.events).map(|outage| outage.summary));
        examination
            .with(Evidence::new(Obligation::Recovery, unrecovered).with_class(Class::Unavailable))
            .with(Evidence::new(Obligation::Drained, recovery::backlog(run.events)))
    }
}

/// How the target failed to recover in a complete run, if it did.
fn recovery_failure(run: &RunView<'_>) -> Option<String> {
    if run.foreign || !run.complete {
        return None;
    }
    // Recovery cannot be assessed without phases.
    run.phases.iter().find(|(phase, ..)| matches!(phase, Phase::Main | Phase::Recovery))?;
    let Some((.., last)) = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final) else {
        return Some("some nodes did not recover".into());
    };
    // Test commands have their own checker. One that fails or hangs does not show that the service is down.
    let has_commands = LazyCell::new(|| !CommandRecord::all(run.events).is_empty());
    let finals = (run.invoked_before(last + 1)..run.operation_count())
        .map(|at| run.operation(at))
        .filter(|one| !(CommandKind::named(one.op.name()).is_some() && *has_commands));
    let failed = finals.map(|one| (!was_served(one.outcome, one.error_name())).then_some(1)).sum::<Option<usize>>()?;
    (failed > 0).then(|| format!("none of {} succeeded", text::count(failed, "final operation")))
}

/// A node that never accepted the probe, even before any fault, as a read-only standby does not. That is no outage.
fn refuses_probes<'r>(run: &RunView<'r>) -> Option<&'r Host> {
    let first_fault = run.faults.iter().filter_map(|fault| fault.start).min().unwrap_or(run.end);
    let mut probes: BTreeMap<&Host, Vec<OperationRef<'_>>> = BTreeMap::new();
    for probe in run.operations().filter(|one| one.op.is_probe() && one.completed_at().is_some()) {
        probes.entry(&probe.client?.node).or_default().push(probe);
    }
    for (node, own) in probes {
        let first = own.first()?;
        let last = own.last()?;
        let is_constant = own.iter().all(|one| one.outcome != Outcome::Ok) && first.error == last.error;
        // State machines are not probed during the main phase, and may refuse the first probe while they elect a leader.
        let was_retried = own.iter().any(|one| run.phase_at(one.invoked.index as usize) == Phase::Main);
        if is_constant
            && was_retried
            && first.completed_at() < Some(first_fault)
            && run.confirmed().any(|(_, one)| one.node == Some(node))
        {
            return Some(node);
        }
    }
    None
}

/// Returns an `unknown` report if the run ended early or the target did not recover after healing. Returns `None`
/// otherwise, and for other tools' histories, which do not record this.
pub fn unfinished<'a>(run: impl Into<RunView<'a>>) -> Option<Report> {
    let report = run_checker(&Completion, run, &Settings::default());
    (report.verdict != Verdict::Valid).then_some(report)
}
