//! Decodes a history into independent partitions of calls.

use std::collections::BTreeMap;

use duress_checker_api::nil_reads::Reads;
use duress_checker_api::values::Values;
use duress_checker_api::{Initial, Run};
use duress_core::history::{Known, Operation, Process, Value};

use crate::object::{Call, NOBODY, Object, Part, after, early};
use crate::pipeline::KeyIndex;
use crate::search::{Entry, SequentialSpec};

/// A history decoded into partitions.
pub(crate) struct Read<S: SequentialSpec> {
    pub(crate) parts: Vec<Part<S>>,
    /// The number of operations that impose no constraint.
    pub(crate) silent: usize,
    /// The reads of single registers inside larger operations.
    pub(crate) inner_reads: Reads,
}

/// Decodes a history. The error holds the location of the first unsupported operation and the reason.
pub(crate) fn read<O: Object>(
    object: &O,
    history: &Run<'_>,
    initial: &Initial,
) -> Result<Read<O::Spec>, (String, String)> {
    // Operations that began before an excerpt get time zero; all others are later.
    let before = history.before.len() as u64;
    let moment = |index: u64| index.saturating_add(1).saturating_sub(before);
    let mut values = Values::new(history.conventions);
    let mut whole: Vec<Part<O::Spec>> = Vec::new();
    let mut keys = KeyIndex::default();
    let mut calls = Vec::new();
    let mut silent = 0;
    let mut names = Names::default();
    for (source, operation) in history.operations.iter().enumerate() {
        let known = operation.known(history.conventions);
        if known == Known::Nothing {
            silent += 1;
            continue;
        }
        object.calls(operation, known, &mut values, &mut calls).map_err(|why| (operation.invoked.place(), why))?;
        silent += usize::from(calls.is_empty());
        if calls.is_empty() {
            continue;
        }
        let key = object.key(operation);
        names.see(operation, key);
        let part =
            keys.partition(key, &mut whole, || Part { key: key.cloned(), entries: Vec::new(), sources: Vec::new() });
        let invoked = moment(operation.invoked.index);
        for Call { op, ret, passive } in calls.drain(..) {
            // A read-only call may have taken effect before the excerpt.
            if passive && invoked == 0 {
                continue;
            }
            let end = operation.completed.map_or(u64::MAX, |end| moment(end.index));
            part.entries.push(Entry { op, invoked, returned: ret.map(|ret| (end, ret)), passive });
            part.sources.push(source as u32);
        }
    }
    names.are_clear()?;
    if matches!(initial, Initial::Given(_)) {
        for part in &mut whole {
            begin(object, part, initial, &mut values).map_err(|why| ("the initial state".to_string(), why))?;
        }
    }
    Ok(Read {
        parts: whole.into_iter().flat_map(|part| object.split(part)).collect(),
        silent,
        inner_reads: values.reads,
    })
}

/// Tracks object names given as operation values, which could also be client names.
#[derive(Default)]
struct Names<'h> {
    named: Option<&'h Operation>,
    nameless: Option<&'h Operation>,
    /// The first name used by each process. `several` is set if any process uses another.
    users: BTreeMap<Process, &'h Value>,
    several: bool,
}

impl<'h> Names<'h> {
    fn see(&mut self, operation: &'h Operation, key: Option<&'h Value>) {
        match key {
            Some(name) if operation.op.key.is_none() => {
                self.named.get_or_insert(operation);
                self.several |= *self.users.entry(operation.process).or_insert(name) != name;
            }
            Some(_) => {}
            None => self.nameless = self.nameless.or(Some(operation)),
        }
    }

    /// Fails with a location and a reason if an operation's object is ambiguous.
    fn are_clear(&self) -> Result<(), (String, String)> {
        let Some(named) = self.named else { return Ok(()) };
        if let Some(nameless) = self.nameless {
            return Err((nameless.invoked.place(), "it doesn't say which object it is on, as others do".into()));
        }
        let first = self.users.values().next();
        if !self.several && self.users.values().any(|name| Some(name) != first) {
            let why = format!("{} names the object or who holds it: each process uses one name only", named.op.value);
            return Err((named.invoked.place(), why));
        }
        Ok(())
    }
}

/// Prepends calls that establish the given initial state.
fn begin<O: Object>(
    object: &O,
    part: &mut Part<O::Spec>,
    initial: &Initial,
    values: &mut Values,
) -> Result<(), String> {
    let Some(state) = initial.of(part.key.as_ref()).filter(|state| !state.is_nil()) else { return Ok(()) };
    let past = object.begin_part(state, &part.entries, values)?;
    let early = early(&part.entries);
    part.entries = after(object, &past, &part.entries);
    part.sources.splice(early..early, past.iter().map(|_| NOBODY));
    Ok(())
}
