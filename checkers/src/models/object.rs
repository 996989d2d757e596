//! Linearizable objects: what a model of one has to say, and the way from an imported history to
//! a report that all of them share.
//!
//! A history is read as calls of the object, split into parts that can be judged apart (one per
//! key: linearizability is local, Herlihy and Wing, TOPLAS 1990, §3.3), and each part is given to
//! the object's own method where it has one that is sound for it, otherwise to [`crate::wgl`] and
//! [`super::forward`].
//! What is invalid is reduced to operations that contradict each other by themselves
//! ([`super::core`]).

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;

use duress_history::Process;
use duress_history::formats::{Known, Operation, Value};
use duress_plug::{Opt, Opts};
use rayon::prelude::*;
use smol_str::SmolStr;
use stateright::semantics::SequentialSpec;

use super::core::{self, Core};
use super::forward;
use super::proofs::Proof;
use super::values::Values;

use crate::budget::Deadline;
use crate::check::{INITIAL, begun};
use crate::wgl::{self, Entry, Limit, Outcome};
use crate::{Class, DeadEnd, Initial, Judge, Report, Run, Settings, orders, words};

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
    /// remains if all that was over before something that determines the state is left out. At most [`core::CUTS`].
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

/// What was found of one part.
pub(super) enum Answer {
    Valid,
    Invalid {
        core: Option<(Vec<usize>, &'static str)>,
        stuck: Option<usize>,
    },
    Unknown {
        valid_up_to: usize,
        limit: Limit,
    },
    /// There is no order if it began as usual; whether there is if it began otherwise can't be told.
    Unfounded,
    /// Two methods differ.
    Conflict(String),
}

/// While parts are searched in parallel each has this share of the memory; one that needs more is
/// searched again alone. Fixed, so that a report doesn't depend on the number of threads.
const MEMORY_SHARES: usize = 32;

/// No more values are tried for what could have been seen.
const INSTEAD: usize = 12;

/// How many invalid parts are explained; the others are counted.
const EXPLAINED: usize = 3;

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
        super::of_the_workload(history, |history| match read(&self.0, history, &settings.initial) {
            Ok(read) => self.judge(history, &read, settings),
            Err((place, why)) => Report::unfit(self.name(), &place, &why),
        })
    }
}

/// A history as parts.
pub(crate) struct Read<S: SequentialSpec> {
    pub(crate) parts: Vec<Part<S>>,
    /// How many operations tell nothing.
    pub(crate) silent: usize,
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
    let mut by_key: HashMap<Option<&Value>, usize> = HashMap::new();
    let mut calls = Vec::new();
    let mut silent = 0;
    let mut last = None;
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
        let at = match last {
            Some((seen, at)) if seen == key => at,
            _ => *by_key.entry(key).or_insert_with(|| {
                whole.push(Part { key: key.cloned(), entries: Vec::new(), sources: Vec::new() });
                whole.len() - 1
            }),
        };
        last = Some((key, at));
        let invoked = moment(operation.invoked.index);
        for Call { op, ret, passive } in calls.drain(..) {
            // Who looked may have done so before the excerpt.
            if passive && invoked == 0 {
                continue;
            }
            let end = operation.completed.map_or(u64::MAX, |end| moment(end.index));
            whole[at].entries.push(Entry { op, invoked, returned: ret.map(|ret| (end, ret)), passive });
            whole[at].sources.push(source as u32);
        }
    }
    names.are_clear()?;
    if matches!(initial, Initial::Given(_)) {
        for part in &mut whole {
            begin(object, part, initial, &mut values).map_err(|why| ("the initial state".to_string(), why))?;
        }
    }
    Ok(Read { parts: whole.into_iter().flat_map(|part| object.split(part)).collect(), silent })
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
    let past = object.begin(state, values)?;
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

