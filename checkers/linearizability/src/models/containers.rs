//! The sequential specification of queues, stacks, priority queues, deques and bags.

use std::collections::VecDeque;

use crate::search::SequentialSpec;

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
