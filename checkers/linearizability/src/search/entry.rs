//! The input and the results of a search.

use duress_checker_api::Limit;

use super::spec::SequentialSpec;

/// The calls of one object.
pub(crate) type Entries<S> = [Entry<<S as SequentialSpec>::Op, <S as SequentialSpec>::Ret>];

/// What an object's own method found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// There is an order.
    Order,
    /// There is none: these calls, as indices, contradict each other, by the rule told in words.
    Contradiction {
        /// The calls; with them alone there is no order either.
        calls: Vec<usize>,
        /// Which rule they break.
        rule: &'static str,
    },
}

/// One operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry<O, R> {
    /// What was asked.
    pub op: O,
    /// When it was asked, on any scale; only the order counts.
    pub invoked: u64,
    /// When it returned, on the same scale, and what. `None`: nobody knows whether it took or
    /// will take effect. An operation that certainly had no effect must be left out.
    ///
    /// Of a return and an invocation at the same moment, the invocation comes first.
    pub returned: Option<(u64, R)>,
    /// Whatever the state, with this result the operation leaves it as it was: a read, say, or a
    /// cas that didn't match. A promise of the caller's, which spares the search many branches;
    /// `false` is always right.
    pub passive: bool,
}

/// What the search found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// There is an order.
    Linearizable {
        /// One such order, as indices of entries. Indeterminate operations that are not in it
        /// need not have happened.
        order: Vec<usize>,
    },
    /// There is none.
    NotLinearizable {
        /// The entry at whose return every order fails; up to just before it there is one. What
        /// was in progress then need not have happened but, if it did, gave the result that it
        /// was to give.
        stuck: usize,
    },
    /// The budget ran out.
    Unknown {
        /// The history is linearizable up to the return of this many of its operations.
        valid_up_to: usize,
        /// What ran out.
        limit: Limit,
    },
}
