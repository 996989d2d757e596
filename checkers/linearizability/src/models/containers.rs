//! The sequential specification of queues, stacks, priority queues, deques and bags.

use std::collections::VecDeque;

use crate::search::SequentialSpec;

/// The removal order of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Discipline {
    /// First in, first out.
    Queue,
    /// Last in, first out.
    Stack,
    /// Smallest first.
    Priority,
    /// Greatest first. Elements are stored complemented, so that the greatest sorts first.
    Greatest,
    /// Either end, as requested.
    Deque,
    /// Any order.
    Bag,
}

/// A container and its elements.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Container {
    discipline: Discipline,
    items: VecDeque<i64>,
    /// A bag's indeterminate removals. They never return, so they are applied only when the bag must be empty.
    pending_removals: u32,
}

impl Container {
    /// Creates an empty container.
    pub fn new(discipline: Discipline) -> Container {
        Container { discipline, items: VecDeque::new(), pending_removals: 0 }
    }

    /// The elements: ascending for priority queues and bags, otherwise in insertion order.
    pub fn items(&self) -> &VecDeque<i64> {
        &self.items
    }

    /// Removes the element at an index of [`Container::items`], regardless of the discipline.
    pub fn take(&mut self, at: usize) -> Option<i64> {
        self.items.remove(at)
    }
}

/// A container operation. Elements are interned IDs, or the values themselves in a priority queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ContainerOp {
    /// Inserts an element, at the back if the container has ends.
    Insert(i64),
    /// Inserts an element at the front.
    InsertFront(i64),
    /// Removes the next element, or the front of a deque.
    Remove,
    /// Removes the back element.
    RemoveBack,
    /// Reads the next element.
    Peek,
    /// Reads the back element.
    PeekBack,
}

/// The result of a container operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ContainerRet {
    /// The element was inserted.
    Done,
    /// The removed or peeked element, or `None` if the container was empty.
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
                self.pending_removals += 1;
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
                let Some(left) = self.pending_removals.checked_sub(self.items.len() as u32) else { return false };
                self.pending_removals = left;
                self.items.clear();
                true
            }
            _ => self.invoke(op) == *ret,
        }
    }
}
