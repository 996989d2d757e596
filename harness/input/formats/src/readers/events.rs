//! Reads the native events of a stored run (format 1 or 2) as operations, keeping every event.

use std::io::Read;

use duress_core::history::jsonl::{self, MAX_LINE};
use duress_core::history::syntax::from_exact_json;
use duress_core::history::{Event, EventKind, FaultEvent, Function, Header, Outcome, Stage, Time, Value};
use duress_core::migration::history::Upgrader;
use smol_str::SmolStr;

use crate::error::{ReadError, TextPosition};
use crate::input::source::Source;
use crate::pairing::processes::ProcessLabel;
use crate::pairing::{Entry, EntryType, Pairing};
use crate::timestamp::ParsedTimestamp;

/// Reads all lines. An unterminated last line that does not parse was truncated by a crash and is dropped.
pub(crate) fn read<R: Read>(source: &mut Source<R>, pairing: &mut Pairing) -> Result<(), ReadError> {
    let mut last = Time(0);
    let mut upgrader = Upgrader::default();
    while let Some((start, end)) = source.line()? {
        let cut = source.ended() && end == source.window().len();
        let line = &source.window()[start..end];
        if line.trim_ascii().is_empty() {
            continue;
        }
        let parsed = match line.len() {
            0..=MAX_LINE => from_exact_json::<Event>(line)
                .map_err(|error| (error.column().saturating_sub(1), jsonl::message(&error))),
            _ => Err((0, "the line is too long".to_string())),
        };
        let place = source.position(start);
        match parsed {
            Ok(mut event) => {
                upgrader.upgrade(&mut event);
                if event.time < last {
                    return Err(place.error("the timestamp is earlier than the previous event's"));
                }
                last = event.time;
                if let Some(entry) = entry(&event).map_err(|message| place.error(message))? {
                    pairing.push_event(entry, place)?;
                }
                pairing.store_event(event);
            }
            Err(_) if cut => {
                pairing.mark_truncated();
                return Ok(());
            }
            Err((column, message)) => {
                let line = &source.window()[start..end];
                let behind = line.get(..column).map_or(0, |before| before.chars().count());
                return Err(TextPosition { column: behind + 1, ..place }.error(message));
            }
        }
    }
    Ok(())
}

/// Converts an operation or fault event to an entry. `None` for other events.
fn entry(event: &Event) -> Result<Option<Entry>, String> {
    let time_ns = i64::try_from(event.time.0).ok();
    let make_entry = |kind, process, function, key, value| Entry {
        kind,
        process,
        function,
        key,
        value,
        error: None,
        time: time_ns.map(ParsedTimestamp::Whole),
        index: None,
        client: None,
        argument: None,
        node: None,
        term: None,
        committed: None,
        is_final: false,
    };
    Ok(match &event.kind {
        EventKind::Invoke(invocation) => {
            let op = invocation.op.clone();
            let process = ProcessLabel::Number(invocation.process.0);
            Some(Entry {
                client: invocation.client.clone(),
                ..make_entry(EntryType::Invoke, process, op.f, op.key, op.value)
            })
        }
        EventKind::Complete(completion) => {
            let op = completion.op.clone();
            let value = match (completion.outcome, &completion.result) {
                (Outcome::Ok, Value::Nil) => op.implied_result().clone(),
                (Outcome::Ok, result) => result.clone(),
                (Outcome::Fail | Outcome::Info, _) => op.value.clone(),
            };
            let process = ProcessLabel::Number(completion.process.0);
            Some(Entry {
                error: completion.error.clone().map(Value::Keyword),
                argument: Some(op.value),
                node: completion.node.clone(),
                term: completion.term,
                ..make_entry(EntryType::Complete(completion.outcome), process, op.f, op.key, value)
            })
        }
        EventKind::Fault(fault) => {
            let (process, function, value) = fault_entry(fault);
            let kind = EntryType::Complete(Outcome::Info);
            let function = Function::Other(function);
            Some(make_entry(kind, ProcessLabel::Named(process), function, None, value))
        }
        EventKind::Header(header) if header.version > Header::VERSION => {
            return Err(jsonl::ReadError::Version { found: header.version }.to_string());
        }
        EventKind::Header(_)
        | EventKind::Evidence(_)
        | EventKind::Observation(_)
        | EventKind::Fact(_)
        | EventKind::Sample(_)
        | EventKind::Phase { .. } => None,
    })
}

/// The process, function and value with which Jepsen would record a fault.
pub(crate) fn fault_entry(fault: &FaultEvent) -> (Value, SmolStr, Value) {
    let stage = match fault.stage {
        Stage::Start => "start",
        Stage::End => "end",
    };
    (Value::keyword("nemesis"), format!("{stage}-{}", fault.kind).into(), Value::Text(fault.what.as_str().into()))
}
