//! Follows one value that was lost, stale or repeated, from its request to the operation that shows the violation.

use duress_checker_api::{Report, RunView};
use duress_core::history::{Host, Operation, Outcome, Time};
use duress_stream::{Detail, FileCall, FileChange, Message, Payload, Recording};

use crate::selection::Selection;
use crate::values::Marks;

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
            add_operation(selection, operation);
        }
    }

    /// Adds the messages and the calls that carried the update, and the ones that dropped it.
    pub(crate) fn follow(&self, selection: &mut Selection<'_>) {
        let Some(update) = &self.update else { return };
        let Some(acknowledged) = update.completed_at() else { return };
        if selection.stream.recording == Recording::Logs {
            return selection
                .add_closing_note("This run has no record of messages and disk calls to follow the value by.");
        }
        if update.invoked_at() < selection.stream.complete_from {
            return selection
                .add_closing_note("The record of messages and disk calls begins after this value was written.");
        }
        let trail = Trail { update, acknowledged, marks: Marks::new(update) };
        trail.add_writes(selection);
        trail.add_replication(selection);
        trail.add_request(selection);
    }
}

/// Adds the completion of an operation, or else its invocation.
pub(crate) fn add_operation(selection: &mut Selection<'_>, operation: &Operation) {
    if let Some(position) = position_of(selection, operation) {
        selection.add(position);
    }
}

fn position_of(selection: &Selection<'_>, operation: &Operation) -> Option<usize> {
    let time = operation.completed_at().unwrap_or(operation.invoked_at());
    let found = selection.between(time, time).find(|(_, event)| match &event.detail {
        Detail::Completion { process, .. } => *process == operation.process && operation.completed.is_some(),
        Detail::Invocation { process, .. } => *process == operation.process && operation.completed.is_none(),
        _ => false,
    });
    Some(found?.0)
}

/// An acknowledged update.
struct Trail<'a> {
    update: &'a Operation,
    acknowledged: Time,
    marks: Marks,
}

impl Trail<'_> {
    fn client(&self) -> Option<&Host> {
        Some(&self.update.client.as_ref()?.host)
    }

    fn server(&self) -> Option<&Host> {
        self.update.node.as_ref().or(Some(&self.update.client.as_ref()?.node))
    }

    /// Adds the first message with the value between the client's host and a node.
    fn add_request(&self, selection: &mut Selection<'_>) {
        let mut has_messages = false;
        for (position, event) in selection.between(self.update.invoked_at(), self.acknowledged) {
            let Detail::Message(Message { to, payload: Payload::Data(data), is_dropped: false, .. }) = &event.detail
            else {
                continue;
            };
            if self.client() != Some(&event.host) && self.client() != Some(to) {
                continue;
            }
            if self.marks.value_is_in(data) {
                return selection.add(position);
            }
            has_messages = true;
        }
        if has_messages && self.marks.has_value() {
            selection
                .add_closing_note("The value cannot be followed through the messages, as under TLS or an encoding.");
        }
    }

    /// Adds the first delivered and the first dropped message with the value between two nodes.
    fn add_replication(&self, selection: &mut Selection<'_>) {
        let (mut delivered, mut dropped) = (None, None);
        for (position, event) in selection.between(self.update.invoked_at(), selection.end) {
            let Detail::Message(Message { to, payload: Payload::Data(data), is_dropped, .. }) = &event.detail else {
                continue;
            };
            if Some(&event.host) != self.server() || *to == event.host || self.client() == Some(to) {
                continue;
            }
            let is_during = event.time <= Some(Time(self.acknowledged.0.saturating_add(REPLICATION_DELAY_NS)));
            if self.marks.score(data) > 1 || (is_during && self.marks.value_is_in(data)) {
                let first = if *is_dropped { &mut dropped } else { &mut delivered };
                first.get_or_insert(position);
            }
        }
        for position in dropped.into_iter().chain(delivered) {
            selection.add(position);
        }
    }

    /// Adds the write of the value on the answering node, and what became of its file.
    fn add_writes(&self, selection: &mut Selection<'_>) {
        let Some(server) = self.server().filter(|_| selection.stream.recording == Recording::Everything) else {
            return;
        };
        let (mut with_value, mut last) = (None, None);
        for (position, call) in calls(selection, server, self.update.invoked_at(), self.acknowledged) {
            let FileChange::Write { data, .. } = &call.change else { continue };
            last = Some((position, call));
            if self.marks.value_is_in(data) {
                with_value.get_or_insert((position, call));
            }
        }
        match with_value.or(last) {
            Some((position, write)) => {
                selection.add(position);
                self.follow_file(selection, server, position, &write.path);
            }
            None => self.note_missing_write(selection, server),
        }
    }

    /// Adds the first sync of a written file, its renames before the acknowledgement, and the first call that discards it.
    fn follow_file(&self, selection: &mut Selection<'_>, server: &Host, written: usize, path: &str) {
        let (mut path, mut steps, mut is_synced) = (path, Vec::new(), false);
        let acknowledgement = selection.stream.between(Time(0), self.acknowledged).end;
        for (position, call) in calls(selection, server, self.update.invoked_at(), selection.end) {
            if position <= written {
                continue;
            }
            if call.discards(path) {
                // The other steps matter less than the one that drops the value.
                steps.insert(0, position);
                break;
            }
            match &call.change {
                FileChange::Sync if call.path == path && !is_synced => {
                    is_synced = true;
                    steps.push(position);
                }
                FileChange::Rename(target) if call.path == path => {
                    path = target;
                    steps.extend((position < acknowledgement).then_some(position));
                }
                _ => {}
            }
        }
        for position in steps {
            selection.add(position);
        }
    }

    fn note_missing_write(&self, selection: &mut Selection<'_>, server: &Host) {
        let is_write = |(_, call): (usize, &FileCall)| matches!(call.change, FileChange::Write { .. });
        // A program that never calls `write` may store its data through a mapping or asynchronously.
        if calls(selection, server, Time(0), Time(u64::MAX)).into_iter().any(is_write)
            && let Some(position) = position_of(selection, self.update)
        {
            selection.add_note(position, &format!("{server} has completed no write to a file since the request."));
        }
    }
}

/// The time after an acknowledgement within which a message with only the value still counts as its replication.
const REPLICATION_DELAY_NS: u64 = 5_000_000;

/// The successful calls on files of a host, with their positions.
fn calls<'a>(selection: &Selection<'a>, host: &Host, from: Time, to: Time) -> Vec<(usize, &'a FileCall)> {
    let mut found = Vec::new();
    for (position, event) in selection.between(from, to) {
        if let Detail::Disk { call, error: None, .. } = &event.detail
            && event.host == *host
        {
            found.push((position, call));
        }
    }
    found
}
