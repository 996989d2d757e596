//! Checks that a workload's operations took effect. A target that never acknowledged an update has nothing to lose, and
//! an operation that never succeeds exercises nothing.

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Report, Run, RunView, Settings, stored_keys, text};
use duress_core::history::{Function, OpRef, OperationRef, Outcome};
use duress_core::plugin::WorkloadScope;

use crate::load::is_declined;

/// The number of attempts after which an operation must have succeeded, even if the target merely declines it.
const MAX_DECLINED_ATTEMPTS: usize = 50;

/// The `updates` checker for one workload.
#[derive(Clone, Debug)]
pub struct Updates {
    /// The workload's operations.
    pub scope: WorkloadScope,
    /// The functions of which any one must store data. Empty if the workload only reads.
    pub updates: Vec<&'static str>,
    /// The functions that must each succeed if they are invoked.
    pub required: Vec<&'static str>,
}

impl Updates {
    fn any_update(&self) -> Option<Obligation> {
        (!self.updates.is_empty()).then(|| Obligation::Updates { workload: self.scope.workload.to_string() })
    }

    fn each(&self, function: &str) -> Obligation {
        Obligation::Operation { workload: self.scope.workload.to_string(), function: function.into() }
    }

    /// The invocations of these functions. Read-only transactions count only if the workload has no others.
    fn attempts<'r>(
        &'r self,
        run: &'r RunView<'_>,
        names: &'r [&str],
    ) -> impl Iterator<Item = OperationRef<'r>> + Clone {
        let counts = move |op: OpRef<'_>| {
            // The register and watch workloads record a deletion as a write of nil.
            (names.contains(&op.name()) || (names == ["delete"] && *op.f == Function::Write && op.value.is_nil()))
                && !op.is_probe()
                && self.scope.contains(op)
                && (*op.f != Function::Txn || self.updates.is_empty() || stored_keys::written(op).next().is_some())
        };
        run.operations().filter(move |operation| counts(operation.op))
    }
}

impl Checker for Updates {
    fn name(&self) -> &'static str {
        "updates"
    }

    fn about(&self) -> &'static str {
        "some update and each kind of operation succeeded: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        self.any_update().into_iter().chain(self.required.iter().map(|function| self.each(function))).collect()
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        let any_update = self.any_update().map(|obligation| {
            let shortfall = failures(self.attempts(run, &self.updates))
                .map(|detail| format!("No update of the {} workload succeeded: {detail}.", self.scope.workload));
            Evidence::new(obligation, shortfall)
        });
        let each = self.required.iter().map(|function| {
            let attempts = self.attempts(run, std::slice::from_ref(function));
            let shortfall = failures(attempts.clone()).filter(|_| is_conclusive(attempts));
            let shortfall = shortfall.map(|detail| format!("No `{function}` succeeded: {detail}."));
            Evidence::new(self.each(function), shortfall)
        });
        any_update.into_iter().chain(each).fold(Report::silent(self.name()), Report::with)
    }
}

/// Whether failed attempts show that an operation cannot succeed. A correct target declines a few compare-and-sets.
fn is_conclusive<'r>(mut attempts: impl Iterator<Item = OperationRef<'r>> + Clone) -> bool {
    let count = attempts.clone().count();
    count >= MAX_DECLINED_ATTEMPTS || count > 0 && !attempts.any(is_declined)
}

/// Describes the attempts if none succeeded.
fn failures<'r>(attempts: impl Iterator<Item = OperationRef<'r>> + Clone) -> Option<String> {
    if attempts.clone().any(|operation| operation.outcome == Outcome::Ok) {
        return None;
    }
    let error = attempts.clone().find_map(|one| one.error_name());
    let error = error.map_or(String::new(), |error| format!(", the first with the error {error:?}"));
    Some(match attempts.count() {
        0 => "none was invoked".into(),
        count => format!("{}{error}", text::count(count, "attempt")),
    })
}
