//! Decodes histories of queues, stacks, priority queues, deques and bags.

pub(crate) mod packed;

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::values::ValueInterner;
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::unsupported;
use crate::models::containers::{Container, ContainerOp, ContainerRet, Discipline};
use crate::object::{DecodedCall, Object};
use crate::search::entry::{Entries, MonitorVerdict};
use crate::{monitor, search};

/// One initially empty container per key.
#[derive(Clone, Copy)]
pub(crate) struct Containers(pub Discipline);

impl Containers {
    /// Maps a function name to an operation. Insertions get a placeholder element.
    fn decode_function(&self, function: &Function) -> Option<ContainerOp> {
        let [insert, front] = [ContainerOp::Insert(0), ContainerOp::InsertFront(0)];
        let name = function.name().replace('_', "-");
        Some(match (self.0, name.as_str()) {
            (Discipline::Deque, "push-back" | "push-right" | "add-last" | "enqueue-back" | "rpush") => insert,
            (Discipline::Deque, "push-front" | "push-left" | "add-first" | "enqueue-front" | "lpush") => front,
            (Discipline::Deque, "pop-front" | "pop-left" | "remove-first" | "lpop") => ContainerOp::Remove,
            (Discipline::Deque, "pop-back" | "pop-right" | "remove-last" | "rpop") => ContainerOp::RemoveBack,
            (Discipline::Deque, "peek-front" | "peek-left" | "peek-first") => ContainerOp::Peek,
            (Discipline::Deque, "peek-back" | "peek-right" | "peek-last") => ContainerOp::PeekBack,
            (Discipline::Deque, _) => return None,
            (_, "peek") => ContainerOp::Peek,
            (Discipline::Queue, "enqueue" | "enq" | "offer" | "push") => insert,
            (Discipline::Queue, "dequeue" | "deq" | "poll" | "pop") => ContainerOp::Remove,
            (Discipline::Stack, "push") => insert,
            (Discipline::Stack, "pop") => ContainerOp::Remove,
            (Discipline::Priority | Discipline::Greatest, "enqueue" | "add" | "insert" | "push" | "offer") => insert,
            (Discipline::Priority | Discipline::Greatest, "dequeue" | "extract" | "poll" | "pop") => {
                ContainerOp::Remove
            }
            (Discipline::Priority, "extract-min" | "delete-min" | "pop-min") => ContainerOp::Remove,
            (Discipline::Priority, "peek-min" | "find-min") => ContainerOp::Peek,
            (Discipline::Greatest, "extract-max" | "delete-max" | "pop-max") => ContainerOp::Remove,
            (Discipline::Greatest, "peek-max" | "find-max") => ContainerOp::Peek,
            (Discipline::Bag, "add" | "insert" | "put" | "push" | "enqueue") => insert,
            (Discipline::Bag, "take" | "remove" | "pop" | "dequeue") => ContainerOp::Remove,
            _ => return None,
        })
    }

    fn item(&self, value: &Value, values: &mut ValueInterner) -> Result<i64, String> {
        match (self.0, value) {
            (_, Value::Nil) => Err("nil is not a valid element".into()),
            (Discipline::Priority | Discipline::Greatest, value) => {
                let priority = value.as_int().ok_or_else(|| format!("the priority {value} is not an integer"))?;
                Ok(if self.0 == Discipline::Greatest { !priority } else { priority })
            }
            (_, value) => Ok(values.intern(value).into()),
        }
    }
}

impl Object for Containers {
    type Spec = Container;

