//! The operations behind a chart. A packed history is charted without expanding it.

use std::borrow::Cow;

use duress_core::history::packed::{CompactHistory, OperationOutline};
use duress_core::history::{Function, Operation};

/// The operations of a history, in the order of their invocations.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    Full(&'a [Operation]),
    Packed(&'a CompactHistory),
}

impl<'a> Source<'a> {
    pub(super) fn len(self) -> usize {
        match self {
            Source::Full(operations) => operations.len(),
            Source::Packed(history) => history.counts().operations,
        }
    }

    #[inline]
    pub(super) fn outline(self, at: usize) -> OperationOutline {
        match self {
            Source::Full(operations) => OperationOutline::from(&operations[at]),
            Source::Packed(history) => history.outline(at),
        }
    }

    pub(super) fn outlines(self) -> impl Iterator<Item = OperationOutline> + 'a {
        (0..self.len()).map(move |at| self.outline(at))
    }

    pub(super) fn operation(self, at: usize) -> Cow<'a, Operation> {
        match self {
            Source::Full(operations) => Cow::Borrowed(&operations[at]),
            Source::Packed(history) => history.operation(at),
        }
    }

    pub(super) fn function(self, at: usize) -> Function {
        match self {
            Source::Full(operations) => operations[at].op.f.clone(),
            Source::Packed(history) => history.function(at),
        }
    }

    /// The operation, if it may name a client or a node. Those of a packed history never do.
    pub(super) fn with_hosts(self, at: usize) -> Option<&'a Operation> {
        match self {
            Source::Full(operations) => Some(&operations[at]),
            Source::Packed(_) => None,
        }
    }
}
