//! Removes elements from the history of a collection, or of transactions, as if they had never existed.
//!
//! The insertions of an element disappear together with every sighting of it, also within the results of other
//! operations. Deleting the same element from a legal execution leaves a legal execution, so a projection of a valid
//! history is valid. This needs operations that treat elements independently: a history with `size` is not projected.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::history::{Operation, Outcome, Value};

/// A part of a history that can be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Removable<'a> {
    /// An element. In transactions it belongs to a key.
    Element(Option<&'a Value>, &'a Value),
    /// A read, by the index of its operation and of its step within a transaction.
    Read(usize, usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Family {
    Set,
    /// A set that is checked by the last read of each node.
    ReplicatedSet,
    Queue,
    /// Transactions whose reads return lists or sets.
    Collections,
    /// Transactions whose reads return one value.
    Registers,
}

/// The relation of an operation to the elements.
enum Access<'a> {
    /// It concerns only this element.
    One(&'a Value),
    /// It returns these elements, if any, and changes nothing.
    Read(&'a [Value]),
    /// It takes these elements. If it is indeterminate it may have taken others, so it is never removed.
    Take(&'a [Value]),
    Transaction(Vec<MicroOp<'a>>),
}

struct MicroOp<'a> {
    is_read: bool,
    key: &'a Value,
    /// The value that was written or read.
    value: &'a Value,
}

/// A history without some of its elements and reads.
pub(super) struct Projection<'a> {
    family: Family,
    operations: &'a [Operation],
    accesses: Vec<Access<'a>>,
    pub(super) removed: BTreeSet<Removable<'a>>,
}

impl<'a> Projection<'a> {
    /// `None` if projection is not known to be sound for this built-in model and these operations.
    pub(super) fn new(model: &str, operations: &'a [Operation]) -> Option<Projection<'a>> {
        let family = match model {
            "set" | "set-final" | "set-full" => Family::Set,
            "set-replicas" => Family::ReplicatedSet,
            "queue" | "total-queue" | "exactly-once-queue" | "stack" | "bag" | "deque" => Family::Queue,
            "priority-queue" | "max-priority-queue" => Family::Queue,
            "list-append" | "set-add" => Family::Collections,
            "rw-register" | "multi-register" => Family::Registers,
            _ => return None,
        };
        let access = |operation: &'a Operation| match family {
            _ if operation.op.is_probe() => Some(Access::Read(&[])),
            Family::Set | Family::ReplicatedSet => set_access(operation),
            Family::Queue => queue_access(operation),
            Family::Collections | Family::Registers => transaction(operation, family),
        };
        let accesses = operations.iter().map(access).collect::<Option<_>>()?;
        Some(Projection { family, operations, accesses, removed: BTreeSet::new() })
    }

    /// The reads and the elements of the `kept` operations, each in order of appearance.
    pub(super) fn removable(&self, kept: &[bool]) -> [Vec<Removable<'a>>; 2] {
        let mut reads = Vec::new();
        let mut elements = Vec::new();
        let mut seen = BTreeSet::new();
        let mut note = |key, values: &'a [Value]| {
            elements.extend(values.iter().map(|value| Removable::Element(key, value)).filter(|one| seen.insert(*one)));
        };
        let final_reads = self.final_reads();
        for (at, access) in self.accesses.iter().enumerate().filter(|(at, _)| kept[*at]) {
            match *access {
                Access::One(element) => note(None, std::slice::from_ref(element)),
                Access::Take(values) => note(None, values),
                Access::Read(values) => {
                    note(None, values);
                    reads.extend((!final_reads.contains(&at)).then_some(Removable::Read(at, 0)));
                }
                Access::Transaction(ref steps) => {
                    for (index, step) in steps.iter().enumerate() {
                        reads.extend(step.is_read.then_some(Removable::Read(at, index)));
                        // A write of nil may be read as any empty value.
                        if !step.is_read && !step.value.is_nil() {
                            note(Some(step.key), std::slice::from_ref(step.value));
                        }
                    }
                }
            }
        }
        [reads, elements]
    }

    /// The last successful reads of a set. Without them, an earlier stale read would look like a loss.
    fn final_reads(&self) -> BTreeSet<usize> {
        let mut last = BTreeMap::new();
        for (at, read) in self.operations.iter().enumerate() {
            let node = match self.family {
                Family::Set => None,
                Family::ReplicatedSet => read.node.as_ref().or(read.client.as_ref().map(|client| &client.node)),
                _ => break,
            };
            if read.op.f.is_read() && read.outcome == Outcome::Ok && !read.op.is_probe() {
                last.insert((&read.op.key, node), at);
            }
        }
        last.into_values().collect()
    }

    /// Whether anything remains of an operation.
    pub(super) fn keeps(&self, at: usize) -> bool {
        match &self.accesses[at] {
            Access::One(element) => !self.removed.contains(&Removable::Element(None, element)),
            Access::Read(_) => !self.removed.contains(&Removable::Read(at, 0)),
            Access::Take(_) => true,
            Access::Transaction(steps) => {
                steps.iter().enumerate().any(|(index, step)| self.keeps_step(at, index, step))
            }
        }
    }

    fn keeps_step(&self, at: usize, index: usize, step: &MicroOp<'a>) -> bool {
        let is_element = !step.is_read || self.family == Family::Registers;
        let lost_element = is_element && self.removed.contains(&Removable::Element(Some(step.key), step.value));
        !lost_element && !self.removed.contains(&Removable::Read(at, index))
    }

    /// Projects the argument or the result of an operation that is [kept](Self::keeps).
    pub(super) fn apply(&self, at: usize, value: &mut Value) {
        match (&self.accesses[at], value) {
            (Access::Read(_) | Access::Take(_), value) => self.filter(None, value),
            (Access::Transaction(steps), Value::Vector(items)) => {
                let mut steps = steps.iter().enumerate();
                items.retain_mut(|item| {
                    let Some((index, step)) = steps.next() else { return true };
                    if let (true, Family::Collections, Value::Vector(parts)) = (step.is_read, self.family, item) {
                        parts.iter_mut().skip(2).for_each(|read| self.filter(Some(step.key), read));
                    }
                    self.keeps_step(at, index, step)
                });
            }
            _ => {}
        }
    }

    fn filter(&self, key: Option<&Value>, collection: &mut Value) {
        if let Value::Vector(items) | Value::Set(items) = collection {
            items.retain(|item| !self.removed.contains(&Removable::Element(key, item)));
        }
    }
}

/// The result of a successful operation, unless it is nil.
fn returned(operation: &Operation) -> Option<&Value> {
    operation.result.as_ref().filter(|result| operation.outcome == Outcome::Ok && !result.is_nil())
}

/// The returned elements. `None` if the result is not a collection.
fn returned_elements(operation: &Operation) -> Option<&[Value]> {
    returned(operation).map_or(Some(&[]), Value::as_elements)
}

fn set_access(operation: &Operation) -> Option<Access<'_>> {
    match operation.op.name() {
        "add" | "broadcast" | "remove" | "contains" => Some(Access::One(&operation.op.value)),
        "read" => returned_elements(operation).map(Access::Read),
        _ => None,
    }
}

