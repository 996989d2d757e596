//! Decodes a history into independent partitions of calls.

use std::collections::BTreeMap;

use duress_checker_api::groups::Groups;
use duress_checker_api::nil_reads::Reads;
use duress_checker_api::values::ValueInterner;
use duress_checker_api::{Initial, RunView};
use duress_core::history::{KnownEffect, OperationRef, Process, Value};

use crate::object::{DecodedCall, Object, ObjectPartition, SYNTHETIC, early_count, with_prefix};
use crate::search::{Entry, SequentialSpec};

/// A history decoded into partitions.
pub(crate) struct DecodedHistory<S: SequentialSpec> {
    pub(crate) parts: Vec<ObjectPartition<S>>,
    /// The number of operations that impose no constraint.
    pub(crate) uninformative: usize,
    /// The reads of single registers inside larger operations.
    pub(crate) inner_reads: Reads,
}

/// Decodes a history. The error holds the location of the first unsupported operation and the reason.
pub(crate) fn read<O: Object>(
    object: &O,
    history: &RunView<'_>,
    initial: &Initial,
) -> Result<DecodedHistory<O::Spec>, (String, String)> {
    // Operations that began before an excerpt get time zero; all others are later.
    let before = history.before().len() as u64;
    let moment = |index: u64| index.saturating_add(1).saturating_sub(before);
    let mut values = ValueInterner::new(history.conventions);
    let mut keys = Groups::default();
    let mut calls = Vec::new();
    let mut uninformative = 0;
    let mut names = ObjectNames::default();
    for source in 0..history.operation_count() {
        let operation = history.operation(source);
        let known = operation.effect(history.conventions);
        if known == KnownEffect::Nothing {
            uninformative += 1;
            continue;
        }
        object
            .calls(&history.expanded_operation(source), known, &mut values, &mut calls)
            .map_err(|reason| (operation.invoked.location(), reason))?;
        uninformative += usize::from(calls.is_empty());
        if calls.is_empty() {
            continue;
        }
        let key = object.key(operation.op);
        names.record(operation, key);
        let part = keys.get_or_insert_with(key, || ObjectPartition {
            key: key.cloned(),
            entries: Vec::new(),
            sources: Vec::new(),
        });
        let invoked = moment(operation.invoked.index);
        for DecodedCall { op, ret, passive } in calls.drain(..) {
            // A read-only call may have taken effect before the excerpt.
            if passive && invoked == 0 {
                continue;
            }
            let end = operation.completed.map_or(u64::MAX, |end| moment(end.index));
            part.entries.push(Entry { op, invoked, returned: ret.map(|ret| (end, ret)), passive });
            part.sources.push(source as u32);
        }
    }
    names.validate()?;
    let mut whole: Vec<ObjectPartition<O::Spec>> = keys.into_entries().into_iter().map(|(_, part)| part).collect();
    if matches!(initial, Initial::Given(_)) {
        for part in &mut whole {
            prepend_initial(object, part, initial, &mut values)
                .map_err(|reason| ("the initial state".to_string(), reason))?;
        }
    }
    Ok(DecodedHistory {
        parts: whole.into_iter().flat_map(|part| object.split(part)).collect(),
        uninformative,
        inner_reads: values.reads,
    })
}

/// Tracks object names given as operation values, which could also be client names.
#[derive(Default)]
struct ObjectNames<'h> {
    named: Option<OperationRef<'h>>,
    nameless: Option<OperationRef<'h>>,
    /// The first name used by each process. `several` is set if any process uses another.
    users: BTreeMap<Process, &'h Value>,
    several: bool,
}

impl<'h> ObjectNames<'h> {
    fn record(&mut self, operation: OperationRef<'h>, key: Option<&'h Value>) {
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
    fn validate(&self) -> Result<(), (String, String)> {
        let Some(named) = self.named else { return Ok(()) };
        if let Some(nameless) = self.nameless {
            return Err((nameless.invoked.location(), "the operation names no object, but other operations do".into()));
        }
        let first = self.users.values().next();
        if !self.several && self.users.values().any(|name| Some(name) != first) {
            let reason = format!(
                "{} may name either the object or its holder, because each process uses only one name",
                named.op.value
            );
            return Err((named.invoked.location(), reason));
        }
        Ok(())
    }
}

/// Prepends calls that establish the given initial state.
fn prepend_initial<O: Object>(
    object: &O,
    part: &mut ObjectPartition<O::Spec>,
    initial: &Initial,
    values: &mut ValueInterner,
) -> Result<(), String> {
    let Some(state) = initial.value_for(part.key.as_ref()).filter(|state| !state.is_nil()) else { return Ok(()) };
    let prefix = object.partition_setup_ops(state, &part.entries, values)?;
    let early = early_count(&part.entries);
    part.entries = with_prefix(object, &prefix, &part.entries);
    part.sources.splice(early..early, prefix.iter().map(|_| SYNTHETIC));
    Ok(())
}
