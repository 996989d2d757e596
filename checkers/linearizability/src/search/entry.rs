//! The input and the results of a search.

use duress_checker_api::Limit;

use super::spec::SequentialSpec;

/// The calls of one object.
pub(crate) type Entries<S> = [Entry<<S as SequentialSpec>::Op, <S as SequentialSpec>::Ret>];

/// The result of a model-specific monitor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MonitorVerdict {
    /// The calls are linearizable.
    Linearizable,
    /// The calls are not linearizable.
    Contradiction {
        /// The indices of calls that are non-linearizable on their own.
        calls: Vec<usize>,
        /// The violated rule.
        rule: &'static str,
    },
}

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<O, R> {
    /// The operation and its arguments.
    pub op: O,
    /// The invocation time, on any scale; only the order matters.
    pub invoked: u64,
    /// The return time and result, or `None` if the operation is indeterminate. Operations that definitely had no
    /// effect must be omitted.
    ///
    /// Invocations precede returns at the same time.
    pub returned: Option<(u64, R)>,
    /// Whether the operation, with this result, leaves every state unchanged, like a read or a CAS mismatch. The search
    /// trusts this to prune branches; `false` is always safe.
    pub passive: bool,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The history is linearizable.
    Linearizable {
        /// One linearization, as entry indices. Omitted indeterminate operations need not have taken effect.
        order: Vec<usize>,
    },
    /// The history is not linearizable.
    NotLinearizable {
        /// The first entry at whose return every order fails. Operations in progress then are optional, but must
        /// produce their recorded results if applied.
        stuck: usize,
    },
    /// The budget ran out.
    Unknown {
        /// The history is linearizable up to the return of this many of its operations.
        valid_up_to: usize,
        /// The exhausted resource.
        limit: Limit,
    },
}
