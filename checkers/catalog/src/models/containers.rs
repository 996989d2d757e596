//! Queues, stacks, priority queues, deques and bags: what is put in is taken out once, in some order.

mod packed;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use duress_core::history::{Function, Known, Operation, Value};
use stateright::semantics::SequentialSpec;

pub use self::packed::check_packed;
use super::object::{Call, Entries, Found, Object};
use super::values::Values;
use super::{cannot, monitor};

/// Which element is taken next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Discipline {
    /// The first that was put in.
    Queue,
    /// The last that was put in.
    Stack,
    /// The smallest.
    Priority,
    /// The greatest. Elements are held as what they are below zero, so that the smallest of those is it.
    Greatest,
    /// The one at the end that is asked for.
    Deque,
    /// Any.
    Bag,
}

/// A container and its elements.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Container {
    discipline: Discipline,
    items: VecDeque<i64>,
    /// Of a bag: removals whose result nobody saw. They never end, so they take their elements only when it must be empty.
    unseen: u32,
}

impl Container {
    /// An empty one.
    pub fn new(discipline: Discipline) -> Container {
        Container { discipline, items: VecDeque::new(), unseen: 0 }
    }

    /// Its elements: in the order in which they were put in, or ascending where the smallest is
    /// taken first, or where any may be.
    pub fn items(&self) -> &VecDeque<i64> {
        &self.items
    }

    /// Takes the element at a place among [`Container::items`], whatever the discipline says.
    pub fn take(&mut self, at: usize) -> Option<i64> {
        self.items.remove(at)
    }
}

/// What can be asked of a container. Elements are numbers that stand for values; where the smallest
/// is taken first they are the values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ContainerOp {
    /// To put an element in, at the back where there are ends.
    Insert(i64),
    /// To put an element in at the front.
    InsertFront(i64),
    /// To take the next element out, the front one of a deque.
    Remove,
    /// To take the element at the back out.
    RemoveBack,
    /// Which element is the next.
    Peek,
    /// Which element is at the back.
    PeekBack,
}

/// What a container answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ContainerRet {
    /// It is in.
    Done,
    /// The element that was taken or seen; `None`: there was none.
    Taken(Option<i64>),
}

impl SequentialSpec for Container {
    type Op = ContainerOp;
    type Ret = ContainerRet;

    fn invoke(&mut self, op: &ContainerOp) -> ContainerRet {
        let last_first = self.discipline == Discipline::Stack;
        let taken = match op {
            ContainerOp::Insert(item) => {
                let sorted = matches!(self.discipline, Discipline::Priority | Discipline::Greatest | Discipline::Bag);
                let at = if sorted { self.items.partition_point(|other| other < item) } else { self.items.len() };
                self.items.insert(at, *item);
                return ContainerRet::Done;
            }
            ContainerOp::InsertFront(item) => {
                self.items.push_front(*item);
                return ContainerRet::Done;
            }
            ContainerOp::Remove if self.discipline == Discipline::Bag => {
                self.unseen += 1;
                self.items.front().copied()
            }
            ContainerOp::Remove if !last_first => self.items.pop_front(),
            ContainerOp::Remove | ContainerOp::RemoveBack => self.items.pop_back(),
            ContainerOp::Peek if !last_first => self.items.front().copied(),
            ContainerOp::Peek | ContainerOp::PeekBack => self.items.back().copied(),
        };
        ContainerRet::Taken(taken)
    }

    fn is_valid_step(&mut self, op: &ContainerOp, ret: &ContainerRet) -> bool {
        match (self.discipline, op, ret) {
            (Discipline::Bag, ContainerOp::Remove | ContainerOp::Peek, ContainerRet::Taken(Some(item))) => {
                let found = self.items.binary_search(item);
                if let (Ok(at), ContainerOp::Remove) = (found, op) {
                    self.items.remove(at);
                }
                found.is_ok()
            }
            (Discipline::Bag, _, ContainerRet::Taken(None)) => {
                let Some(left) = self.unseen.checked_sub(self.items.len() as u32) else { return false };
                self.unseen = left;
                self.items.clear();
                true
            }
            _ => self.invoke(op) == *ret,
        }
    }
}

/// Containers, one per key, empty at first.
pub(crate) struct Containers(pub Discipline);

