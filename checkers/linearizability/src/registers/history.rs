//! A run's operations, key by key, as entries of the search.

use std::collections::BTreeMap;
use std::fmt;

use duress_checker_api::groups::Groups;
use duress_checker_api::{RegisterOp, RunView};
use duress_core::history::{Conventions, KnownEffect, OperationRef, Value};
use foldhash::HashMap;

use crate::models::register::RegisterRet;
use crate::search::Entry;

/// The values below this number, which most workloads use, are found without hashing.
const SMALL_INTEGERS: usize = 256;

/// An index into [`KeyHistory::values`], which is cheap to compare and hash.
pub(super) type Symbol = u32;

pub(super) type KeyEntry = Entry<RegisterOp<Symbol>, RegisterRet<Symbol>>;

/// The history of one register.
pub(super) struct KeyHistory<'r> {
    pub(super) key: Key<'r>,
    /// The operations to linearize. Excludes failed operations, indeterminate reads and unobservable indeterminate
    /// writes.
    pub(super) entries: Vec<KeyEntry>,
    /// Each entry's index among the run's operations.
    pub(super) operations: Vec<usize>,
    /// All operations on this key, among the run's operations.
    pub(super) all: &'r [u32],
    pub(super) values: Vec<Value>,
    pub(super) initial: Symbol,
}

/// A register's name, or `None` if the history has only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key<'r>(pub(super) Option<&'r Value>);

impl fmt::Display for Key<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            None => f.write_str("the register"),
            Some(Value::Text(name)) => f.write_str(name),
            Some(key) => key.fmt(f),
        }
    }
}

/// The operations on one register. Its [`KeyHistory`] exists only while it is searched.
pub(super) struct KeyOperations<'r> {
    pub(super) key: Key<'r>,
    /// Indices among the run's operations.
    pub(super) all: Vec<u32>,
    /// How many entries return.
    pub(super) completed: usize,
}

/// A run's register operations, grouped by key.
#[derive(Default)]
pub(super) struct KeyedOperations<'r> {
    /// Sorted by key.
    pub(super) keys: Vec<KeyOperations<'r>>,
    /// The number of indeterminate writes and CAS operations.
    pub(super) indeterminate: usize,
    /// The number of operations omitted because their result has the wrong type.
    pub(super) mistyped: usize,
    /// The number of omitted non-register operations, and the index of the first.
    pub(super) unsupported: (usize, Option<usize>),
}

/// The information that the end of an operation gives.
enum Ending<'r> {
    Returned(RegisterRet<&'r Value>),
    Indeterminate,
    Mistyped,
    Uninformative,
}

#[inline]
fn ending<'r>(operation: OperationRef<'r>, op: &RegisterOp<&Value>, conventions: Conventions) -> Ending<'r> {
    match (operation.effect(conventions), op) {
        // A failed cas may have failed for any reason (a timeout on the way, say), so it doesn't
        // prove that the register held something else, unless the history's convention says so.
        (KnownEffect::NotHeld(_), RegisterOp::Cas { .. }) => Ending::Returned(RegisterRet::Mismatch),
        (KnownEffect::Nothing | KnownEffect::NotHeld(_), _) | (KnownEffect::Maybe, RegisterOp::Read) => {
            Ending::Uninformative
        }
        (KnownEffect::Maybe, _) => Ending::Indeterminate,
        (KnownEffect::Happened(value), RegisterOp::Read) => Ending::Returned(RegisterRet::Value(value)),
        (KnownEffect::Happened(value), _) if value == operation.op.value || *value == Value::Bool(true) => {
            Ending::Returned(RegisterRet::Done)
        }
        (KnownEffect::Happened(_), _) => Ending::Mistyped,
    }
}

pub(super) fn by_key<'r>(run: &RunView<'r>) -> KeyedOperations<'r> {
    let mut keys = Groups::default();
    let mut all = KeyedOperations::default();
    for at in 0..run.operation_count() {
        let operation = run.operation(at);
        let Some(op) = RegisterOp::from_op(operation.op) else {
            all.unsupported = (all.unsupported.0 + 1, all.unsupported.1.or(Some(at)));
            continue;
        };
        let new = || KeyOperations { key: Key(operation.op.key), all: Vec::new(), completed: 0 };
        let register = keys.get_or_insert_with(operation.op.key, new);
        register.all.push(at as u32);
        match ending(operation, &op, run.conventions) {
            Ending::Returned(_) => register.completed += usize::from(operation.completed.is_some()),
            Ending::Indeterminate => all.indeterminate += 1,
            Ending::Mistyped => all.mistyped += 1,
            Ending::Uninformative => {}
        }
    }
    all.keys.extend(keys.into_entries().into_iter().map(|(_, register)| register));
    all.keys.sort_by_key(|register| register.key);
    all
}