impl<O: Object> Linearizable<O> {
    fn judge(&self, history: &Run<'_>, read: &Read<O::Spec>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        // A finding that can't be explained is worth little: some time is kept for that.
        let search_deadline = Deadline::after(settings.budget.time / 5 * 4);
        let memory = settings.budget.memory_bytes;
        let parts = &read.parts;
        let mut largest_first: Vec<usize> = (0..parts.len()).collect();
        largest_first.sort_by_key(|at| std::cmp::Reverse(parts[*at].entries.len()));
        let by_size = largest_first.par_iter().with_max_len(1.max(parts.len() / 1024));
        let unknown = settings.initial == Initial::Any;
        let how = |memory| How { unknown, deadline: search_deadline, memory, certify: settings.certify };
        let one = |part: &Part<O::Spec>, memory| self.answer_excerpt(&part.entries, &how(memory));
        let mut answers: Vec<(usize, (Answer, bool))> =
            by_size.map(|at| (*at, one(&parts[*at], memory / MEMORY_SHARES))).collect();
        answers.sort_unstable_by_key(|(at, _)| *at);
        for (at, answer) in &mut answers {
            if matches!(answer.0, Answer::Unknown { limit: Limit::Memory, .. }) {
                *answer = one(&parts[*at], memory);
            }
        }
        let monitored = answers.iter().filter(|(_, (_, monitored))| *monitored).count();
        let answers: Vec<Answer> = answers.into_iter().map(|(_, (answer, _))| answer).collect();
        let mut report = self.report(history, read, &answers, deadline, memory / MEMORY_SHARES, &settings.initial);
        // What contradicts itself nobody else can explain.
        let by_itself = unknown && report.core.len() == 1;
        if history.excerpt && self.0.is_open() && report.verdict == crate::Verdict::Invalid && !by_itself {
            let parts = parts.iter().zip(&answers).filter(|(_, answer)| matches!(answer, Answer::Invalid { .. }));
            report = self.doubt(history, report, parts.map(|(part, _)| part), &how(memory));
        }
        if settings.certify && report.verdict == crate::Verdict::Invalid && !unknown {
            report = self.confirm(report, parts, &answers, deadline, memory);
        }
        report.cover_operations(completed(parts));
        report.figure("parts", parts.len() as f64);
        report.figure("parts_monitored", monitored as f64);
        report.figure("operations", completed(parts) as f64);
        report.figure("indeterminate", (entries(parts) - completed(parts)) as f64);
        report.figure("without_information", read.silent as f64);
        report
    }

    /// Judges calls of an object of which nobody may know how it was: there is an order then if there is one
    /// after any of its pasts.
    pub(super) fn answer_any(&self, entries: &Entries<O::Spec>, how: &How) -> (Answer, bool) {
        let How { unknown, deadline, memory, certify } = *how;
        if !unknown {
            return self.answer(entries, deadline, memory, certify);
        }
        let Some(pasts) = self.0.pasts(entries) else {
            return match self.answer(entries, deadline, memory, certify) {
                (Answer::Invalid { .. }, monitored) => (Answer::Unfounded, monitored),
                other => other,
            };
        };
        let mut worst = None;
        for past in pasts {
            let begun = after(&self.0, &past, entries);
            let (answer, monitored) = self.answer(&begun, deadline, memory, certify);
            match answer {
                Answer::Invalid { .. } => {
                    worst = worst.or(Some((Answer::Invalid { core: None, stuck: None }, monitored)));
                }
                Answer::Valid | Answer::Conflict(_) => return (answer, monitored),
                _ => worst = Some((answer, monitored)),
            }
        }
        worst.unwrap_or((Answer::Valid, false))
    }