impl Containers {
    /// What an operation does, by its name; the element that is put in is not known here.
    fn does(&self, function: &Function) -> Option<ContainerOp> {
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

    fn item(&self, value: &Value, values: &mut Values) -> Result<i64, String> {
        match (self.0, value) {
            (_, Value::Nil) => Err("nil is no element".into()),
            (Discipline::Priority | Discipline::Greatest, value) => {
                let priority = value.as_int().ok_or_else(|| format!("{value} is no whole number, so no priority"))?;
                Ok(if self.0 == Discipline::Greatest { !priority } else { priority })
            }
            (_, value) => Ok(values.number(value).into()),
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

    fn about(&self) -> &'static str {
        match self.0 {
            Discipline::Queue => {
                "linearizable FIFO queues: enqueue v, dequeue -> v or nil (empty), peek, drain -> [v ...]"
            }
            Discipline::Stack => "linearizable LIFO stacks: push v, pop -> v or nil (empty), peek",
            Discipline::Priority => {
                "linearizable priority queues: insert n, extract-min -> the smallest n, or nil (empty), peek"
            }
            Discipline::Greatest => "the same, where the greatest comes out first: insert n, extract-max -> n, peek",
            Discipline::Deque => {
                "linearizable queues with two ends: push-front v, push-back v, pop-front, pop-back, peek-front, peek-back"
            }
            Discipline::Bag => "linearizable bags, of which any element may come out: add v, take -> v or nil (empty)",
        }
    }

    fn initial(&self) -> Container {
        Container::new(self.0)
    }

    /// Its elements, the next one first; of a stack, the last that was put in last.
    fn begin(&self, state: &Value, values: &mut Values) -> Result<Vec<ContainerOp>, String> {
        let elements = state.as_elements().ok_or_else(|| format!("{state} is no collection"))?;
        elements.iter().map(|element| Ok(ContainerOp::Insert(self.item(element, values)?))).collect()
    }

    /// Each element is put in once, so what came out before it was put in, or never was, had been there
    /// at first; in the order in which it came out. What else was there never came out, and forbids
    /// something at most. Can't be told where elements are put in or come out several times, or at two ends.
    fn pasts(&self, entries: &Entries<Container>) -> Option<Vec<Vec<ContainerOp>>> {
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
            // Whoever sees one again that is out already, sees another one.
            let again = match entry.op {
                ContainerOp::Peek | ContainerOp::PeekBack => taken.get(item).is_some_and(|out| entry.invoked > *out),
                _ => taken.insert(*item, *end).is_some(),
            };
            if again {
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
        known: Known<'_>,
        values: &mut Values,
        calls: &mut Vec<Call<Container>>,
    ) -> Result<(), String> {
        let function = &operation.op.f;
        match (self.does(function), known) {
            (Some(op @ (ContainerOp::Insert(_) | ContainerOp::InsertFront(_))), known) => {
                let item = self.item(&operation.op.value, values)?;
                let front = matches!(op, ContainerOp::InsertFront(_));
                let op = if front { ContainerOp::InsertFront(item) } else { ContainerOp::Insert(item) };
                calls.push(Call::new(op, matches!(known, Known::Happened(_)).then_some(ContainerRet::Done)));
                Ok(())
            }
            (Some(op), Known::Happened(Value::Nil)) => {
                calls.push(Call { op, ret: Some(ContainerRet::Taken(None)), passive: self.0 != Discipline::Bag });
                Ok(())
            }
            (Some(op), Known::Happened(value)) => {
                let taken = ContainerRet::Taken(Some(self.item(value, values)?));
                let looks = matches!(op, ContainerOp::Peek | ContainerOp::PeekBack);
                calls.push(if looks { Call::look(op, taken) } else { Call::new(op, Some(taken)) });
                Ok(())
            }
            (Some(ContainerOp::Peek | ContainerOp::PeekBack), _) => Ok(()),
            (Some(op), _) => {
                calls.push(Call::new(op, None));
                Ok(())
            }
            (None, Known::Happened(drained)) if *function == Function::Drain && self.0 == Discipline::Queue => {
                let Some(drained) = drained.as_elements() else {
                    return Err(format!("a drain gave {drained}, which is no list"));
                };
                for value in drained {
                    let taken = ContainerRet::Taken(Some(self.item(value, values)?));
                    calls.push(Call::new(ContainerOp::Remove, Some(taken)));
                }
                // It ends when there is no more.
                calls.push(Call::look(ContainerOp::Remove, ContainerRet::Taken(None)));
                Ok(())
            }
            (None, _) if *function == Function::Drain && self.0 == Discipline::Queue => {
                Err("a drain of which nobody knows what it took".into())
            }
            (None, _) => cannot(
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

    fn monitor(&self, entries: &Entries<Container>) -> Option<Found> {
        monitor::judge(self.0, entries)
    }

    /// All that is about one element goes together; looking into an empty container goes alone. An
    /// element that was seen but never taken is about nothing else either.
    fn classes(&self, entries: &Entries<Container>) -> Vec<Option<u64>> {
        let empty = |at: usize| Some(at as u64 + (1 << 63));
        let class =
            |(at, entry): (usize, &crate::wgl::Entry<ContainerOp, ContainerRet>)| match (&entry.op, &entry.returned) {
                (ContainerOp::Insert(item) | ContainerOp::InsertFront(item), _)
                | (_, Some((_, ContainerRet::Taken(Some(item))))) => Some(item.cast_unsigned() & !(1 << 63)),
                (ContainerOp::Remove | ContainerOp::RemoveBack, None) => None,
                _ => empty(at),
            };
        entries.iter().enumerate().map(class).collect()
    }
}
