//! Checks that every written key was read back after the faults were healed.
//!
//! The workload's checker can only detect the loss of a key that is read afterwards. This checker reports how many keys
//! were read, and makes the run unknown if a key could not be read.

use std::collections::BTreeMap;

use duress_core::history::{Outcome, Phase};

use crate::report::{Class, Report};
use crate::run::Run;
use crate::stored_keys::{self, Key};
use crate::text;

const NAME: &str = "read-back";

/// The read-back status of a written key. Ordered by progress.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Status {
    NotRequested,
    /// Every attempt failed. Carries the index of the last one.
    Unreadable(usize),
    Read,
}

/// Reports the read-back of a run. `None` if the run has no complete final phase, or stored nothing.
pub(crate) fn check(run: &Run<'_>) -> Option<Report> {
    if run.foreign || !run.complete {
        return None;
    }
    let (.., final_from) = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final)?;
    let first_final = run.spans.partition_point(|span| span.invoked < *final_from);
    let mut keys: BTreeMap<Key<'_>, Status> = BTreeMap::new();
    for operation in &run.operations[..first_final] {
        if operation.outcome == Outcome::Ok && !operation.op.is_probe() {
            keys.extend(stored_keys::written(&operation.op).map(|key| (key, Status::NotRequested)));
        }
    }
    if keys.is_empty() {
        return None;
    }
    for (index, operation) in run.operations.iter().enumerate().skip(first_final) {
        let outcome = if operation.outcome == Outcome::Ok { Status::Read } else { Status::Unreadable(index) };
        for key in stored_keys::touched(&operation.op) {
            keys.entry(key).and_modify(|status| *status = outcome.max(*status));
        }
    }

    let read = keys.values().filter(|status| **status == Status::Read).count();
    let failures = keys.values().filter_map(|status| match status {
        Status::Unreadable(index) => Some(*index),
        _ => None,
    });
    let written = text::count(keys.len(), "written key");
    let mut report = match failures.clone().min() {
        Some(first) => {
            let operation = &run.operations[first];
            let error = operation.error_name().map(|error| format!(" with {error:?}")).unwrap_or_default();
            let summary = format!(
                "{} of {written} could not be read back; for example, {} ended{error}.",
                failures.count(),
                operation.op
            );
            Report::unknown(NAME, Class::Inconclusive, summary)
        }
        None if read == keys.len() => Report::valid(NAME, "Every written key was read back at the end."),
        None if read == 0 => Report::valid(NAME, format!("The workload has no final reads for its {written}.")),
        None => Report::valid(NAME, format!("Only a sample was read back at the end: {read} of {written}.")),
    };
    report.cover("keys read back", read, keys.len());
    Some(report)
}