    fn name(&self) -> &'static str {
        match self.0 {
            Discipline::Queue => "queue",
            Discipline::Stack => "stack",
            Discipline::Priority => "priority-queue",
            Discipline::Greatest => "max-priority-queue",
            Discipline::Deque => "deque",
            Discipline::Bag => "bag",
        }
    }

    fn description(&self) -> &'static str {
        match self.0 {
            Discipline::Queue => {
                "linearizable FIFO queues: enqueue v, dequeue -> v or nil (empty), peek, drain -> [v ...]"
            }
            Discipline::Stack => "linearizable LIFO stacks: push v, pop -> v or nil (empty), peek",
            Discipline::Priority => {
                "linearizable priority queues: insert n, extract-min -> the smallest n, or nil (empty), peek"
            }
            Discipline::Greatest => "linearizable max-priority queues: insert n, extract-max -> the largest n, peek",
            Discipline::Deque => {
                "linearizable double-ended queues: push-front v, push-back v, pop-front, pop-back, peek-front, \
                 peek-back"
            }
            Discipline::Bag => "linearizable unordered bags: add v, take -> v or nil (empty)",
        }
    }

    fn initial(&self) -> Container {
        Container::new(self.0)
    }

    /// The state lists the elements in removal order, or bottom to top for a stack.
    fn setup_ops(&self, state: &Value, values: &mut ValueInterner) -> Result<Vec<ContainerOp>, String> {
        let elements = state.as_elements().ok_or_else(|| format!("{state} is not a collection"))?;
        elements.iter().map(|element| Ok(ContainerOp::Insert(self.item(element, values)?))).collect()
    }

    /// With unique insertions, an element seen before or without its insertion was present initially, in the order
    /// seen. Other initial elements could only add constraints. Returns `None` for deques and for repeated insertions
    /// or removals.
    fn candidate_prefixes(&self, entries: &Entries<Container>) -> Option<Vec<Vec<ContainerOp>>> {
        let mut inserted: BTreeMap<i64, u64> = BTreeMap::new();
        for entry in entries {
            match entry.op {
                ContainerOp::Insert(item) if inserted.insert(item, entry.invoked).is_some() => return None,
                ContainerOp::InsertFront(_) => return None,
                _ => {}
            }
        }
        if self.0 == Discipline::Deque {
            return None;
        }
        let mut taken: BTreeMap<i64, u64> = BTreeMap::new();
        for entry in entries {
            let Some((end, ContainerRet::Taken(Some(item)))) = &entry.returned else { continue };
            // An element seen after its removal must be a duplicate.
            let repeated = match entry.op {
                ContainerOp::Peek | ContainerOp::PeekBack => taken.get(item).is_some_and(|out| entry.invoked > *out),
                _ => taken.insert(*item, *end).is_some(),
            };
            if repeated {
                return None;
            }
        }
        let mut seen: Vec<(u64, i64)> = Vec::new();
        for entry in entries {
            if let Some((end, ContainerRet::Taken(Some(item)))) = &entry.returned
                && inserted.get(item).is_none_or(|from| end < from)
            {
                seen.push((*end, *item));
            }
        }
        seen.sort_unstable();
        let mut known = BTreeSet::new();
        seen.retain(|(_, item)| known.insert(*item));
        if self.0 == Discipline::Stack {
            seen.reverse();
        }
        Some(vec![seen.into_iter().map(|(_, item)| ContainerOp::Insert(item)).collect()])
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Container>>,
    ) -> Result<(), String> {
        let function = &operation.op.f;
        match (self.decode_function(function), known) {
            (Some(op @ (ContainerOp::Insert(_) | ContainerOp::InsertFront(_))), known) => {
                let item = self.item(&operation.op.value, values)?;
                let front = matches!(op, ContainerOp::InsertFront(_));
                let op = if front { ContainerOp::InsertFront(item) } else { ContainerOp::Insert(item) };
                calls.push(DecodedCall::new(
                    op,
                    matches!(known, KnownEffect::Happened(_)).then_some(ContainerRet::Done),
                ));
                Ok(())
            }
            (Some(op), KnownEffect::Happened(Value::Nil)) => {
                calls.push(DecodedCall {
                    op,
                    ret: Some(ContainerRet::Taken(None)),
                    passive: self.0 != Discipline::Bag,
                });
                Ok(())
            }
            (Some(op), KnownEffect::Happened(value)) => {
                let taken = ContainerRet::Taken(Some(self.item(value, values)?));
                let is_peek = matches!(op, ContainerOp::Peek | ContainerOp::PeekBack);
                calls.push(if is_peek { DecodedCall::read_only(op, taken) } else { DecodedCall::new(op, Some(taken)) });
                Ok(())
            }
            (Some(ContainerOp::Peek | ContainerOp::PeekBack), _) => Ok(()),
            (Some(op), _) => {
                calls.push(DecodedCall::new(op, None));
                Ok(())
            }
            (None, KnownEffect::Happened(drained)) if *function == Function::Drain && self.0 == Discipline::Queue => {
                let Some(drained) = drained.as_elements() else {
                    return Err(format!("the drain returned {drained}, which is not a list"));
                };
                for value in drained {
                    let taken = ContainerRet::Taken(Some(self.item(value, values)?));
                    calls.push(DecodedCall::new(ContainerOp::Remove, Some(taken)));
                }
                // A drain ends with an empty result.
                calls.push(DecodedCall::read_only(ContainerOp::Remove, ContainerRet::Taken(None)));
                Ok(())
            }
            (None, _) if *function == Function::Drain && self.0 == Discipline::Queue => {
                Err("the result of the drain is unknown".into())
            }
            (None, _) => unsupported(
                operation,
                match self.0 {
                    Discipline::Queue => "enqueue, dequeue, peek and drain",
                    Discipline::Stack => "push, pop and peek",
                    Discipline::Priority => "insert, extract-min and peek",
                    Discipline::Greatest => "insert, extract-max and peek",
                    Discipline::Deque => "push, pop and peek at the front or back",
                    Discipline::Bag => "add and take",
                },
            ),
        }
    }

    fn monitor(&self, entries: &Entries<Container>) -> Option<MonitorVerdict> {
        monitor::check(self.0, entries)
    }

    /// All calls on one element form a class, even if it is only peeked. Each empty result is its own class.
    fn classes(&self, entries: &Entries<Container>) -> Vec<Option<u64>> {
        let empty = |at: usize| Some(at as u64 + (1 << 63));
        let class = |(at, entry): (usize, &search::Entry<ContainerOp, ContainerRet>)| match (&entry.op, &entry.returned)
        {
            (ContainerOp::Insert(item) | ContainerOp::InsertFront(item), _)
            | (_, Some((_, ContainerRet::Taken(Some(item))))) => Some(item.cast_unsigned() & !(1 << 63)),
            (ContainerOp::Remove | ContainerOp::RemoveBack, None) => None,
            _ => empty(at),
        };
        entries.iter().enumerate().map(class).collect()
    }
}
