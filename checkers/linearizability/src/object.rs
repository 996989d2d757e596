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
    /// What was asked.
    pub op: S::Op,
    /// What came back; `None` if nobody knows whether it took effect.
    pub ret: Option<S::Ret>,
    /// See [`Entry::passive`].
    pub passive: bool,
}

impl<S: SequentialSpec> Call<S> {
    /// A call that may change the object.
    pub(crate) fn new(op: S::Op, ret: Option<S::Ret>) -> Self {
        Call { op, ret, passive: false }
    }

    /// A call that only looked.
    pub(crate) fn look(op: S::Op, ret: S::Ret) -> Self {
        Call { op, ret: Some(ret), passive: true }
    }
}

/// A call of an object.
pub(crate) type CallOf<O> = Entry<Op<O>, <<O as Object>::Spec as SequentialSpec>::Ret>;

/// What an object answers.
pub(crate) type RetOf<O> = <<O as Object>::Spec as SequentialSpec>::Ret;

/// What can be asked of an object.
pub(crate) type Op<O> = <<O as Object>::Spec as SequentialSpec>::Op;

/// Calls that can be judged apart from all others.
pub(crate) struct Part<S: SequentialSpec> {
    /// Of which key, where the history has keys.
    pub key: Option<Value>,
    /// The calls, in the order of their invocations.
    pub entries: Vec<Entry<S::Op, S::Ret>>,
    /// Which operation of the history each is; [`NOBODY`] if it only stands for how the object was.
    pub sources: Vec<u32>,
}

/// The source of calls that no operation made.
pub(crate) const NOBODY: u32 = u32::MAX;

/// A sequential object that histories can be judged against.
pub(crate) trait Object: Send + Sync {
    /// What it does.
    type Spec: SequentialSpec<Op: Clone + PartialEq + Send + Sync, Ret: Clone + Send + Sync>
        + Clone
        + Eq
        + Hash
        + Send
        + Sync;

    /// The name that `--model` takes.
    fn name(&self) -> &'static str;

    /// What it says in one line.
    fn about(&self) -> &'static str;

    /// How it is at first.
    fn initial(&self) -> Self::Spec;

    /// Of which object an operation is, where there are several.
    fn key<'o>(&self, operation: &'o Operation) -> Option<&'o Value> {
        operation.op.key.as_ref()
    }

    /// What has to be asked of it, as it is at first, to bring it to a given state. The error says
    /// why that is no state of it.
    fn begin(&self, state: &Value, _values: &mut Values) -> Result<Vec<Op<Self>>, String> {
        Err(format!("it can't begin with {state}"))
    }

    /// Like [`Object::begin`], for objects whose initial state depends on the calls made.
    fn begin_part(&self, state: &Value, _: &Entries<Self::Spec>, values: &mut Values) -> Result<Vec<Op<Self>>, String> {
        self.begin(state, values)
    }

    /// What may have been asked of it before these calls, if nobody knows: enough ways for one of
    /// them to explain the calls if any state does. `None`: can't be told.
    fn pasts(&self, _entries: &Entries<Self::Spec>) -> Option<Vec<Vec<Op<Self>>>> {
        None
    }

    /// Whether others than those who are seen can change it in any way, so that whatever an excerpt shows may be due to
    /// operations that are not in it.
    fn is_open(&self) -> bool {
        true
    }

    /// An operation by somebody who is not in an excerpt that would explain a call at which every order fails, where one
    /// does; and what it is called.
    fn unseen(&self, _call: &CallOf<Self>) -> Option<(Op<Self>, &'static str)> {
        None
    }

    /// Whether looking at it tells it how it was, after some of its [`Object::pasts`]. Then no call is
    /// passive.
    fn learns(&self) -> bool {
        false
    }

    /// Reads an operation of which `known` is known as calls: none if it tells nothing. An error
    /// says why the operation has no meaning here.
    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        values: &mut Values,
        calls: &mut Vec<Call<Self::Spec>>,
    ) -> Result<(), String>;

    /// Splits what belongs to one key further, where parts of it can be judged apart. By default
    /// it is left whole.
    fn split(&self, part: Part<Self::Spec>) -> Vec<Part<Self::Spec>> {
        vec![part]
    }

    /// Judges without a search. `None`: can't be told this way.
    fn monitor(&self, _: &Entries<Self::Spec>) -> Option<Found> {
        None
    }

    /// Searches for an order. With `certify`, one is given with [`Outcome::Linearizable`].
    fn search(&self, entries: &Entries<Self::Spec>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        forward::either(self.initial(), entries, deadline, memory_bytes, certify)
    }

    /// A short proof that calls have no order, where one is seen. Only asked for if they have none.
    fn proof(&self, _entries: &Entries<Self::Spec>) -> Option<Proof> {
        None
    }

    /// What a call might have given instead of what it gave, each with a call that shows its value.
    fn instead(&self, _entries: &Entries<Self::Spec>, _call: usize) -> Vec<(RetOf<Self>, Option<usize>)> {
        Vec::new()
    }

    /// Whether the search gives up branches for what comes later, so that where it fails is not where
    /// the first return is that no order explains.
    fn looks_ahead(&self) -> bool {
        false
    }

    /// Subsets of some calls that have no order only if those have none, the smallest first: what
    /// remains if all that was over before something that determines the state is left out. At most [`crate::object::CUTS`].
    fn cuts(&self, _entries: &Entries<Self::Spec>, _calls: &[usize]) -> Vec<Vec<usize>> {
        Vec::new()
    }

    /// Calls that must be left out together, or not at all, for what has an order to keep one: a
    /// class per call, `None` for those that have to stay. By default only passive calls may go,
    /// each by itself.
    fn classes(&self, entries: &Entries<Self::Spec>) -> Vec<Option<u64>> {
        entries.iter().enumerate().map(|(at, entry)| entry.passive.then_some(at as u64)).collect()
    }
}

/// How many calls began before an excerpt. They come first.
pub(crate) fn early<T, R>(entries: &[Entry<T, R>]) -> usize {
    entries.iter().take_while(|entry| entry.invoked == 0).count()
}

/// Calls after a past, which was over before them; but what began [early] may have come about before it, or meanwhile.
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

/// How many cuts are tried.
pub(crate) const CUTS: usize = 64;
