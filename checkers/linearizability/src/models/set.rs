//! The sequential specification of sets.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::search::SequentialSpec;

/// A set's elements and, if its initial contents are unknown, the elements known to be absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Set(pub BTreeSet<u32>, Option<BTreeSet<u32>>);

/// A set operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SetOp {
    /// Adds an element.
    Add(u32),
    /// Removes an element.
    Remove(u32),
    /// Tests membership.
    Contains(u32),
    /// Reads all elements.
    Read,
    /// Makes the contents unknown.
    Forget,
}

/// The result of a set operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SetRet {
    /// Applied, without reporting whether the set changed.
    Done,
    /// Applied; the flag reports whether the set changed.
    Changed(bool),
    /// Whether the element is there.
    Holds(bool),
    /// The elements.
    Elements(Arc<BTreeSet<u32>>),
}

impl SequentialSpec for Set {
    type Op = SetOp;
    type Ret = SetRet;

    fn invoke(&mut self, op: &SetOp) -> SetRet {
        if let (Some(absent), SetOp::Add(element) | SetOp::Remove(element)) = (&mut self.1, op) {
            match op {
                SetOp::Add(_) => absent.remove(element),
                _ => absent.insert(*element),
            };
        }
        match op {
            SetOp::Forget => {
                *self = Set(BTreeSet::new(), Some(BTreeSet::new()));
                SetRet::Done
            }
            SetOp::Add(element) => SetRet::Changed(self.0.insert(*element)),
            SetOp::Remove(element) => SetRet::Changed(self.0.remove(element)),
            SetOp::Contains(element) => SetRet::Holds(self.0.contains(element)),
            SetOp::Read => SetRet::Elements(Arc::new(self.0.clone())),
        }
    }

    fn is_valid_step(&mut self, op: &SetOp, ret: &SetRet) -> bool {
        self.learn(op, ret);
        match (op, ret) {
            (SetOp::Add(_) | SetOp::Remove(_), SetRet::Done) => {
                self.invoke(op);
                true
            }
            (SetOp::Read, SetRet::Elements(elements)) => self.0 == **elements,
            _ => self.invoke(op) == *ret,
        }
    }
}

impl Set {
    /// Refines unknown contents with a call's result.
    fn learn(&mut self, op: &SetOp, ret: &SetRet) {
        let Some(absent) = &mut self.1 else { return };
        let present = match (op, ret) {
            (SetOp::Add(element), SetRet::Changed(changed)) => Some((element, !changed)),
            (SetOp::Remove(element), SetRet::Changed(changed)) => Some((element, *changed)),
            (SetOp::Contains(element), SetRet::Holds(holds)) => Some((element, *holds)),
            (SetOp::Read, SetRet::Elements(elements)) => {
                if self.0.is_subset(elements) && absent.is_disjoint(elements) {
                    *self = Set((**elements).clone(), None);
                }
                return;
            }
            _ => None,
        };
        if let Some((element, present)) =
            present.filter(|(element, _)| !self.0.contains(element) && !absent.contains(element))
        {
            if present {
                self.0.insert(*element)
            } else {
                absent.insert(*element)
            };
        }
    }
}
