//! A run's operations, key by key, as entries of the search.

use std::collections::BTreeSet;
use std::fmt;

use duress_checker_api::{Initial, RegisterOp, Run};
use duress_collections::{SharedSort, SortedMap};
use duress_core::history::{KnownEffect, Value};

use crate::models::register::{Register, RegisterRet};
use crate::pipeline::KeyIndex;
use crate::search::Entry;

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
    pub(super) all: Vec<usize>,
    pub(super) values: Vec<Value>,
    pub(super) initial: Symbol,
    /// The number of indeterminate writes and CAS operations.
    pub(super) indeterminate: usize,
}

impl KeyHistory<'_> {
    /// How many entries returned.
    pub(super) fn completed(&self) -> usize {
        self.entries.iter().filter(|entry| entry.returned.is_some()).count()
    }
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

/// A run's register operations, grouped by key.
pub(super) struct KeyedHistories<'r> {
    /// Sorted by key.
    pub(super) keys: Vec<KeyHistory<'r>>,
    /// The number of operations omitted because their result has the wrong type.
    pub(super) mistyped: usize,
    /// The number of omitted non-register operations, and the index of the first.
    pub(super) unsupported: (usize, Option<usize>),
}

/// Groups operations by key. Initial values come from `given`, falling back to `model`.
pub(super) fn by_key<'r>(run: &'r Run<'_>, model: &Register, given: &Initial) -> KeyedHistories<'r> {
    let (mut index, mut keys) = (KeyIndex::default(), Vec::new());
    let mut unsupported = (0, None);
    for (at, operation) in run.operations.iter().enumerate() {
        if RegisterOp::from_op(&operation.op).is_some() {
            let key = operation.op.key.as_ref();
            index.partition(key, &mut keys, || (Key(key), Vec::new())).1.push(at);
        } else {
            unsupported = (unsupported.0 + 1, unsupported.1.or(Some(at)));
        }
    }
    keys.shared_sort_by_key(|(key, _)| *key);
    let mut mistyped = 0;
    let initial_value = |key: Key<'_>| given.value_for(key.0).unwrap_or(&model.0);
    let keys = keys.into_iter().map(|(key, all)| history(run, initial_value(key), key, all, &mut mistyped)).collect();
    KeyedHistories { keys, mistyped, unsupported }
}

fn history<'r>(
    run: &'r Run<'_>,
    initial_value: &Value,
    key: Key<'r>,
    all: Vec<usize>,
    mistyped: &mut usize,
) -> KeyHistory<'r> {
    let mut symbols = Symbols::default();
    let initial = symbols.intern(initial_value);
    let mut entries: Vec<KeyEntry> = Vec::new();
    let mut operations = Vec::new();
    let mut indeterminate = 0;
    for &at in &all {
        let operation = &run.operations[at];
        let op = match RegisterOp::from_op(&operation.op) {
            Some(RegisterOp::Read) => RegisterOp::Read,
            Some(RegisterOp::Write(value)) => RegisterOp::Write(symbols.intern(value)),
            Some(RegisterOp::Cas { from, to }) => {
                RegisterOp::Cas { from: symbols.intern(from), to: symbols.intern(to) }
            }
            None => continue,
        };
        let ret = match (operation.effect(run.conventions), &op) {
            // A failed cas may have failed for any reason (a timeout on the way, say), so it doesn't
            // prove that the register held something else, unless the history's convention says so.
            (KnownEffect::NotHeld(_), RegisterOp::Cas { .. }) => Some(RegisterRet::Mismatch),
            (KnownEffect::Nothing | KnownEffect::NotHeld(_), _) | (KnownEffect::Maybe, RegisterOp::Read) => continue,
            (KnownEffect::Maybe, _) => {
                indeterminate += 1;
                None
            }
            (KnownEffect::Happened(value), RegisterOp::Read) => Some(RegisterRet::Value(symbols.intern(value))),
            (KnownEffect::Happened(value), _) if *value == operation.op.value || *value == Value::Bool(true) => {
                Some(RegisterRet::Done)
            }
            (KnownEffect::Happened(_), _) => {
                *mistyped += 1;
                continue;
            }
        };
        let span = run.spans[at];
        let returned = ret.and_then(|ret| Some((span.completed? as u64, ret)));
        let passive = op == RegisterOp::Read || matches!(returned, Some((_, RegisterRet::Mismatch)));
        entries.push(Entry { op, invoked: span.invoked as u64, returned, passive });
        operations.push(at);
    }
    let keep = observable(&entries);
    let mut kept = keep.iter();
    operations.retain(|_| *kept.next().unwrap_or(&true));
    let mut kept = keep.iter();
    entries.retain(|_| *kept.next().unwrap_or(&true));
    KeyHistory { key, entries, operations, all, values: symbols.values, initial, indeterminate }
}

#[derive(Default)]
struct Symbols {
    known: SortedMap<Value, Symbol>,
    values: Vec<Value>,
}

impl Symbols {
    fn intern(&mut self, value: &Value) -> Symbol {
        if let Some(symbol) = self.known.get(value) {
            return *symbol;
        }
        let symbol = self.values.len() as Symbol;
        self.known.insert(value.clone(), symbol);
        self.values.push(value.clone());
        symbol
    }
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
    let mut by_value: SortedMap<Symbol, Vec<usize>> = SortedMap::new();
    for (i, entry) in entries.iter().enumerate() {
        if let (None, Some(value)) = (&entry.returned, written_value(entry)) {
            by_value.entry(value).or_default().push(i);
        }
    }
    let mut observed: BTreeSet<Symbol> = BTreeSet::new();
    let mut worklist: Vec<Symbol> =
        entries.iter().filter(|entry| entry.returned.is_some()).filter_map(observed_value).collect();
    while let Some(value) = worklist.pop() {
        if !observed.insert(value) {
            continue;
        }
        for i in by_value.remove(&value).unwrap_or_default() {
            keep[i] = true;
            // An indeterminate cas that is kept may need the value that it starts from.
            worklist.extend(observed_value(&entries[i]));
        }
    }
    keep
}
