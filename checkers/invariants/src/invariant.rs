//! Adapts a checking function to the checker trait.

use duress_checker_api::unclear::{Property, check_supported};
use duress_checker_api::{Checker, Initial, Reads, Report, Run, Settings, Verdict, excerpt, recovery};
use duress_core::history::{Operation, Phase};

use crate::findings::Findings;

/// A checker defined by a name and a function.
pub(crate) struct InvariantChecker {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    pub(crate) check: fn(&Run<'_>, &Settings) -> Result<Findings, UnsupportedInput>,
}

/// The location of the first input that a checker cannot interpret, and the reason.
pub(crate) struct UnsupportedInput {
    pub(crate) location: String,
    pub(crate) reason: String,
}

impl UnsupportedInput {
    pub(crate) fn new(operation: &Operation, reason: impl Into<String>) -> UnsupportedInput {
        UnsupportedInput { location: operation.invoked.location(), reason: reason.into() }
    }

    /// The error for an operation with an unsupported function.
    pub(crate) fn function(operation: &Operation, known: &str) -> UnsupportedInput {
        UnsupportedInput::new(
            operation,
            format!("unknown operation {}; supported operations are {known}", operation.op.f),
        )
    }
}

/// Checkers that support both a given and an unknown initial state.
const SUPPORT_ANY_INITIAL: [&str; 7] =
    ["set-final", "set-full", "total-queue", "exactly-once-queue", "counter-bounds", "bank", "bank-overdraft"];

/// Checkers that support only a given initial state.
const SUPPORT_GIVEN_INITIAL: [&str; 14] = [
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

/// The checkers for which an update may take effect at any time before the last read.
const AWAIT_FINAL_STATE: [&str; 5] = ["exactly-once-queue", "pn-counter", "set-final", "set-full", "total-queue"];

impl Checker for InvariantChecker {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.description
    }

    fn supports(&self, initial: &Initial) -> bool {
        match initial {
            Initial::Usual => true,
            Initial::Any => SUPPORT_ANY_INITIAL.contains(&self.name),
            Initial::Given(_) => SUPPORT_ANY_INITIAL.contains(&self.name) || SUPPORT_GIVEN_INITIAL.contains(&self.name),
        }
    }

    fn reads(&self) -> Reads {
        Reads::Workload
    }

    fn check(&self, history: &Run<'_>, settings: &Settings) -> Report {
        let property = match self.name {
            "set-final" | "set-full" | "total-queue" | "exactly-once-queue" | "kafka" => Property::NoLoss,
            "pn-counter" if history.phase_start(Phase::Final).is_none() => Property::Convergence,
            _ => Property::Safety,
        };
        check_supported(history, settings, property, &|history, settings| {
            let unsure = history.with_indeterminate_prefix();
            match (self.check)(unsure.as_ref().unwrap_or(history), settings) {
                Ok(findings) => {
                    let mut report = findings.report(self.name);
                    if AWAIT_FINAL_STATE.contains(&self.name) {
                        report = recovery::allow_for_backlog(report, history.events);
                    }
                    // Operations missing from an excerpt cannot change a bank's total or shrink a set.
                    let needs_full_history = match self.name {
                        "bank" | "bank-overdraft" => false,
                        "set-final" | "set-full" => settings.initial != Initial::Any,
                        _ => true,
                    };
                    let unseen = history.excerpt && needs_full_history && report.verdict == Verdict::Invalid;
                    if unseen { excerpt::withhold(report, "operations") } else { report }
                }
                Err(UnsupportedInput { location, reason }) => Report::unsupported(self.name, &location, &reason),
            }
        })
    }
}
