//! The linearizability checker for any [`Object`].

pub(crate) mod calls;
pub(crate) mod decode;
mod excerpt;
mod explain;
mod partitions;
mod search;
pub(crate) mod shrink;

use std::time::Duration;

use duress_checker_api::initial::INITIAL;
use duress_checker_api::unclear::{Property, check_supported};
use duress_checker_api::{
    AnomalyKind, Budget, Checker, Deadline, Initial, Reads, Report, Run, RunView, Settings, Verdict, check_expanded,
    nil_reads, stored_keys,
};
use duress_core::history::{Function, OperationRef, Phase};
use duress_core::plugin::{Opt, Opts};

use self::calls::Partition;
use self::calls::TypedCalls;
use self::decode::read;
use crate::initial::with_initial;
use crate::object::Object;

/// The time for telling the kind of a violation. Without its reads, a history can be much harder to search.
const MAX_CLASSIFICATION_TIME: Duration = Duration::from_secs(2);

/// Checks the linearizability of an object's histories.
pub(crate) struct Linearizable<O>(pub O);

impl<O: Object + Copy + 'static> Checker for Linearizable<O> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn about(&self) -> &'static str {
        self.0.description()
    }

    fn supports(&self, _: &Initial) -> bool {
        true
    }

    fn options(&self) -> &'static [Opt] {
        &[INITIAL]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        with_initial(Box::new(Linearizable(self.0)), options)
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let run = &run.view();
        let workload = (!run.foreign).then(|| run.filter(|operation| !operation.op.is_probe()));
        let own = workload.as_ref().map_or(run, |(own, _)| own);
        let mut report = self.check_decoded(own, settings);
        if report.is_unsupported() {
            // The search for a violation before the unsupported operation edits copies of the history.
            return check_expanded(self.name(), Reads::Workload, run, settings, &|run| self.check_run(run, settings));
        }
        nil_reads::account(own, &mut report);
        report.cover_operations(own.operation_count());
        workload.inspect(|(_, indices)| report.renumber(indices));
        report
    }
}

impl<O: Object> Linearizable<O> {
    /// Decodes and checks a history.
    pub(crate) fn check_run(&self, history: &Run<'_>, settings: &Settings) -> Report {
        check_supported(history, settings, Property::Safety, &|history, settings| {
            self.check_decoded(&history.into(), settings)
        })
    }

    /// Checks a history without probes, unless an operation is unsupported.
    fn check_decoded(&self, history: &RunView<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        let report = self.search(history, settings);
        if report.verdict != Verdict::Invalid || history.phase_start(Phase::Final).is_none() {
            return report;
        }
        // If the violation needs no read before the final phase, it has damaged the stored state.
        let (updates, _) =
            history.filter(|one| !only_reads(one) || history.phase_at(one.invoked.index as usize) >= Phase::Final);
        let budget = Budget { time: deadline.remaining().min(MAX_CLASSIFICATION_TIME), ..settings.budget };
        match self.search(&updates, &Settings { budget, certify: false, ..settings.clone() }).verdict {
            Verdict::Invalid => report.with_kind(AnomalyKind::WRONG_STATE),
            Verdict::Valid => report.with_kind(AnomalyKind::named("wrong_read")),
            Verdict::Unknown => report,
        }
    }

    fn search(&self, history: &RunView<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        let read = match read(&self.0, history, &settings.initial) {
            Ok(read) => read,
            Err((location, reason)) => return Report::unsupported(self.0.name(), &location, &reason),
        };
        let calls: Vec<_> = read.parts.iter().map(|part| TypedCalls::new(&self.0, &part.entries)).collect();
        let parts = read.parts.iter().zip(&calls);
        let parts: Vec<_> =
            parts.map(|(part, calls)| Partition { key: &part.key, sources: &part.sources, calls }).collect();
        let mut report = partitions::check(self.0.name(), history, &parts, read.inner_reads, deadline, settings);
        report.set_metric("without_information", read.uninformative as f64);
        report
    }
}

fn only_reads(OperationRef { op, .. }: OperationRef<'_>) -> bool {
    match op.f {
        Function::Txn => stored_keys::written(op).next().is_none(),
        function => function.is_read() || function.name() == "contains",
    }
}
