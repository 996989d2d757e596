//! Reads a native history file with the reader of stored runs.

use std::io::{self, Read};

use duress_core::history::packed::{PackedForm, PackedRun};
use duress_core::history::{
    Conventions, EventKind, Format, Function, ImportMetadata, Imported, Moment, NemesisEntry, Operation, OperationRef,
    Outcome, Value, jsonl,
};

use super::PackedParts;
use crate::pairing::is_regular_transaction;
use crate::readers::events::fault_entry;

/// The history, whose sample has all operations unless a few can stand for them. `None` if it needs the general reader.
pub(super) fn read(text: &mut dyn Read) -> Option<PackedParts> {
    let mut text = LineFeeds { text, last_line: Vec::new() };
    let run = PackedRun::read(&mut text, usize::MAX).ok()??;
    // The general reader takes an unterminated last line if it is an event, and refuses it if it is not UTF-8.
    let last_line = str::from_utf8(&text.last_line).ok()?;
    let is_cut_off = !last_line.trim_ascii().is_empty() && jsonl::event(&text.last_line).is_err();
    if run.malformed().is_some() || run.has_blank_lines() || run.lacks_operations() || run.is_truncated() != is_cut_off
    {
        return None;
    }
    let operations =
        examples(&run).unwrap_or_else(|| (0..run.operation_count()).map(|at| run.operation(at).cloned()).collect());
    if !operations.iter().filter(|operation| operation.op.f == Function::Txn).all(is_regular_transaction) {
        return None;
    }
    let (events, positions) = run.other_events();
    let nemesis = events.iter().zip(positions).filter_map(|(event, position)| {
        let EventKind::Fault(fault) = &event.kind else { return None };
        let (process, function, value) = fault_entry(fault);
        let time_ns = i64::try_from(event.time.0).ok();
        let at = Moment { index: (*position).into(), time_ns, line: *position as usize + 1 };
        Some(NemesisEntry { process, function, value, at })
    });
    let sample = Imported {
        format: Format::JsonLines,
        conventions: Conventions::NATIVE,
        operations,
        nemesis: nemesis.collect(),
        entries: run.event_count() as u64,
        independent: false,
        events: events.to_vec(),
        truncated: run.is_truncated(),
        account: ImportMetadata::default(),
    };
    Some(PackedParts { sample, counts: run.counts(), form: PackedForm::Run(Box::new(run)) })
}

/// The first operation of each kind, in a history of registers with scalar values. Any other history needs all of its
/// operations to infer its model.
fn examples(run: &PackedRun) -> Option<Vec<Operation>> {
    let mut seen = [false; KINDS];
    let mut examples = Vec::new();
    for at in 0..run.operation_count() {
        if !std::mem::replace(&mut seen[kind(run.operation(at))?], true) {
            examples.push(run.operation(at).cloned());
        }
    }
    Some(examples)
}

const KINDS: usize = 3 * 3 * 3 * 3;

/// Numbers the combinations of a register's function, the types of two values, and the outcome.
#[inline(always)]
fn kind(OperationRef { op, result, outcome, .. }: OperationRef<'_>) -> Option<usize> {
    let scalar = |value: &Value| match value {
        Value::Nil => Some(0),
        Value::Int(_) => Some(1),
        Value::Text(_) => Some(2),
        _ => None,
    };
    let (function, first, second) = match (op.f, op.value.as_sequence()) {
        (Function::Read, _) => (0, op.value, result.unwrap_or(&Value::Nil)),
        (Function::Write, _) => (1, op.value, result.unwrap_or(&Value::Nil)),
        (Function::Cas, Some([from, to])) if result.is_none_or(|one| std::ptr::eq(one, op.value)) => (2, from, to),
        _ => return None,
    };
    let outcome = match outcome {
        Outcome::Ok => 0,
        Outcome::Fail => 1,
        Outcome::Info => 2,
    };
    Some(((function * 3 + scalar(first)?) * 3 + scalar(second)?) * 3 + outcome)
}

/// Fails at a carriage return, which ends a line only for the general reader.
struct LineFeeds<'t> {
    text: &'t mut dyn Read,
    /// The bytes after the last line feed so far.
    last_line: Vec<u8>,
}

impl Read for LineFeeds<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let length = self.text.read(into)?;
        let bytes = &into[..length];
        if memchr::memchr(b'\r', bytes).is_some() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        match memchr::memrchr(b'\n', bytes) {
            Some(end) => bytes[end + 1..].clone_into(&mut self.last_line),
            None => self.last_line.extend_from_slice(bytes),
        }
        Ok(length)
    }
}
