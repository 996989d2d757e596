//! Pairs events into rows, by the rules of [`operations`](crate::history::operations).

use foldhash::HashMap;

use super::{NIL, NONE, PackedRun, Reply, Row};
use crate::history::{Event, EventKind, Malformed, Outcome, Process, Time, Value};

pub(super) struct Builder {
    pub(super) run: PackedRun,
    /// The row of each process's operation in progress.
    open: HashMap<Process, usize>,
}

/// Adds an entry to a table, and returns its index.
pub(super) fn add<T>(table: &mut Vec<T>, entry: T) -> u32 {
    table.push(entry);
    table.len() as u32 - 1
}

fn nested_bytes(value: &Value) -> usize {
    let whole = |value| size_of::<Value>() + nested_bytes(value);
    match value {
        Value::Vector(items) | Value::Set(items) => items.iter().map(whole).sum(),
        Value::Map(entries) => entries.iter().map(|(key, value)| whole(key) + whole(value)).sum(),
        Value::Tagged(_, value) => whole(value),
        Value::Text(text) | Value::Number(text) if text.is_heap_allocated() => text.len(),
        _ => 0,
    }
}

impl Builder {
    pub(super) fn new() -> Builder {
        let run = PackedRun { values: vec![Value::Nil], replies: vec![Reply::default()], ..PackedRun::default() };
        Builder { run, open: HashMap::default() }
    }

    pub(super) fn value(&mut self, value: Value) -> u32 {
        self.run.nested_bytes += nested_bytes(&value);
        if value.is_nil() { NIL } else { add(&mut self.run.values, value) }
    }

    pub(super) fn open_row(&self, process: Process) -> Option<usize> {
        self.open.get(&process).copied()
    }

    /// Counts an event, and returns its position.
    fn advance(&mut self, time: Time) -> u32 {
        if time < self.run.end {
            self.run.malformed.get_or_insert(Malformed::Backwards { at: self.run.event_count as usize });
        }
        self.run.end = time;
        self.run.event_count += 1;
        self.run.event_count - 1
    }

    pub(super) fn invoke(&mut self, time: Time, process: Process, [request, key, value]: [u32; 3]) {
        let (times, positions) = ([time; 2], [self.advance(time), NONE]);
        if let Some(row) = self.open.insert(process, self.run.rows.len()) {
            let (at, earlier) = (positions[0] as usize, self.run.rows[row].positions[0] as usize);
            self.run.malformed.get_or_insert(Malformed::Overlapping { at, earlier, process });
        }
        let (result, reply, outcome, echoes) = (NIL, NIL, Outcome::Info, false);
        self.run.rows.push(Row { process, times, positions, request, key, value, result, reply, outcome, echoes });
    }

    pub(super) fn complete(&mut self, time: Time, at: usize, outcome: Outcome, [result, reply]: [u32; 2]) {
        let (position, echoes) = (self.advance(time), result == NIL && self.run.operation(at).op.is_write_only());
        let row = &mut self.run.rows[at];
        (row.times[1], row.positions[1]) = (time, position);
        *row = Row { outcome, result, reply, echoes, ..*row };
        self.open.remove(&row.process);
    }

    pub(super) fn push(&mut self, Event { time, kind }: Event) {
        let open = if let EventKind::Complete(one) = &kind { self.open_row(one.process) } else { None };
        match (kind, open) {
            (EventKind::Invoke(one), _) => {
                let request = add(&mut self.run.requests, (one.client, one.op.f));
                let parts = [request, one.op.key.map_or(NONE, |key| self.value(key)), self.value(one.op.value)];
                self.invoke(time, one.process, parts);
            }
            (EventKind::Complete(one), Some(at)) if self.run.operation(at).op == (&one.op).into() => {
                let reply = Reply { error: one.error.map(Value::Keyword), node: one.node, term: one.term };
                let parts = [self.value(one.result), add(&mut self.run.replies, reply)];
                self.complete(time, at, one.outcome, parts);
            }
            (kind, _) => {
                let position = self.advance(time);
                if let EventKind::Complete(one) = &kind {
                    let (at, process) = (position as usize, one.process);
                    self.run.malformed.get_or_insert(match open.map(|row| self.run.rows[row].positions[0] as usize) {
                        Some(earlier) => Malformed::Different { at, earlier, process },
                        None => Malformed::NotInvoked { at, process },
                    });
                } else if let EventKind::Fact(fact) = &kind {
                    self.run.nested_bytes += nested_bytes(&fact.value);
                }
                self.run.positions.push(position);
                self.run.others.push(Event { time, kind });
            }
        }
    }
}

impl FromIterator<Event> for PackedRun {
    fn from_iter<I: IntoIterator<Item = Event>>(events: I) -> PackedRun {
        let mut builder = Builder::new();
        events.into_iter().for_each(|event| builder.push(event));
        PackedRun { is_whole: true, ..builder.run }
    }
}
