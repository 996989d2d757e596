//! Adapts a checking function to the checker trait.

use duress_checker_api::{Initial, Judge, Report, Run, Settings, Verdict, excerpt, of_the_workload};
use duress_core::history::Operation;

use crate::findings::Findings;

/// A checker defined by a name and a function.
pub(crate) struct Judgement {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) judge: fn(&Run<'_>, &Settings) -> Result<Findings, Unfit>,
}

/// The location of the first input that a checker cannot interpret, and the reason.
pub(crate) struct Unfit {
    pub(crate) place: String,
    pub(crate) why: String,
}

impl Unfit {
    pub(crate) fn new(operation: &Operation, why: impl Into<String>) -> Unfit {
        Unfit { place: operation.invoked.place(), why: why.into() }
    }

    /// The error for an operation with an unsupported function.
    pub(crate) fn function(operation: &Operation, known: &str) -> Unfit {
        Unfit::new(operation, format!("it is a {}, and only {known} are known", operation.op.f))
    }
}

/// Checkers that support both a given and an unknown initial state.
const TAKE_ANY: [&str; 7] =
    ["set-final", "set-full", "total-queue", "exactly-once-queue", "counter-bounds", "bank", "bank-overdraft"];

/// Checkers that support only a given initial state.
const TAKE_GIVEN: [&str; 14] = [
    "bank-bounds",
    "causal",
    "causal-per-key",
    "causal-register",
    "long-fork",
    "monotonic-reads",
    "monotonic-writes",
    "pn-counter",
    "read-your-writes",
    "sequential",
    "sequential-per-key",
    "session",
    "staleness",
    "writes-follow-reads",
];

impl Judge for Judgement {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn heeds(&self, initial: &Initial) -> bool {
        match initial {
            Initial::Usual => true,
            Initial::Any => TAKE_ANY.contains(&self.name),
            Initial::Given(_) => TAKE_ANY.contains(&self.name) || TAKE_GIVEN.contains(&self.name),
        }
    }

    fn judge(&self, history: &Run<'_>, settings: &Settings) -> Report {
        of_the_workload(history, |history| {
            let unsure = history.unsure_of_the_first();
            match (self.judge)(unsure.as_ref().unwrap_or(history), settings) {
                Ok(findings) => {
                    let report = findings.report(self.name);
                    // Operations missing from an excerpt cannot change a bank's total or shrink a set.
                    let open = match self.name {
                        "bank" | "bank-overdraft" => false,
                        "set-final" | "set-full" => settings.initial != Initial::Any,
                        _ => true,
                    };
                    let unseen = history.excerpt && open && report.verdict == Verdict::Invalid;
                    if unseen { excerpt::doubt(report, "operations") } else { report }
                }
                Err(Unfit { place, why }) => Report::unfit(self.name, &place, &why),
            }
        })
    }
}
