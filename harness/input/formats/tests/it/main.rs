//! Integration tests of history formats: parsing, located errors and robustness.

mod dialects;
mod jsonl;
mod malformed;
mod properties;
mod samples;
mod sessions;

use std::fmt::Write as _;
use std::path::PathBuf;

use duress_core::history::{Conventions, FailureSemantics, Function, KnownEffect, NilRead};

use duress_core::history::{EventKind, Op, Operation, Outcome, Value, operations};
use duress_formats::{Field, Format, Imported, Keys, MapEntry, Options, detect, losses, read, read_from, write};
use proptest::prelude::*;

fn corpus(name: &str) -> Vec<u8> {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(name);
    std::fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

fn import(name: &str) -> Imported {
    read(&corpus(name), &Options::default()).unwrap_or_else(|e| panic!("{name}: {e}"))
}

/// The value that a text spells, or the error's line, column and message.
fn value(text: &str) -> Result<Value, (usize, usize, String)> {
    let history = format!("{{:process 0 :type :invoke :f :write :value\n{text}\n}}");
    match read(history.as_bytes(), &Options { keys: Keys::Single, ..Options::default() }) {
        Ok(imported) => Ok(imported.operations[0].op.value.clone()),
        Err(e) => Err((e.line, e.column, e.message)),
    }
}

fn formats_read(name: &str, options: &Options) -> Imported {
    read(&corpus(name), options).unwrap()
}

/// The content of a history, without its source locations and format.
type NormalizedHistory =
    Vec<(u64, Function, Option<Value>, Value, Option<Value>, Outcome, Option<Value>, usize, usize)>;

fn normalize(history: &Imported) -> NormalizedHistory {
    let mut order: Vec<u64> = Vec::new();
    for operation in &history.operations {
        order.extend([Some(operation.invoked.index), operation.completed.map(|m| m.index)].into_iter().flatten());
    }
    order.sort_unstable();
    let rank = |index| order.binary_search(&index).unwrap();
    let one = |o: &duress_formats::Operation| {
        let end = o.completed.map_or(usize::MAX, |m| rank(m.index));
        let function = o.op.f.clone();
        let key = o.op.key.clone();
        (
            o.process.0,
            function,
            key,
            o.op.value.clone(),
            o.result.clone(),
            o.outcome,
            o.error.clone(),
            rank(o.invoked.index),
            end,
        )
    };
    history.operations.iter().map(one).collect()
}

/// One line per transaction: process, outcome and steps.
fn transactions(history: &Imported) -> Vec<String> {
    let steps = |operation: &Operation| operation.result.as_ref().unwrap_or(&operation.op.value).to_string();
    let line = |o: &Operation| format!("{} {:?} {}", o.process.0, o.outcome, steps(o));
    history.operations.iter().map(line).collect()
}