    /// Judges the calls of one part, and says whether without a search.
    fn answer(&self, entries: &Entries<O::Spec>, deadline: Deadline, memory: usize, certify: bool) -> (Answer, bool) {
        let monitored = self.0.monitor(entries);
        match &monitored {
            Some(Found::Contradiction { calls, rule }) => {
                return (Answer::Invalid { core: Some((calls.clone(), rule)), stuck: None }, true);
            }
            Some(Found::Order) if !certify => return (Answer::Valid, true),
            _ => {}
        }
        let answer = match self.0.search(entries, deadline, memory, certify) {
            Outcome::Linearizable { order } if certify => match flaw(self.0.initial(), entries, &order) {
                None => Answer::Valid,
                Some(flaw) => Answer::Conflict(format!("the order that was found is none: {flaw}")),
            },
            Outcome::Linearizable { .. } => Answer::Valid,
            Outcome::NotLinearizable { .. } if monitored.is_some() => {
                Answer::Conflict("the monitor finds an order and the search does not".into())
            }
            Outcome::NotLinearizable { stuck } => Answer::Invalid { core: None, stuck: Some(stuck) },
            Outcome::Unknown { .. } if monitored.is_some() => Answer::Valid,
            Outcome::Unknown { valid_up_to, limit } => Answer::Unknown { valid_up_to, limit },
        };
        (answer, monitored.is_some())
    }

    fn report(
        &self,
        history: &Run<'_>,
        read: &Read<O::Spec>,
        answers: &[Answer],
        deadline: Deadline,
        memory: usize,
        initial: &Initial,
    ) -> Report {
        let parts = &read.parts;
        let name = self.name();
        if let Some(why) = answers.iter().find_map(|a| if let Answer::Conflict(why) = a { Some(why) } else { None }) {
            let mut report =
                Report::unknown(name, Class::Infrastructure, format!("The checker contradicts itself: {why}."));
            report.explanation.push("This is a fault of the checker; it says nothing about the history.".into());
            return report;
        }
        let mut invalid: Vec<usize> =
            (0..parts.len()).filter(|at| matches!(answers[*at], Answer::Invalid { .. })).collect();
        if !invalid.is_empty() {
            invalid.sort_by_key(|at| went_wrong(&parts[*at], &answers[*at]));
            let shown = &invalid[..invalid.len().min(EXPLAINED)];
            let cores: Vec<Core> =
                shown.par_iter().map(|at| self.core(&parts[*at], &answers[*at], deadline, memory, initial)).collect();
            let mut lines = Vec::new();
            let mut sentences = Vec::new();
            for (at, core) in shown.iter().zip(&cores) {
                let (sentence, story) = core::tell(history, &parts[*at].key, &parts[*at].sources, core);
                lines.extend((!sentences.is_empty()).then(|| sentence.clone()));
                lines.extend(story);
                if let Answer::Invalid { stuck: Some(stuck), .. } = &answers[*at] {
                    lines.extend(self.possible(history, &parts[*at], *stuck, (deadline, memory), initial));
                }
                sentences.push(sentence);
            }
            match initial {
                Initial::Usual => {}
                Initial::Any => lines.push("That holds whatever was there at first.".into()),
                Initial::Given(value) => lines.push(format!("At first there was {value}.")),
            }
            if invalid.len() > EXPLAINED {
                let names: Vec<String> = invalid[EXPLAINED..].iter().map(|at| part_name(&parts[*at].key)).collect();
                lines.push(format!("Not linearizable either: {}.", words::list(&names, 10)));
            }
            let summary = match parts.len() + history.besides {
                1 => sentences.swap_remove(0),
                n => format!("{} of {} not linearizable: {}", invalid.len(), words::count(n, "part"), sentences[0]),
            };
            let mut report = Report::invalid(name, summary);
            report.explanation = lines;
            report.core = core::operations(&parts[shown[0]].sources, &cores[0]);
            report.orders =
                if *initial == Initial::Any { Vec::new() } else { self.orders(&parts[shown[0]], &cores[0]) };
            return report;
        }
        let undecided: Vec<(usize, usize, Limit)> = answers
            .iter()
            .enumerate()
            .filter_map(|(at, answer)| match answer {
                Answer::Unknown { valid_up_to, limit } => Some((at, *valid_up_to, *limit)),
                _ => None,
            })
            .collect();
        let total = completed(parts);
        if let Some(at) = answers.iter().position(|answer| matches!(answer, Answer::Unfounded)) {
            let of = parts[at].key.as_ref().map_or(String::new(), |key| format!(" of {key}"));
            let summary = format!(
                "The operations{of} have no order if it begins as usual, and {name} can't tell whether they have one if \
                 it doesn't: say how it began (--initial)."
            );
            return Report::unknown(name, Class::Inconclusive, summary);
        }
        if !undecided.is_empty() {
            let open: usize = undecided.iter().map(|(at, ..)| part_completed(&parts[*at])).sum();
            let valid: usize = total - open + undecided.iter().map(|(_, valid, _)| valid).sum::<usize>();
            let mut report = given_up(name, undecided.iter().map(|(.., limit)| *limit), valid, total);
            for (at, valid, _) in undecided.iter().take(10) {
                let (key, all) = (part_name(&parts[*at].key), part_completed(&parts[*at]));
                report.explanation.push(format!("{key}: valid up to operation {valid} of {all}."));
            }
            return report;
        }
        if total == 0 {
            return Report::unknown(name, Class::Inconclusive, "No operation tells anything: nothing to judge.");
        }
        if !history.shows_something() {
            return Report::silent(name);
        }
        linearizable(name, total)
    }

