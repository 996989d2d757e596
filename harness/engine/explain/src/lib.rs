//! Chooses the few events of a run that explain a violation.
//!
//! An explanation only quotes events, and states what their absence proves. It never names a cause that the run has not
//! shown. Each module offers lines in the order of their importance, until the explanation is full.

mod context;
mod faults;
mod identifiers;
mod preemptions;
mod promise;
mod selection;
mod test_output;
#[cfg(test)]
mod tests;
mod thread_dumps;
mod trail;
mod values;
mod waits;
mod witness;

use duress_checker_api::{Report, RunView, Verdict};
use duress_core::history::Time;
use duress_core::history::fault_details::StackFrame;
use duress_stream::EventStream;

pub use self::faults::calls_before_fault;
pub use self::promise::promise;
use self::selection::Selection;
use self::witness::Witness;

/// The limit on an explanation's lines. The summary of the violation precedes them.
pub const MAX_LINES: usize = 14;

/// The opening of a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The promise, and then the events in the order of time, each with its time.
    pub lines: Vec<String>,
    /// The stack of the thread that crashed, hung or was struck by the fault, innermost frame first.
    pub stack: Vec<StackFrame>,
    /// The time at which the violation was complete.
    pub time: Time,
}

/// Explains the violation in `report`, which was complete at `time` if that is known.
pub fn explain(run: &RunView<'_>, report: &Report, time: Option<Time>, stream: &EventStream) -> Explanation {
    let witness = Witness::new(run, report);
    let logged = context::time_of_quoted_line(stream, report);
    let observed = witness.as_ref().and_then(|witness| witness.observer.completed_at());
    let end = observed.or(time.max(logged)).unwrap_or(run.end);

    let mut selection = Selection::new(stream, end);
    if let Some(window) = &stream.window {
        selection.add_closing_note(&window.to_string());
    }
    test_output::add(&mut selection, report);
    if report.checker == test_output::CHECKER && report.verdict == Verdict::Unknown {
        // The test was not shown to work, so the faults explain nothing.
        return selection.finish(promise(&report.checker));
    }
    if let Some(witness) = &witness {
        witness.add_operations(&mut selection);
    }
    let start = witness.as_ref().map(Witness::start);
    let faults = faults::relevant(run, start, end);
    faults::add_starts(&mut selection, run, &faults);
    preemptions::add(&mut selection, witness.as_ref());
    faults::add_disk_error(&mut selection, start.unwrap_or_default());
    match &witness {
        Some(witness) => witness.follow(&mut selection, run),
        None => {
            context::add_quoted_lines(&mut selection, report);
            faults::add_crash(&mut selection, run);
            waits::add(&mut selection, run, report);
            identifiers::follow(&mut selection);
        }
    }
    faults::add_ends(&mut selection, &faults);
    context::add(&mut selection, run, report, witness.as_ref());
    selection.finish(promise(&report.checker))
}
