//! The sequential specification of sets.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::search::SequentialSpec;

/// A set and its elements; and, if nobody knows what else was in it at first, what surely is not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Set(pub BTreeSet<u32>, Option<BTreeSet<u32>>);

/// What can be asked of a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SetOp {
    /// To hold an element.
    Add(u32),
    /// To hold an element no longer.
    Remove(u32),
    /// Whether it holds an element.
    Contains(u32),
    /// All its elements.
    Read,
    /// To hold what nobody knows.
    Forget,
}

/// What a set answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SetRet {
    /// It is done; whether it changed anything isn't said.
    Done,
    /// It is done, and this is whether it changed anything.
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
    /// Takes what a call says of what nobody knew yet.
    fn learn(&mut self, op: &SetOp, ret: &SetRet) {
        let Some(absent) = &mut self.1 else { return };
        let held = match (op, ret) {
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
        if let Some((element, held)) =
            held.filter(|(element, _)| !self.0.contains(element) && !absent.contains(element))
        {
            if held {
                self.0.insert(*element)
            } else {
                absent.insert(*element)
            };
        }
    }
}
