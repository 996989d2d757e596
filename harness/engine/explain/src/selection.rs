//! The lines that have been chosen so far, and their rendering.

use std::collections::BTreeMap;
use std::ops::Range;

use duress_core::history::fault_details::StackFrame;
use duress_core::history::{Operation, Time};
use duress_logs::one_line;
use duress_stream::{Detail, EventStream, FileChange, Message, StreamEvent, ThreadSnapshot, legible};

use crate::{Explanation, MAX_LINES};

/// Longer lines are cut, in characters.
const MAX_WIDTH: usize = 180;
/// The same for the data of a message or a write.
const MAX_DATA_WIDTH: usize = 70;
/// The fields of a JSON log line that say nothing about the event.
const ROUTINE_FIELDS: [&str; 8] = ["ts", "time", "timestamp", "@timestamp", "t", "caller", "logger", "stacktrace"];

pub(crate) struct Selection<'a> {
    pub(crate) stream: &'a EventStream,
    /// The time at which the violation was complete.
    pub(crate) end: Time,
    /// The positions of the chosen events, each with the notes that follow it.
    chosen: BTreeMap<usize, Vec<String>>,
    closing_notes: Vec<String>,
    /// The number of lines that still fit.
    room: usize,
    stack: Vec<StackFrame>,
}

impl<'a> Selection<'a> {
    pub(crate) fn new(stream: &'a EventStream, end: Time) -> Selection<'a> {
        // The promise takes one line.
        let room = MAX_LINES - 1;
        Selection { stream, end, chosen: BTreeMap::new(), closing_notes: Vec::new(), room, stack: Vec::new() }
    }

    /// The events at these positions, each with its position.
    pub(crate) fn at(
        &self,
        positions: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (usize, &'a StreamEvent)> + use<'a> {
        positions.clone().zip(&self.stream.events()[positions])
    }

    /// The events from `from` to `to`, both included, each with its position.
    pub(crate) fn between(
        &self,
        from: Time,
        to: Time,
    ) -> impl DoubleEndedIterator<Item = (usize, &'a StreamEvent)> + use<'a> {
        self.at(self.stream.between(from, to))
    }

    pub(crate) fn room(&self) -> usize {
        self.room
    }

    pub(crate) fn contains(&self, position: usize) -> bool {
        self.chosen.contains_key(&position)
    }

    /// The positions of the chosen events, in order.
    pub(crate) fn positions(&self) -> Vec<usize> {
        self.chosen.keys().copied().collect()
    }

    /// Chooses an event, if there is room.
    pub(crate) fn add(&mut self, position: usize) {
        if self.room > 0 && !self.contains(position) {
            self.chosen.insert(position, Vec::new());
            self.room -= 1;
        }
    }

    /// The position of an operation's completion, or else of its invocation.
    pub(crate) fn position_of(&self, operation: &Operation) -> Option<usize> {
        let time = operation.completed_at().unwrap_or(operation.invoked_at());
        let found = self.between(time, time).find(|(_, event)| match &event.detail {
            Detail::Completion { process, .. } => *process == operation.process && operation.completed.is_some(),
            Detail::Invocation { process, .. } => *process == operation.process && operation.completed.is_none(),
            _ => false,
        });
        Some(found?.0)
    }

    pub(crate) fn add_operation(&mut self, operation: &Operation) {
        if let Some(position) = self.position_of(operation) {
            self.add(position);
        }
    }

    /// Adds a line below an event, if that has been chosen and there is room.
    pub(crate) fn add_note(&mut self, position: usize, note: &str) {
        if self.room > 0
            && let Some(notes) = self.chosen.get_mut(&position)
        {
            notes.push(note.into());
            self.room -= 1;
        }
    }

    /// Adds a line after all events, if there is room.
    pub(crate) fn add_closing_note(&mut self, note: &str) {
        if self.room > 0 {
            self.closing_notes.push(note.into());
            self.room -= 1;
        }
    }

    /// Shows a stack below an event. The last such stack locates the finding in the source.
    pub(crate) fn add_stack(&mut self, position: usize, frames: &[StackFrame]) {
        const MAX_FRAMES: usize = 3;
        if !frames.is_empty() {
            self.add_note(position, &duress_stream::describe_stack(&frames[..frames.len().min(MAX_FRAMES)]));
            self.stack = frames.to_vec();
        }
    }

    pub(crate) fn finish(self, promise: &str) -> Explanation {
        let mut lines = vec![format!("Promise: {promise}")];
        for (position, notes) in &self.chosen {
            let event = &self.stream.events()[*position];
            let time = event.time.map(|time| format!("{time:.4}")).unwrap_or_default();
            lines.push(format!("{time:>9} {}", one_line(&brief(event), MAX_WIDTH)));
            for note in notes {
                lines.push(format!("{:9}   {}", "", one_line(note, MAX_WIDTH)));
            }
        }
        for note in &self.closing_notes {
            lines.push(one_line(note, 2 * MAX_WIDTH));
        }
        Explanation { lines, stack: self.stack, time: self.end }
    }
}

/// An event without the details that only a trace needs.
fn brief(event: &StreamEvent) -> String {
    let mut event = event.clone();
    match &mut event.detail {
        Detail::Message(Message { to, is_dropped, payload, .. }) => {
            let dropped = if *is_dropped { " (dropped)" } else { "" };
            return format!("{} -> {to}{dropped}: {}", event.host, one_line(&legible(payload.text()), MAX_DATA_WIDTH));
        }
        Detail::Thread(ThreadSnapshot { stack, .. }) => stack.clear(),
        Detail::Log { text, .. } => *text = brief_log_line(text),
        Detail::Disk { call, .. } => {
            if let FileChange::Write { data, .. } = &mut call.change {
                // The bytes of one number are easier to recognize than a dot.
                if data.len() > MAX_DATA_WIDTH / 2 {
                    *data = one_line(&legible(data), MAX_DATA_WIDTH);
                }
                if !data.contains(char::is_alphanumeric) {
                    data.clear();
                }
            }
        }
        _ => {}
    }
    event.to_string()
}

/// A line without its leading timestamp. A JSON object becomes its message, followed by its other fields.
fn brief_log_line(text: &str) -> String {
    let Ok(mut fields) = serde_json::from_str::<serde_json::Map<_, _>>(text) else {
        return match duress_stream::Timestamp::find(text) {
            Some(stamp) if stamp.position.start <= 1 => {
                text[stamp.position.end..].trim_start_matches(['Z', ']', ' ']).trim_start_matches("UTC ").into()
            }
            _ => text.into(),
        };
    };
    fields.retain(|name, _| !ROUTINE_FIELDS.contains(&name.as_str()));
    let plain = |value: &serde_json::Value| value.as_str().map_or_else(|| value.to_string(), String::from);
    let mut parts = Vec::new();
    for name in ["level", "msg", "message"] {
        parts.extend(fields.remove(name).as_ref().map(plain));
    }
    for (name, value) in &fields {
        parts.push(format!("{name}={}", plain(value)));
    }
    // Parsing has undone the escapes.
    duress_stream::escape(parts.join(" ").as_bytes(), usize::MAX)
}
