//! Checks that a run reached its end, and that the target served again before that.

use std::cell::LazyCell;

use duress_core::history::commands::{CommandKind, CommandRecord};
use duress_core::history::{Outcome, Phase};

use crate::checker::{Checker, Settings};
use crate::evidence::{Evidence, Examination};
use crate::obligation::Obligation;
use crate::report::{Class, Report, Verdict};
use crate::run::{Run, RunView};
use crate::text;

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

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, settings: &Settings) -> Examination {
        self.examine_view(&run.into(), settings)
    }

    fn examine_view(&self, run: &RunView<'_>, _: &Settings) -> Examination {
        let interrupted = (!run.foreign && !run.complete)
            .then(|| format!("The run was interrupted after {}, so its history is incomplete.", run.end));
        let unrecovered = recovery_failure(run)
            .map(|failure| format!("The final state is unknown: all faults were healed, but {failure}."));
        Examination::silent(self.name())
            .with(Evidence::new(Obligation::Complete, interrupted))
            .with(Evidence::new(Obligation::Recovery, unrecovered).with_class(Class::Unavailable))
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
    let failed = finals.map(|one| (one.outcome != Outcome::Ok).then_some(1)).sum::<Option<usize>>()?;
    (failed > 0).then(|| format!("none of {} succeeded", text::count(failed, "final operation")))
}

/// Returns an `unknown` report if the run ended early or the target did not recover after healing. Returns `None`
/// otherwise, and for other tools' histories, which do not record this.
pub fn unfinished(run: &Run<'_>) -> Option<Report> {
    unfinished_view(&run.into())
}

#[doc(hidden)]
pub fn unfinished_view(run: &RunView<'_>) -> Option<Report> {
    let report = Completion.examine_view(run, &Settings::default()).into_report();
    (report.verdict != Verdict::Valid).then_some(report)
}
