//! The trait that connects a sequential specification to histories, searches and shrinking.

use std::hash::Hash;

use duress_checker_api::Deadline;
use duress_checker_api::values::Values;
use duress_core::history::{Known, Operation, Value};

use crate::proofs::Proof;
use crate::search::entry::{Entries, Found};
use crate::search::{Entry, Outcome, SequentialSpec, forward};

/// An operation as a call of an object.
pub(crate) struct Call<S: SequentialSpec> {
    /// The operation.
    pub op: S::Op,
    /// The result, or `None` if the call is indeterminate.
    pub ret: Option<S::Ret>,
    /// See [`Entry::passive`].
    pub passive: bool,
}

impl<S: SequentialSpec> Call<S> {
    /// A call that may change the object.
    pub(crate) fn new(op: S::Op, ret: Option<S::Ret>) -> Self {
        Call { op, ret, passive: false }
    }

    /// A read-only call.
    pub(crate) fn look(op: S::Op, ret: S::Ret) -> Self {
        Call { op, ret: Some(ret), passive: true }
    }
}

/// A call of an object.
pub(crate) type CallOf<O> = Entry<Op<O>, <<O as Object>::Spec as SequentialSpec>::Ret>;

/// An object's result type.
pub(crate) type RetOf<O> = <<O as Object>::Spec as SequentialSpec>::Ret;

/// An object's operation type.
pub(crate) type Op<O> = <<O as Object>::Spec as SequentialSpec>::Op;

/// Calls that can be checked independently of all others.
pub(crate) struct Part<S: SequentialSpec> {
    /// The key, if the history has keys.
    pub key: Option<Value>,
    /// The calls, in the order of their invocations.
    pub entries: Vec<Entry<S::Op, S::Ret>>,
    /// Each call's operation index in the history, or [`NOBODY`] for calls that set up the initial state.
    pub sources: Vec<u32>,
}

/// The source index of synthetic calls.
pub(crate) const NOBODY: u32 = u32::MAX;

/// A sequential object that histories can be checked against.
pub(crate) trait Object: Send + Sync {
    /// The sequential specification.
    type Spec: SequentialSpec<Op: Clone + PartialEq + Send + Sync, Ret: Clone + Send + Sync>
        + Clone
        + Eq
        + Hash
        + Send
        + Sync;

    /// The name that `--model` takes.
    fn name(&self) -> &'static str;

    /// A one-line description.
    fn about(&self) -> &'static str;

    /// The default initial state.
    fn initial(&self) -> Self::Spec;

    /// The key of the object that an operation accesses.
    fn key<'o>(&self, operation: &'o Operation) -> Option<&'o Value> {
        operation.op.key.as_ref()
    }

    /// The operations that lead from the default state to `state`. Fails if `state` is invalid for this object.
    fn begin(&self, state: &Value, _values: &mut Values) -> Result<Vec<Op<Self>>, String> {
        Err(format!("it can't begin with {state}"))
    }

    /// Like [`Object::begin`], for objects whose initial state depends on the calls made.
    fn begin_part(&self, state: &Value, _: &Entries<Self::Spec>, values: &mut Values) -> Result<Vec<Op<Self>>, String> {
        self.begin(state, values)
    }

    /// Candidate prefixes for an unknown initial state: if any state explains the calls, one of these does. Returns
    /// `None` if they cannot be enumerated.
    fn pasts(&self, _entries: &Entries<Self::Spec>) -> Option<Vec<Vec<Op<Self>>>> {
        None
    }

    /// Whether operations missing from an excerpt could change the object arbitrarily, and so explain any result.
    fn is_open(&self) -> bool {
        true
    }

    /// An operation missing from an excerpt that would explain a blocking call, and its display name.
    fn unseen(&self, _call: &CallOf<Self>) -> Option<(Op<Self>, &'static str)> {
        None
    }

    /// Whether reads refine an unknown state after one of [`Object::pasts`]. If so, no call is passive.
    fn learns(&self) -> bool {
        false
    }

    /// Decodes an operation into calls, or into none if it imposes no constraint. Fails if the operation is
    /// unsupported.
    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        values: &mut Values,
        calls: &mut Vec<Call<Self::Spec>>,
    ) -> Result<(), String>;

    /// Splits one key's calls into independent partitions. By default there is one.
    fn split(&self, part: Part<Self::Spec>) -> Vec<Part<Self::Spec>> {
        vec![part]
    }

    /// Decides without a search, or returns `None` if that is not possible.
    fn monitor(&self, _: &Entries<Self::Spec>) -> Option<Found> {
        None
    }

    /// Searches for an order. With `certify`, one is given with [`Outcome::Linearizable`].
    fn search(&self, entries: &Entries<Self::Spec>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        forward::either(self.initial(), entries, deadline, memory_bytes, certify)
    }

    /// A short proof of a violation, if one is found. Only requested for non-linearizable calls.
    fn proof(&self, _entries: &Entries<Self::Spec>) -> Option<Proof> {
        None
    }

    /// Alternative results for a call, each with a call that wrote the value.
    fn instead(&self, _entries: &Entries<Self::Spec>, _call: usize) -> Vec<(RetOf<Self>, Option<usize>)> {
        Vec::new()
    }

    /// Whether the search prunes using later events, so that its failure point need not be the first inexplicable
    /// return.
    fn looks_ahead(&self) -> bool {
        false
    }

    /// Subsets of `calls`, smallest first, that are invalid only if `calls` is. Each drops the calls that completed
    /// before a point where the state is known. At most [`crate::object::CUTS`].
    fn cuts(&self, _entries: &Entries<Self::Spec>, _calls: &[usize]) -> Vec<Vec<usize>> {
        Vec::new()
    }

    /// Assigns each call a class whose joint removal preserves linearizability, or `None` if it must stay. By default
    /// each passive call is its own class.
    fn classes(&self, entries: &Entries<Self::Spec>) -> Vec<Option<u64>> {
        entries.iter().enumerate().map(|(at, entry)| entry.passive.then_some(at as u64)).collect()
    }
}

/// How many calls began before an excerpt. They come first.
pub(crate) fn early<T, R>(entries: &[Entry<T, R>]) -> usize {
    entries.iter().take_while(|entry| entry.invoked == 0).count()
}

/// Prepends a sequential prefix to the calls. [Early](early) calls remain concurrent with the prefix.
pub(crate) fn after<O: Object>(object: &O, past: &[Op<O>], entries: &Entries<O::Spec>) -> Vec<CallOf<O>> {
    let mut state = object.initial();
    let shift = past.len() as u64 * 2;
    let done = (0..).zip(past).map(|(at, op)| {
        let returned = Some((at * 2 + 2, state.invoke(op)));
        Entry { op: op.clone(), invoked: at * 2 + 1, returned, passive: false }
    });
    let mut all: Vec<_> = entries.to_vec();
    for entry in &mut all {
        entry.invoked += if entry.invoked == 0 { 0 } else { shift };
        entry.passive &= !object.learns();
        if let Some((end, _)) = &mut entry.returned {
            *end = end.saturating_add(shift);
        }
    }
    let early = early(&all);
    all.splice(early..early, done);
    all
}

/// The maximum number of cuts tried.
pub(crate) const CUTS: usize = 64;
