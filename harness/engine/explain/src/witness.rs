//! Finds the update whose value was lost, stale or repeated, and the operation that shows it.

use duress_checker_api::{Report, RunView};
use duress_core::history::{Operation, Outcome, Time};
use duress_stream::Recording;

use crate::selection::Selection;
use crate::trail::Trail;

/// The operations of a counterexample.
pub(crate) struct Witness {
    /// The last one, which shows the violation.
    pub(crate) observer: Operation,
    /// The last acknowledged update before that.
    update: Option<Operation>,
    /// All of them, in the order of their invocations.
    pub(crate) operations: Vec<Operation>,
}

impl Witness {
    /// `None` if the report names no operations.
    pub(crate) fn new(run: &RunView<'_>, report: &Report) -> Option<Witness> {
        const MAX_OPERATIONS: usize = 64;
        let cited = &report.core[report.core.len().saturating_sub(MAX_OPERATIONS)..];
        let operations: Vec<Operation> = cited.iter().filter_map(|at| Some(run.get(*at)?.cloned())).collect();
        let impossible = report.orders.first().and_then(|order| run.get(order.impossible));
        let observer = match impossible {
            Some(operation) => operation.cloned(),
            None => operations.iter().max_by_key(|operation| operation.completed_at())?.clone(),
        };
        let mut update = None;
        for operation in &operations {
            let is_update = operation.outcome == Outcome::Ok && !operation.op.f.is_read();
            if is_update && operation.completed_at() < observer.completed_at() {
                update = Some(operation.clone());
            }
        }
        Some(Witness { observer, update, operations })
    }

    /// The time of the first request that is followed.
    pub(crate) fn start(&self) -> Time {
        self.update.as_ref().unwrap_or(&self.observer).invoked_at()
    }

    /// Adds the acknowledgement of the update, and the result that shows the violation.
    pub(crate) fn add_operations(&self, selection: &mut Selection<'_>) {
        for operation in self.update.iter().chain([&self.observer]) {
            selection.add_operation(operation);
        }
    }

    /// Adds the messages and the calls that carried the update, and the ones that dropped it.
    pub(crate) fn follow(&self, selection: &mut Selection<'_>, run: &RunView<'_>) {
        let Some(update) = &self.update else { return };
        let Some(trail) = Trail::new(update) else { return };
        trail.add_log_line(selection);
        if selection.stream.recording == Recording::Logs {
            return selection
                .add_closing_note("This run has no record of messages and disk calls to follow the value by.");
        }
        if update.invoked_at() < selection.stream.complete_from {
            return selection
                .add_closing_note("The record of messages and disk calls begins after this value was written.");
        }
        trail.add_writes(selection, run);
        // Two updates that conflict, such as two that issue one ID, have a write each.
        if !self.observer.op.f.is_read()
            && let Some(second) = Trail::new(&self.observer)
        {
            second.add_other_write(selection);
        }
        trail.add_replication(selection);
        trail.add_request(selection);
    }
}