    /// The orders that there could be of a core's calls.
    fn orders(&self, part: &Part<O::Spec>, core: &Core) -> Vec<DeadEnd> {
        let entries: Vec<_> = core.calls.iter().map(|at| part.entries[*at].clone()).collect();
        let source = |at: usize| Some(part.sources[core.calls[at]]).filter(|of| *of != NOBODY).map(|of| of as usize);
        let found = orders::dead_ends(self.0.initial(), &entries, |_, _| None);
        found.into_iter().filter_map(|one| one.renamed(source)).collect()
    }

    /// What could have been seen where every order fails, in a sentence.
    fn possible(
        &self,
        history: &Run<'_>,
        part: &Part<O::Spec>,
        stuck: usize,
        (deadline, memory): (Deadline, usize),
        initial: &Initial,
    ) -> Option<String> {
        let instead = self.0.instead(&part.entries, stuck);
        if instead.is_empty() || instead.len() > INSTEAD {
            return None;
        }
        let (end, _) = part.entries[stuck].returned.as_ref()?;
        let before = part.entries.iter().enumerate().filter(|(_, entry)| entry.invoked <= *end);
        // What was still in progress need not have ended as it did.
        let mut entries: Vec<_> = Vec::new();
        let mut place = 0;
        for (at, entry) in before {
            place = if at == stuck { entries.len() } else { place };
            entries.push(entry.clone());
        }
        let mut values: Vec<&Value> = Vec::new();
        for (ret, shown) in instead {
            entries[place].returned = Some((*end, ret));
            match self.0.search(&entries, deadline, memory, false) {
                Outcome::Linearizable { .. } => {}
                Outcome::NotLinearizable { .. } => continue,
                Outcome::Unknown { .. } => return None,
            }
            values.push(match shown.map(|at| part.sources[at]) {
                Some(NOBODY) => initial.of(part.key.as_ref()).unwrap_or(&Value::Nil),
                Some(source) => core::sets(&history.operations[source as usize]),
                None => &Value::Nil,
            });
        }
        values.sort_unstable();
        let values: Vec<String> = values.into_iter().map(Value::to_string).collect();
        let what = core::what(&history.operations[part.sources[stuck] as usize]);
        (!values.is_empty()).then(|| {
            format!(
                "Instead of {what}, possible {} {}.",
                if values.len() == 1 { "was only" } else { "were" },
                words::list(&values, INSTEAD)
            )
        })
    }

    fn core(
        &self,
        part: &Part<O::Spec>,
        answer: &Answer,
        deadline: Deadline,
        memory: usize,
        initial: &Initial,
    ) -> Core {
        let shown = if *initial == Initial::Any { None } else { self.0.proof(&part.entries) };
        if let (Some(Proof { calls, why }), Answer::Invalid { .. }) = (shown, answer) {
            return Core { calls, blocking: None, rule: Some(why), minimal: true };
        }
        let from = match answer {
            Answer::Invalid { core: Some((calls, rule)), .. } => {
                Core { calls: calls.clone(), blocking: None, rule: Some(rule.to_string()), minimal: true }
            }
            Answer::Invalid { stuck, .. } => {
                Core { calls: (0..part.entries.len()).collect(), blocking: *stuck, rule: None, minimal: true }
            }
            _ => return Core { calls: Vec::new(), blocking: None, rule: None, minimal: false },
        };
        core::of(&self.0, &part.entries, from, deadline, memory, *initial == Initial::Any)
    }