pub(super) fn history<'r>(run: &RunView<'r>, initial: &'r Value, key: Key<'r>, all: &'r [u32]) -> KeyHistory<'r> {
    // Most registers have few values, and growing these costs as much as the search.
    let capacity = all.len().min(128);
    let mut known = HashMap::default();
    let mut values = Vec::with_capacity(capacity);
    let mut small: [Option<Symbol>; SMALL_INTEGERS] = [None; _];
    let mut intern = |value: &'r Value| {
        let add = || {
            values.push(value.clone());
            values.len() as Symbol - 1
        };
        match value.as_int().and_then(|number| small.get_mut(usize::try_from(number).ok()?)) {
            Some(symbol) => *symbol.get_or_insert_with(add),
            None => *known.entry(value).or_insert_with(add),
        }
    };
    let initial = intern(initial);
    let mut entries = Vec::with_capacity(all.len());
    let mut operations = Vec::with_capacity(all.len());
    for at in all.iter().map(|at| *at as usize) {
        let operation = run.operation(at);
        let span = run.span(at);
        let Some(request) = RegisterOp::from_op(operation.op) else { continue };
        let op = match request {
            RegisterOp::Read => RegisterOp::Read,
            RegisterOp::Write(value) => RegisterOp::Write(intern(value)),
            RegisterOp::Cas { from, to } => RegisterOp::Cas { from: intern(from), to: intern(to) },
        };
        let ret = match ending(operation, &request, run.conventions) {
            Ending::Returned(RegisterRet::Value(value)) => Some(RegisterRet::Value(intern(value))),
            Ending::Returned(RegisterRet::Done) => Some(RegisterRet::Done),
            Ending::Returned(RegisterRet::Mismatch) => Some(RegisterRet::Mismatch),
            Ending::Indeterminate => None,
            Ending::Mistyped | Ending::Uninformative => continue,
        };
        let returned = ret.and_then(|ret| Some((span.completed? as u64, ret)));
        let passive = op == RegisterOp::Read || matches!(returned, Some((_, RegisterRet::Mismatch)));
        entries.push(Entry { op, invoked: span.invoked as u64, returned, passive });
        operations.push(at);
    }
    if entries.iter().any(|entry| entry.returned.is_none()) {
        let keep = observable(&entries);
        let mut kept = keep.iter();
        operations.retain(|_| *kept.next().unwrap_or(&true));
        let mut kept = keep.iter();
        entries.retain(|_| *kept.next().unwrap_or(&true));
    }
    KeyHistory { key, entries, operations, all, values, initial }
}

/// The value that an operation observes when it takes effect.
pub(super) fn observed_value(entry: &KeyEntry) -> Option<Symbol> {
    match (&entry.op, &entry.returned) {
        (RegisterOp::Read, Some((_, RegisterRet::Value(value)))) => Some(*value),
        (RegisterOp::Cas { from, .. }, _) => Some(*from),
        _ => None,
    }
}

/// The value that an operation writes if it takes effect.
pub(super) fn written_value(entry: &KeyEntry) -> Option<Symbol> {
    match &entry.op {
        RegisterOp::Write(value) => Some(*value),
        RegisterOp::Cas { to, .. } => Some(*to),
        RegisterOp::Read => None,
    }
}

/// Which entries have to be kept. An indeterminate write or cas of a value that no kept operation
/// observes can be left out: take it away from any linearization, and the operations between it
/// and the next change of the register still have their results, since none of them observed it.
/// (And a history without it is linearizable only if the one with it is: it may never happen.)
fn observable(entries: &[KeyEntry]) -> Vec<bool> {
    let mut keep: Vec<bool> = entries.iter().map(|entry| entry.returned.is_some()).collect();
    let mut by_value: BTreeMap<Symbol, Vec<usize>> = BTreeMap::new();
    for (i, entry) in entries.iter().enumerate() {
        if let (None, Some(value)) = (&entry.returned, written_value(entry)) {
            by_value.entry(value).or_default().push(i);
        }
    }
    let mut worklist: Vec<Symbol> =
        entries.iter().filter(|entry| entry.returned.is_some()).filter_map(observed_value).collect();
    while let Some(value) = worklist.pop().filter(|_| !by_value.is_empty()) {
        for i in by_value.remove(&value).unwrap_or_default() {
            keep[i] = true;
            // An indeterminate cas that is kept may need the value that it starts from.
            worklist.extend(observed_value(&entries[i]));
        }
    }
    keep
}
