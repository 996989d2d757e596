//! Converts imported operations to native events.

use std::borrow::Cow;
use std::collections::BTreeMap;

use smol_str::{SmolStr, ToSmolStr};

use crate::history::{
    Completion, Event, EventKind, Format, Header, Imported, Invocation, KnownEffect, Moment, Op, Operation, Outcome,
    Phase, Time, Value,
};

/// A history as native events, with counts of the information lost in conversion.
#[derive(Clone, Debug, PartialEq)]
pub struct ConvertedEvents {
    /// The header, invocations, completions and end event. Times come from the input, made monotonic, if all entries
    /// have one. Otherwise an entry's index is its time in ns.
    pub events: Vec<Event>,
    /// The number of failed operations whose assertion ([`KnownEffect::NotHeld`]) events cannot express. An `invalid` verdict
    /// still holds; `valid` holds only for the history without these assertions.
    pub weakened: usize,
    /// The number of successful reads dropped because their result is unconstrained.
    pub unconstrained: usize,
}

impl Imported {
    /// The history as events. O(n log n).
    pub fn events(&self) -> ConvertedEvents {
        if self.format == Format::JsonLines {
            return ConvertedEvents { events: self.events.clone(), weakened: 0, unconstrained: 0 };
        }
        let history = self.with_completions(&mut |_| ());
        let mut weakened = 0;
        let mut unconstrained = 0;
        // (index in the input, time, event)
        let mut entries: Vec<(u64, Option<i64>, EventKind)> = Vec::with_capacity(self.operations.len() * 2);
        for operation in &history.operations {
            let known = operation.effect(self.conventions);
            if known == KnownEffect::Nothing && operation.outcome == Outcome::Ok {
                unconstrained += 1;
                continue;
            }
            weakened += usize::from(matches!(known, KnownEffect::NotHeld(_)));
            let process = operation.process;
            let op = operation.op.clone();
            let invocation = Invocation { process, client: None, op: op.clone() };
            let invoked = operation.invoked;
            entries.push((invoked.index, invoked.time_ns, EventKind::Invoke(invocation)));
            if let Some(completed) = operation.completed {
                let completion = Completion {
                    process,
                    outcome: operation.outcome,
                    result: self.result(operation, &op),
                    op,
                    error: operation.error.as_ref().map(error_name),
                    node: None,
                    term: None,
                };
                entries.push((completed.index, completed.time_ns, EventKind::Complete(completion)));
            }
        }
        entries.sort_by_key(|(index, ..)| *index);
        let mut events = events(entries);
        if self.truncated {
            // A run that was cut short has no end.
            events.pop();
        }
        ConvertedEvents { events, weakened, unconstrained }
    }

    /// Adds the completions that histories of sessions lack, each right after its invocation. Only an indeterminate
    /// operation that is the last of its process stays open. `added` gets the line of each completed operation.
    #[doc(hidden)]
    pub fn with_completions(&self, added: &mut dyn FnMut(usize)) -> Cow<'_, Imported> {
        let mut last = BTreeMap::new();
        for operation in &self.operations {
            last.insert(operation.process, operation.invoked.index);
        }
        let needs_completion = |o: &Operation| {
            o.completed.is_none() && (o.outcome != Outcome::Info || last[&o.process] != o.invoked.index)
        };
        if !self.operations.iter().any(needs_completion) {
            return Cow::Borrowed(self);
        }
        let mut history = self.clone();
        for operation in &mut history.operations {
            let needs_end = needs_completion(operation);
            operation.invoked.index *= 2;
            operation.completed.iter_mut().for_each(|end| end.index *= 2);
            if needs_end {
                operation.completed = Some(Moment { index: operation.invoked.index + 1, ..operation.invoked });
                added(operation.invoked.line);
            }
        }
        history.nemesis.iter_mut().for_each(|entry| entry.at.index *= 2);
        history.account.final_from.iter_mut().for_each(|from| *from *= 2);
        history.entries *= 2;
        Cow::Owned(history)
    }

    /// The result to store, or nil if it is implicit. In Porcupine, a missing key reads as the empty string.
    fn result(&self, operation: &Operation, op: &Op) -> Value {
        match &operation.result {
            Some(_) if operation.outcome != Outcome::Ok => Value::Nil,
            Some(Value::Text(text)) if text.is_empty() && self.format == Format::Porcupine => Value::Nil,
            Some(result) if result != op.implied_result() => result.clone(),
            _ => Value::Nil,
        }
    }
}

fn events(entries: Vec<(u64, Option<i64>, EventKind)>) -> Vec<Event> {
    let timed = entries.iter().all(|(_, time, _)| time.is_some_and(|t| t >= 0));
    let header = Header {
        version: Header::VERSION,
        scenario: "imported".into(),
        seed: 0,
        nodes: Vec::new(),
        clients: Vec::new(),
        started_unix_ms: 0,
    };
    let mut events = Vec::with_capacity(entries.len() + 2);
    events.push(Event { time: Time(0), kind: EventKind::Header(header) });
    let mut last = Time(0);
    for (index, time, kind) in entries {
        let time = if timed { time.and_then(|t| u64::try_from(t).ok()).unwrap_or(index) } else { index };
        // Jepsen takes timestamps before ordering entries, so adjacent times may be out of order.
        last = last.max(Time(time));
        events.push(Event { time: last, kind });
    }
    events.push(Event { time: last, kind: EventKind::Phase { phase: Phase::End } });
    events
}

/// An error as a short name: `timed-out` of `:timed-out`, or of `[:timed-out "…"]`.
fn error_name(error: &Value) -> SmolStr {
    match error {
        Value::Keyword(name) => name.clone(),
        Value::Text(text) => text.clone(),
        Value::Vector(parts) if matches!(parts.first(), Some(Value::Keyword(_))) => error_name(&parts[0]),
        other => other.to_smolstr(),
    }
}