fn queue_access(operation: &Operation) -> Option<Access<'_>> {
    let argument = &operation.op.value;
    let result = returned(operation);
    let is_indeterminate = operation.outcome == Outcome::Info;
    // The suffixes select an end of the queue: `push-front`, `extract-min`.
    match operation.op.name().split('-').next()? {
        "enqueue" | "enq" | "offer" | "push" | "insert" | "add" => {
            // Nil also means an empty queue, and a refusal depends on the other elements.
            (!argument.is_nil() && result != Some(&Value::Bool(false))).then_some(Access::One(argument))
        }
        "dequeue" | "deq" | "poll" | "pop" | "take" | "extract" | "peek" => Some(match result {
            Some(element) => Access::One(element),
            None if is_indeterminate => Access::Take(&[]),
            None => Access::Read(&[]),
        }),
        "drain" => Some(match returned_elements(operation)? {
            [] if !is_indeterminate => Access::Read(&[]),
            taken => Access::Take(taken),
        }),
        _ => None,
    }
}

fn transaction(operation: &Operation, family: Family) -> Option<Access<'_>> {
    let Some(value) = returned(operation).or(Some(&operation.op.value)).filter(|value| !value.is_nil()) else {
        // An operation without data, such as `:init`.
        return Some(Access::Read(&[]));
    };
    let steps = value.as_sequence()?;
    if !operation.op.value.is_nil() && operation.op.value.as_sequence()?.len() != steps.len() {
        return None;
    }
    let steps = steps.iter().map(|step| {
        let [Value::Keyword(verb) | Value::Text(verb), key, value] = step.as_sequence()? else { return None };
        let is_read = match (verb.as_str(), family) {
            ("r" | "read", Family::Registers) => true,
            ("r" | "read", _) if value.is_nil() || value.as_elements().is_some() => true,
            ("w" | "write", Family::Registers) | ("append" | "add", Family::Collections) => false,
            _ => return None,
        };
        Some(MicroOp { is_read, key, value })
    });
    steps.collect::<Option<_>>().map(Access::Transaction)
}
