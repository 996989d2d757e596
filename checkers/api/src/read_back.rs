//! Checks that every written key was read back after the faults were healed.
//!
//! The workload's checker can only detect the loss of a key that is read afterwards. This checker reports how many keys
//! were read, and makes the run unknown if a key could not be read.

use duress_core::history::{Outcome, Phase, Value};

use crate::checker::Reads;
use crate::checker::{Checker, Settings};
use crate::evidence::Evidence;
use crate::groups::Groups;
use crate::obligation::Obligation;
use crate::report::Report;
use crate::run::{Run, RunView};
use crate::stored_keys;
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

/// The `read-back` checker.
pub(crate) struct ReadBack;

impl Checker for ReadBack {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "the final phase could read the written keys: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::ReadBack]
    }

    fn is_linear(&self) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        check(run).unwrap_or_else(|| Report::silent(NAME).with(Evidence::new(Obligation::ReadBack, None)))
    }
}

/// `None` if the run has no complete final phase, or stored nothing. Other obligations cover both cases.
fn check(run: &RunView<'_>) -> Option<Report> {
    if run.foreign || !run.complete {
        return None;
    }
    let (.., final_from) = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final)?;
    let first_final = run.invoked_before(*final_from);
    // `None` for a key that was not written.
    let mut keys: Groups<'_, Value, Option<Status>> = Groups::default();
    for index in 0..first_final {
        let operation = run.operation(index);
        if operation.outcome == Outcome::Ok && !operation.op.f.is_read() && !operation.op.is_probe() {
            stored_keys::written(operation.op).for_each(|key| *keys.entry(key) = Some(Status::NotRequested));
        }
    }
    for index in first_final..run.operation_count() {
        let operation = run.operation(index);
        let outcome = if operation.outcome == Outcome::Ok { Status::Read } else { Status::Unreadable(index) };
        for key in stored_keys::touched(operation.op) {
            keys.entry(key).iter_mut().for_each(|status| *status = outcome.max(*status));
        }
    }
    let keys: Vec<Status> = keys.into_entries().into_iter().filter_map(|(_, status)| status).collect();
    if keys.is_empty() {
        return None;
    }

    let read = keys.iter().filter(|status| **status == Status::Read).count();
    let failures = keys.iter().filter_map(|status| match status {
        Status::Unreadable(index) => Some(*index),
        _ => None,
    });
    let written = text::count(keys.len(), "written key");
    let shortfall = failures.clone().min().map(|first| {
        let operation = run.operation(first);
        let error = operation.error_name().map(|error| format!(" with {error:?}")).unwrap_or_default();
        format!("{} of {written} could not be read back; for example, {} ended{error}.", failures.count(), operation.op)
    });
    let summary = match read {
        _ if read == keys.len() => "Every written key was read back at the end.".into(),
        0 => format!("The workload has no final reads for its {written}."),
        _ => format!("Only a sample was read back at the end: {read} of {written}."),
    };
    let evidence = Evidence::new(Obligation::ReadBack, shortfall).with_counts(read, keys.len());
    Some(Report::valid(NAME, summary).with(evidence))
}
