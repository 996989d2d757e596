//! The trait that connects a sequential specification to histories, searches and shrinking.

use std::hash::Hash;

use duress_checker_api::Deadline;
use duress_checker_api::values::ValueInterner;
use duress_core::history::{KnownEffect, OpRef, Operation, Value};

use crate::proofs::ViolationProof;
use crate::search::entry::{Entries, MonitorVerdict};
use crate::search::{Entry, Outcome, SequentialSpec, forward};

/// An operation as a call of an object.
pub(crate) struct DecodedCall<S: SequentialSpec> {
    pub op: S::Op,
    /// The result, or `None` if the call is indeterminate.
    pub ret: Option<S::Ret>,
    /// See [`Entry::passive`].
    pub passive: bool,
}

impl<S: SequentialSpec> DecodedCall<S> {
    /// A call that may change the object.
    pub(crate) fn new(op: S::Op, ret: Option<S::Ret>) -> Self {
        DecodedCall { op, ret, passive: false }
    }

    /// A read-only call.
    pub(crate) fn read_only(op: S::Op, ret: S::Ret) -> Self {
        DecodedCall { op, ret: Some(ret), passive: true }
    }
}

/// A call of an object.
pub(crate) type CallOf<O> = Entry<Op<O>, <<O as Object>::Spec as SequentialSpec>::Ret>;

/// An object's result type.
pub(crate) type RetOf<O> = <<O as Object>::Spec as SequentialSpec>::Ret;

/// An object's operation type.
pub(crate) type Op<O> = <<O as Object>::Spec as SequentialSpec>::Op;

/// Calls that can be checked independently of all others.
pub(crate) struct ObjectPartition<S: SequentialSpec> {
    /// The key, if the history has keys.
    pub key: Option<Value>,
    /// The calls, in the order of their invocations.
    pub entries: Vec<Entry<S::Op, S::Ret>>,
    /// Each call's operation index in the history, or [`SYNTHETIC`] for calls that set up the initial state.
    pub sources: Vec<u32>,
}

/// The source index of synthetic calls.
pub(crate) const SYNTHETIC: u32 = u32::MAX;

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
    fn description(&self) -> &'static str;

    /// The default initial state.
    fn initial(&self) -> Self::Spec;

    /// The key of the object that an operation accesses.
    fn key<'o>(&self, op: OpRef<'o>) -> Option<&'o Value> {
        op.key
    }

    /// The operations that lead from the default state to `state`. Fails if `state` is invalid for this object.
    fn setup_ops(&self, state: &Value, _values: &mut ValueInterner) -> Result<Vec<Op<Self>>, String> {
        Err(format!("{state} is not a valid initial state"))
    }

    /// Like [`Object::setup_ops`], for objects whose initial state depends on the calls made.
    fn partition_setup_ops(
        &self,
        state: &Value,
        _: &Entries<Self::Spec>,
        values: &mut ValueInterner,
    ) -> Result<Vec<Op<Self>>, String> {
        self.setup_ops(state, values)
    }

    /// Candidate prefixes for an unknown initial state: if any state explains the calls, one of these does. Returns
    /// `None` if they cannot be enumerated.
    fn candidate_prefixes(&self, _entries: &Entries<Self::Spec>) -> Option<Vec<Vec<Op<Self>>>> {
        None
    }

    /// Whether operations missing from an excerpt could change the object arbitrarily, and so explain any result.
    fn is_open(&self) -> bool {
        true
    }

    /// An operation missing from an excerpt that would explain a blocking call, and its display name.
    fn missing_operation(&self, _call: &CallOf<Self>) -> Option<(Op<Self>, &'static str)> {
        None
    }

    /// Whether reads refine an unknown state after one of [`Object::candidate_prefixes`]. If so, no call is passive.
    fn refines_on_read(&self) -> bool {
        false
    }

    /// Decodes an operation into calls, or into none if it imposes no constraint. Fails if the operation is
    /// unsupported.
    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        values: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Self::Spec>>,
    ) -> Result<(), String>;

    /// Splits one key's calls into independent partitions. By default there is one.
    fn split(&self, part: ObjectPartition<Self::Spec>) -> Vec<ObjectPartition<Self::Spec>> {
        vec![part]
    }

    /// Decides without a search, or returns `None` if that is not possible.
    fn monitor(&self, _: &Entries<Self::Spec>) -> Option<MonitorVerdict> {
        None
    }

    /// Searches for an order. With `certify`, one is given with [`Outcome::Linearizable`].
    fn search(&self, entries: &Entries<Self::Spec>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        forward::search_with_fallback(self.initial(), entries, deadline, memory_bytes, certify)
    }

    /// A short proof of a violation, if one is found. Only requested for non-linearizable calls.
    fn proof(&self, _entries: &Entries<Self::Spec>) -> Option<ViolationProof> {
        None
    }

    /// Alternative results for a call, each with a call that wrote the value.
    fn alternative_results(&self, _entries: &Entries<Self::Spec>, _call: usize) -> Vec<(RetOf<Self>, Option<usize>)> {
        Vec::new()
    }

    /// Whether the search prunes using later events, so that its failure point need not be the first inexplicable
    /// return.
    fn looks_ahead(&self) -> bool {
        false
    }

    /// Subsets of `calls`, smallest first, that are invalid only if `calls` is. Each drops the calls that completed
    /// before a point where the state is known. At most [`crate::object::MAX_CUTS`].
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
pub(crate) fn early_count<T, R>(entries: &[Entry<T, R>]) -> usize {
    entries.iter().take_while(|entry| entry.invoked == 0).count()
}

/// Prepends a sequential prefix to the calls. [Early](early_count) calls remain concurrent with the prefix.
pub(crate) fn with_prefix<O: Object>(object: &O, prefix: &[Op<O>], entries: &Entries<O::Spec>) -> Vec<CallOf<O>> {
    let mut state = object.initial();
    let shift = prefix.len() as u64 * 2;
    let done = (0..).zip(prefix).map(|(at, op)| {
        let returned = Some((at * 2 + 2, state.invoke(op)));
        Entry { op: op.clone(), invoked: at * 2 + 1, returned, passive: false }
    });
    let mut all: Vec<_> = entries.to_vec();
    for entry in &mut all {
        entry.invoked += if entry.invoked == 0 { 0 } else { shift };
        entry.passive &= !object.refines_on_read();
        if let Some((end, _)) = &mut entry.returned {
            *end = end.saturating_add(shift);
        }
    }
    let early_count = early_count(&all);
    all.splice(early_count..early_count, done);
    all
}

/// The maximum number of cuts tried.
pub(crate) const MAX_CUTS: usize = 64;
