//! Linearizable objects: the trait that their models implement, and the translation of a history into calls.
//!
//! [`partitions`] connects the calls to the shared [`pipeline`](crate::linearizable::pipeline).

mod partitions;

use std::collections::BTreeMap;
use std::hash::Hash;

use duress_core::history::Process;
use duress_core::history::{Known, Operation, Value};
use duress_core::plugin::{Opt, Opts};
use stateright::semantics::SequentialSpec;

use super::forward;
use super::proofs::Proof;
use super::values::Values;
use crate::budget::Deadline;
use crate::check::{INITIAL, begun};
use crate::linearizable::pipeline::KeyIndex;
use crate::nil_reads::Reads;
use crate::wgl::{Entry, Outcome};
use crate::{Initial, Judge, Report, Run, Settings};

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

/// The calls of one object.
pub(crate) type Entries<S> = [Entry<<S as SequentialSpec>::Op, <S as SequentialSpec>::Ret>];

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
    /// remains if all that was over before something that determines the state is left out. At most [`super::core::CUTS`].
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

/// How to judge the calls of a part.
#[derive(Clone, Copy)]
pub(super) struct How {
    /// Nobody knows how the object was at first.
    pub(super) unknown: bool,
    pub(super) deadline: Deadline,
    pub(super) memory: usize,
    pub(super) certify: bool,
}

/// Judges whether histories of an object are linearizable.
pub(crate) struct Linearizable<O>(pub O);

impl<O: Object> Judge for Linearizable<O> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn about(&self) -> &'static str {
        self.0.about()
    }

    fn heeds(&self, _: &Initial) -> bool {
        true
    }

    fn options(&self) -> &'static [Opt] {
        &[INITIAL]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        begun(self.0.name(), options)
    }

    fn judge(&self, history: &Run<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        super::of_the_workload(history, |history| match read(&self.0, history, &settings.initial) {
            Ok(read) => self.check(history, &read, deadline, settings),
            Err((place, why)) => Report::unfit(self.name(), &place, &why),
        })
    }
}

/// A history as parts.
pub(crate) struct Read<S: SequentialSpec> {
    pub(crate) parts: Vec<Part<S>>,
    /// How many operations tell nothing.
    pub(crate) silent: usize,
    /// The reads of single registers inside larger operations.
    pub(crate) inner_reads: Reads,
}

/// Reads a history. An error is the place of the first operation without a meaning, and why.
pub(crate) fn read<O: Object>(
    object: &O,
    history: &Run<'_>,
    initial: &Initial,
) -> Result<Read<O::Spec>, (String, String)> {
    // What began before an excerpt did so at zero, and everything else later.
    let before = history.before.len() as u64;
    let moment = |index: u64| index.saturating_add(1).saturating_sub(before);
    let mut values = Values::new(history.conventions);
    let mut whole: Vec<Part<O::Spec>> = Vec::new();
    let mut keys = KeyIndex::default();
    let mut calls = Vec::new();
    let mut silent = 0;
    let mut names = Names::default();
    for (source, operation) in history.operations.iter().enumerate() {
        let known = operation.known(history.conventions);
        if known == Known::Nothing {
            silent += 1;
            continue;
        }
        object.calls(operation, known, &mut values, &mut calls).map_err(|why| (operation.invoked.place(), why))?;
        silent += usize::from(calls.is_empty());
        if calls.is_empty() {
            continue;
        }
        let key = object.key(operation);
        names.see(operation, key);
        let part =
            keys.partition(key, &mut whole, || Part { key: key.cloned(), entries: Vec::new(), sources: Vec::new() });
        let invoked = moment(operation.invoked.index);
        for Call { op, ret, passive } in calls.drain(..) {
            // Who looked may have done so before the excerpt.
            if passive && invoked == 0 {
                continue;
            }
            let end = operation.completed.map_or(u64::MAX, |end| moment(end.index));
            part.entries.push(Entry { op, invoked, returned: ret.map(|ret| (end, ret)), passive });
            part.sources.push(source as u32);
        }
    }
    names.are_clear()?;
    if matches!(initial, Initial::Given(_)) {
        for part in &mut whole {
            begin(object, part, initial, &mut values).map_err(|why| ("the initial state".to_string(), why))?;
        }
    }
    Ok(Read {
        parts: whole.into_iter().flat_map(|part| object.split(part)).collect(),
        silent,
        inner_reads: values.reads,
    })
}

/// Names of objects that stand in values, where they may as well name who asks.
#[derive(Default)]
struct Names<'h> {
    named: Option<&'h Operation>,
    nameless: Option<&'h Operation>,
    /// The first name that each process uses, and whether one uses another too.
    users: BTreeMap<Process, &'h Value>,
    several: bool,
}

impl<'h> Names<'h> {
    fn see(&mut self, operation: &'h Operation, key: Option<&'h Value>) {
        match key {
            Some(name) if operation.op.key.is_none() => {
                self.named.get_or_insert(operation);
                self.several |= *self.users.entry(operation.process).or_insert(name) != name;
            }
            Some(_) => {}
            None => self.nameless = self.nameless.or(Some(operation)),
        }
    }

    /// An error is the place of an operation of which it isn't clear what it is on, and why.
    fn are_clear(&self) -> Result<(), (String, String)> {
        let Some(named) = self.named else { return Ok(()) };
        if let Some(nameless) = self.nameless {
            return Err((nameless.invoked.place(), "it doesn't say which object it is on, as others do".into()));
        }
        let first = self.users.values().next();
        if !self.several && self.users.values().any(|name| Some(name) != first) {
            let why = format!("{} names the object or who holds it: each process uses one name only", named.op.value);
            return Err((named.invoked.place(), why));
        }
        Ok(())
    }
}

/// Puts what brings an object to its given state before everything else.
fn begin<O: Object>(
    object: &O,
    part: &mut Part<O::Spec>,
    initial: &Initial,
    values: &mut Values,
) -> Result<(), String> {
    let Some(state) = initial.of(part.key.as_ref()).filter(|state| !state.is_nil()) else { return Ok(()) };
    let past = object.begin_part(state, &part.entries, values)?;
    let early = early(&part.entries);
    part.entries = after(object, &past, &part.entries);
    part.sources.splice(early..early, past.iter().map(|_| NOBODY));
    Ok(())
}

/// How many calls began before an excerpt. They come first.
pub(super) fn early<T, R>(entries: &[Entry<T, R>]) -> usize {
    entries.iter().take_while(|entry| entry.invoked == 0).count()
}

/// Calls after a past, which was over before them; but what began [early] may have come about before it, or meanwhile.
pub(super) fn after<O: Object>(object: &O, past: &[Op<O>], entries: &Entries<O::Spec>) -> Vec<CallOf<O>> {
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
