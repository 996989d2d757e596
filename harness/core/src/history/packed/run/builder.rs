//! Pairs events into rows, by the rules of [`operations`](crate::history::operations).

use foldhash::HashMap;

use super::scan::{Block, Line};
use super::tables::{add, nested_bytes, share};
use super::{NIL, NONE, PackedRun, Reply, Request, Row};
use crate::history::{Event, EventKind, Malformed, Outcome, Process, Time, Value};

pub(super) struct Builder {
    pub(super) run: PackedRun,
    /// The row of each process's operation in progress.
    open: HashMap<Process, usize>,
    known_requests: HashMap<Request, u32>,
    known_replies: HashMap<Reply, u32>,
}

impl Builder {
    pub(super) fn new() -> Builder {
        let run = PackedRun { values: vec![Value::Nil], replies: vec![Reply::default()], ..PackedRun::default() };
        Builder { run, open: HashMap::default(), known_requests: HashMap::default(), known_replies: HashMap::default() }
    }

    /// Adds the lines of a block, and empties its tables.
    pub(super) fn append(&mut self, block: &mut Block) {
        if self.run.lacks_operations {
            return self.append_others(block);
        }
        self.run.has_blank_lines |= block.lines.len() < block.line_count;
        let PackedRun { values, requests, replies, nested_bytes, .. } = &mut self.run;
        let offset = values.len() as u32 - 1;
        let moved = |value: u32| if matches!(value, NIL | NONE) { value } else { value + offset };
        values.extend(block.values.drain(..).skip(1));
        *nested_bytes += block.nested_bytes;
        let requests =
            Vec::from_iter(block.requests.drain(..).map(|one| share(requests, &mut self.known_requests, one)));
        let replies = Vec::from_iter(block.replies.drain(..).map(|one| share(replies, &mut self.known_replies, one)));
        let mut events = block.events.drain(..);
        for line in block.lines.drain(..) {
            match line {
                Line::Invocation { time, process, request, key, value } => {
                    self.invoke(time, process, [requests[request as usize], moved(key), moved(value)]);
                }
                Line::Completion { time, process, outcome, result, reply } => {
                    let at = self.open.remove(&process).expect("the block has the invocation");
                    self.complete(time, at, outcome, [moved(result), replies[reply as usize]]);
                }
                Line::Event => self.push(events.next().expect("the block has the event")),
            }
        }
    }

    /// Adds only the other events of a block, and empties its tables.
    fn append_others(&mut self, block: &mut Block) {
        let mut events = std::mem::take(&mut block.events).into_iter();
        for line in std::mem::take(block).lines {
            match line {
                Line::Invocation { time, .. } | Line::Completion { time, .. } => self.run.end = self.run.end.max(time),
                Line::Event => self.push_other(events.next().expect("the block has the event")),
            }
        }
    }

    fn push_other(&mut self, event: Event) {
        match event.kind {
            EventKind::Invoke(_) | EventKind::Complete(_) => self.run.end = self.run.end.max(event.time),
            _ => self.push(event),
        }
    }

    /// Drops the operations for good if the history needs more than `max_bytes`. Returns whether the rest fits.
    pub(super) fn fit_in(&mut self, max_bytes: usize) -> bool {
        if self.run.bytes() > max_bytes && !self.run.lacks_operations {
            let PackedRun { others, end, malformed, .. } = std::mem::replace(self, Builder::new()).run;
            others.into_iter().for_each(|event| self.push_other(event));
            (self.run.end, self.run.malformed, self.run.lacks_operations) = (end, malformed, true);
        }
        self.run.bytes() <= max_bytes
    }

    fn value(&mut self, value: Value) -> u32 {
        self.run.nested_bytes += nested_bytes(&value);
        if value.is_nil() { NIL } else { add(&mut self.run.values, value) }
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

    #[inline]
    fn invoke(&mut self, time: Time, process: Process, [request, key, value]: [u32; 3]) {
        let times = [time; 2];
        let positions = [self.advance(time), NONE];
        if let Some(row) = self.open.insert(process, self.run.rows.len()) {
            let at = positions[0] as usize;
            let earlier = self.run.rows[row].positions[0] as usize;
            self.run.malformed.get_or_insert(Malformed::Overlapping { at, earlier, process });
        }
        let result = NIL;
        let reply = NIL;
        let outcome = Outcome::Info;
        let echoes = false;
        self.run.rows.push(Row { process, times, positions, request, key, value, result, reply, outcome, echoes });
    }

    #[inline]
    fn complete(&mut self, time: Time, at: usize, outcome: Outcome, [result, reply]: [u32; 2]) {
        let position = self.advance(time);
        let echoes = result == NIL && self.run.operation(at).op.is_write_only();
        let row = &mut self.run.rows[at];
        (row.times[1], row.positions[1]) = (time, position);
        *row = Row { outcome, result, reply, echoes, ..*row };
    }

    fn push(&mut self, Event { time, kind }: Event) {
        let open = if let EventKind::Complete(one) = &kind { self.open.get(&one.process).copied() } else { None };
        match (kind, open) {
            (EventKind::Invoke(one), _) => {
                let request = share(&mut self.run.requests, &mut self.known_requests, (one.client, one.op.f));
                let parts = [request, one.op.key.map_or(NONE, |key| self.value(key)), self.value(one.op.value)];
                self.invoke(time, one.process, parts);
            }
            (EventKind::Complete(one), Some(at)) if self.run.operation(at).op == (&one.op).into() => {
                let reply = Reply { error: one.error.map(Value::Keyword), node: one.node, term: one.term };
                let parts = [self.value(one.result), share(&mut self.run.replies, &mut self.known_replies, reply)];
                self.open.remove(&one.process);
                self.complete(time, at, one.outcome, parts);
            }
            (kind, _) => {
                let position = self.advance(time);
                if let EventKind::Complete(one) = &kind {
                    let at = position as usize;
                    let process = one.process;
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