    /// Confirms by the general search that what a monitor calls contradictory is.
    fn confirm(
        &self,
        report: Report,
        parts: &[Part<O::Spec>],
        answers: &[Answer],
        deadline: Deadline,
        memory: usize,
    ) -> Report {
        for (part, answer) in parts.iter().zip(answers) {
            let Answer::Invalid { core: Some((calls, _)), .. } = answer else { continue };
            let entries: Vec<_> = calls.iter().map(|at| part.entries[*at].clone()).collect();
            if let Outcome::Linearizable { .. } = wgl::search_until(self.0.initial(), &entries, deadline, memory) {
                let summary = "The checker contradicts itself: what its monitor refuses has an order.";
                return Report::unknown(self.name(), Class::Infrastructure, summary);
            }
        }
        report
    }
}

/// The report on searches that met their limits, with `valid` of all operations behind them.
pub(super) fn given_up(name: &str, limits: impl IntoIterator<Item = Limit>, valid: usize, total: usize) -> Report {
    let mut report = Report::ran_out(name, limits, &format!("valid up to operation {valid} of {total}"));
    report.cover(crate::coverage::OPERATIONS, valid, total);
    report
}

/// The report on so many operations that have an order.
pub(super) fn linearizable(name: &str, total: usize) -> Report {
    let is = if total == 1 { "is" } else { "are" };
    Report::valid(name, format!("{} {is} linearizable.", words::count(total, "operation")))
}

/// The moment at which a part went wrong, for the order in which parts are told.
fn went_wrong<S: SequentialSpec>(part: &Part<S>, answer: &Answer) -> u64 {
    let end = |at: usize| part.entries[at].returned.as_ref().map_or(u64::MAX, |(end, _)| *end);
    match answer {
        Answer::Invalid { core: Some((calls, _)), .. } => calls.iter().map(|at| end(*at)).max().unwrap_or(u64::MAX),
        Answer::Invalid { stuck: Some(stuck), .. } => end(*stuck),
        _ => u64::MAX,
    }
}

fn part_name(key: &Option<Value>) -> String {
    key.as_ref().map_or("the object".into(), ToString::to_string)
}

fn part_completed<S: SequentialSpec>(part: &Part<S>) -> usize {
    let own = part.entries.iter().zip(&part.sources).filter(|(_, source)| **source != NOBODY);
    own.filter(|(entry, _)| entry.returned.is_some()).count()
}

fn completed<S: SequentialSpec>(parts: &[Part<S>]) -> usize {
    parts.iter().map(part_completed).sum()
}

fn entries<S: SequentialSpec>(parts: &[Part<S>]) -> usize {
    parts.iter().map(|part| part.sources.iter().filter(|source| **source != NOBODY).count()).sum()
}

/// Why an order is no linearization, if it is none. Linear, and shares nothing with any search.
fn flaw<S: SequentialSpec>(mut state: S, entries: &Entries<S>, order: &[usize]) -> Option<SmolStr> {
    let mut seen = vec![false; entries.len()];
    let mut latest_call = 0;
    for at in order {
        let Some(entry) = entries.get(*at).filter(|_| !seen[*at]) else {
            return Some("a call that is none, or comes twice".into());
        };
        seen[*at] = true;
        latest_call = latest_call.max(entry.invoked);
        match &entry.returned {
            Some((end, _)) if *end < latest_call => return Some("a call comes after a later one".into()),
            Some((_, ret)) if !state.is_valid_step(&entry.op, ret) => return Some("a call has another result".into()),
            Some(_) => {}
            None => drop(state.invoke(&entry.op)),
        }
    }
    let missing = entries.iter().zip(&seen).any(|(entry, seen)| entry.returned.is_some() && !seen);
    missing.then(|| "a call is missing".into())
}
