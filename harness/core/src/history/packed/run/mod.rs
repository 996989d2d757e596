//! The history of a run, with one fixed-size row for each operation. Every event can be rebuilt exactly.

mod builder;
mod cursor;
mod read;
mod scan;
mod tables;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foldhash::HashSet;

use super::Counts;
use crate::history::{
    Client, Completion, Event, EventKind, Function, Host, Invocation, Malformed, Moment, OpRef, OperationRef, Outcome,
    Process, Time, Value,
};

/// Stands for a missing key or completion.
const NONE: u32 = u32::MAX;
/// The index of nil among the values, and of the empty reply.
const NIL: u32 = 0;

/// One operation. Its parts are indices into the tables of [`PackedRun`].
#[derive(Clone, Copy, Debug)]
struct Row {
    process: Process,
    /// The times and positions of the invocation and the completion.
    times: [Time; 2],
    positions: [u32; 2],
    request: u32,
    key: u32,
    value: u32,
    result: u32,
    reply: u32,
    outcome: Outcome,
    /// Whether the operation's result is its argument, because the completion has none.
    echoes: bool,
}

type Request = (Option<Client>, Function);

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Reply {
    /// Invariant: a keyword.
    error: Option<Value>,
    node: Option<Host>,
    term: Option<u64>,
}

/// A stored history, in a tenth of the memory that its events and operations take.
#[derive(Debug, Default)]
pub struct PackedRun {
    rows: Vec<Row>,
    /// These three tables may have an entry more than once.
    values: Vec<Value>,
    requests: Vec<Request>,
    replies: Vec<Reply>,
    /// The events that are not in the rows, and their positions.
    others: Vec<Event>,
    positions: Vec<u32>,
    event_count: u32,
    end: Time,
    /// An estimate of the memory that the values and the other events own.
    nested_bytes: usize,
    malformed: Option<Malformed>,
    is_whole: bool,
    has_blank_lines: bool,
    lacks_operations: bool,
}

impl PackedRun {
    /// The number of operations.
    #[inline]
    pub fn operation_count(&self) -> usize {
        self.rows.len()
    }

    /// The operation with this index, in the order of invocations. Panics if there is none.
    // Once it is inlined, the fields that the caller ignores cost nothing. That is why no lookup in a table can panic.
    #[inline(always)]
    pub fn operation(&self, at: usize) -> OperationRef<'_> {
        let row = &self.rows[at];
        let value = |index: u32| self.values.get(index as usize);
        let request = self.requests.get(row.request as usize);
        let reply = self.replies.get(row.reply as usize);
        let moment = |end: usize| Moment {
            index: row.positions[end].into(),
            time_ns: i64::try_from(row.times[end].0).ok(),
            line: row.positions[end] as usize + 1,
        };
        OperationRef {
            process: row.process,
            client: request.and_then(|(client, _)| client.as_ref()),
            op: OpRef {
                f: request.map_or(&Function::Read, |(_, f)| f),
                key: value(row.key),
                value: value(row.value).unwrap_or(&Value::Nil),
            },
            result: value(if row.echoes { row.value } else { row.result }).filter(|_| row.outcome == Outcome::Ok),
            invoked: moment(0),
            completed: (row.positions[1] != NONE).then(|| moment(1)),
            outcome: row.outcome,
            error: reply.and_then(|reply| reply.error.as_ref()),
            node: reply.and_then(|reply| reply.node.as_ref()),
            term: reply.and_then(|reply| reply.term),
            committed: None,
        }
    }

    /// The number of events, including invocations and completions.
    pub fn event_count(&self) -> usize {
        self.event_count as usize
    }

    /// The size of the history. O(n).
    pub fn counts(&self) -> Counts {
        let mut outcomes = [0; 3];
        let mut processes = HashSet::default();
        let mut is_key = vec![false; self.values.len()];
        for row in &self.rows {
            outcomes[row.outcome as usize] += 1;
            processes.insert(row.process);
            is_key.get_mut(row.key as usize).into_iter().for_each(|is_key| *is_key = true);
        }
        let keys: HashSet<&Value> = self.values.iter().zip(is_key).filter(|one| one.1).map(|one| one.0).collect();
        let [ok, failed] = [Outcome::Ok, Outcome::Fail].map(|outcome| outcomes[outcome as usize]);
        Counts::new(self.rows.len(), ok, failed, processes.len(), keys.len())
    }

    /// The events other than invocations and completions, and the position of each among all events.
    pub fn other_events(&self) -> (&[Event], &[u32]) {
        (&self.others, &self.positions)
    }

    /// All events, in order.
    pub fn events(&self) -> impl Iterator<Item = Cow<'_, Event>> {
        let mut next_row = 0;
        let mut next_other = 0;
        let mut open = BinaryHeap::new();
        (0..self.event_count).map(move |position| {
            if self.positions.get(next_other) == Some(&position) {
                next_other += 1;
                Cow::Borrowed(&self.others[next_other - 1])
            } else if let Some(row) = self.rows.get(next_row).filter(|row| row.positions[0] == position) {
                open.push(Reverse((row.positions[1], next_row)));
                next_row += 1;
                Cow::Owned(self.invocation(next_row - 1))
            } else {
                let Reverse((_, at)) = open.pop().expect("every position has an event");
                Cow::Owned(self.completion(at))
            }
        })
    }

    fn invocation(&self, at: usize) -> Event {
        let OperationRef { process, client, op, .. } = self.operation(at);
        let invocation = Invocation { process, client: client.cloned(), op: op.cloned() };
        Event { time: self.rows[at].times[0], kind: EventKind::Invoke(invocation) }
    }

    fn completion(&self, at: usize) -> Event {
        let row = &self.rows[at];
        let one @ OperationRef { process, outcome, term, .. } = self.operation(at);
        let result = self.values[row.result as usize].clone();
        let error = one.error_name().map(Into::into);
        let completion =
            Completion { process, outcome, op: one.op.cloned(), result, error, node: one.node.cloned(), term };
        Event { time: row.times[1], kind: EventKind::Complete(completion) }
    }

    /// The time of the last event.
    pub fn end(&self) -> Time {
        self.end
    }

    /// The first event that no run can have produced. The operations are then meaningless.
    pub fn malformed(&self) -> Option<&Malformed> {
        self.malformed.as_ref()
    }

    /// Whether the end of the history is missing.
    pub fn is_truncated(&self) -> bool {
        !self.is_whole
    }

    /// Whether the text had blank lines, which the line numbers of operations do not count.
    pub fn has_blank_lines(&self) -> bool {
        self.has_blank_lines
    }

    /// Whether the operations were dropped because they exceed the memory limit. The other events are all there.
    pub fn lacks_operations(&self) -> bool {
        self.lacks_operations
    }

    /// An estimate of the memory that it takes to hold and to check the history, in bytes.
    pub fn bytes(&self) -> usize {
        /// The most that the built-in checkers together, or a report, allocate for an operation that is not expanded.
        const WORKING_BYTES: usize = 64;
        let tables = size_of_val(&*self.values) + size_of_val(&*self.requests) + size_of_val(&*self.replies);
        self.rows.len() * (size_of::<Row>() + WORKING_BYTES) + tables + size_of_val(&*self.others) + self.nested_bytes
    }

    /// An estimate of the further memory that `count` operations or events of the type `T` take when expanded.
    pub fn expanded_bytes<T>(&self, count: usize) -> usize {
        count * (size_of::<T>() + self.nested_bytes / self.rows.len().max(1))
    }
}
