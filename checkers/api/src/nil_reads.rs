//! Keeps missing values from passing as a valid history.
//!
//! Under Knossos's convention a successful read of `nil` is discarded. Reports count those reads, and a history is not
//! valid if no other read remains or if it has no values at all.

use duress_core::history::{KnownEffect, NilRead, OperationRef, Outcome, Value};

use crate::report::Report;
use crate::run::RunView;
use crate::text;
use crate::verdict::{Class, Verdict};

/// The start of the report's line about discarded reads.
const NOTE: &str = "Discarded reads of nil: ";

/// The successful reads of a history.
#[derive(Clone, Copy, Default)]
pub struct Reads {
    /// The number of reads that were checked.
    pub used: usize,
    /// The number of reads of `nil` that were discarded.
    pub discarded: usize,
}

impl Reads {
    /// Counts the reads of a history.
    pub fn of(run: &RunView<'_>) -> Reads {
        let mut reads = Reads::default();
        for read in run.operations().filter(|operation| operation.op.f.is_read() && operation.outcome == Outcome::Ok) {
            match read.effect(run.conventions) {
                KnownEffect::Nothing => reads.discarded += 1,
                _ => reads.used += 1,
            }
        }
        reads
    }

    /// Records the discarded reads in a report, in place of any earlier count.
    pub fn account(self, report: &mut Report) {
        if self.discarded == 0 {
            return;
        }
        let all = self.used + self.discarded;
        if self.used == 0 {
            downgrade(report, "Nothing to check: every read returned nil and was discarded.");
        }
        report.set_metric("discarded_reads", self.discarded as f64);
        report.explanation.retain(|line| !line.starts_with(NOTE));
        report.explanation.push(format!(
            "{NOTE}{} of {}. Use --nil-read unset if nil means that the key was unset.",
            self.discarded,
            text::count(all, "read")
        ));
    }
}

/// Applies both rules to the report on a history.
pub fn account(run: &RunView<'_>, report: &mut Report) {
    if !run.foreign && run.conventions.nil_read == NilRead::Unset {
        return;
    }
    Reads::of(run).account(report);
    // Lock operations have no values by nature.
    let is_lock = |operation: OperationRef<'_>| {
        ["acquire", "release", "lock"].iter().any(|word| operation.op.f.name().to_lowercase().contains(word))
    };
    let is_blank =
        |operation: OperationRef<'_>| operation.op.value.is_nil() && operation.result.is_none_or(Value::is_nil);
    // `exceptions` only counts errors.
    let uses_values = report.checker != "exceptions";
    if uses_values && run.foreign && run.operations().all(is_blank) && !run.operations().any(is_lock) {
        downgrade(report, "Nothing to check: no operation has a value.");
    }
}

fn downgrade(report: &mut Report, summary: &str) {
    if report.verdict == Verdict::Valid {
        (report.verdict, report.class, report.summary) = (Verdict::Unknown, Some(Class::Inconclusive), summary.into());
    }
}
