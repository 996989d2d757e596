//! The operations behind a chart. A packed history is charted without expanding it.

use std::borrow::Cow;

use duress_checker_api::RunView;
use duress_core::history::packed::{CompactHistory, OperationOutline};
use duress_core::history::{Function, Operation, OperationRef};

/// The operations of a history, in the order of their invocations.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    Run(&'a RunView<'a>),
    Packed(&'a CompactHistory),
}

impl<'a> Source<'a> {
    pub(super) fn len(self) -> usize {
        match self {
            Source::Run(run) => run.operation_count(),
            Source::Packed(history) => history.counts().operations,
        }
    }

    #[inline]
    pub(super) fn outline(self, at: usize) -> OperationOutline {
        match self {
            Source::Run(run) => OperationOutline::from(run.operation(at)),
            Source::Packed(history) => history.outline(at),
        }
    }

    pub(super) fn outlines(self) -> impl Iterator<Item = OperationOutline> + 'a {
        (0..self.len()).map(move |at| self.outline(at))
    }

    pub(super) fn operation(self, at: usize) -> Cow<'a, Operation> {
        match self {
            Source::Run(run) => Cow::Owned(run.operation(at).cloned()),
            Source::Packed(history) => history.operation(at),
        }
    }

    pub(super) fn function(self, at: usize) -> Function {
        match self {
            Source::Run(run) => run.operation(at).op.f.clone(),
            Source::Packed(history) => history.function(at),
        }
    }

    /// The operation, if it may name a client or a node. Those of a packed history never do.
    pub(super) fn with_hosts(self, at: usize) -> Option<OperationRef<'a>> {
        match self {
            Source::Run(run) => Some(run.operation(at)),
            Source::Packed(_) => None,
        }
    }
}
