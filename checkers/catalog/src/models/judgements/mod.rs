//! Judgements that are no linearizability: what must be true of a history as a whole, told by one
//! definition each.
//!
//! Most are those that Jepsen's users know (sets, counters, queues, banks, …); the others say how
//! much weaker than one copy a target is: sessions, causality, sequential consistency, staleness.
//! Every module says its definition and where that is from. None of them guesses: what can't be
//! told is unknown.

mod amounts;
mod bank;
mod causal;
mod causal_register;
mod comments;
mod consensus;
mod counter;
mod counts;
mod echo;
mod exceptions;
mod findings;
mod g2;
mod holders;
mod kafka;
mod long_fork;
mod order;
mod pn_counter;
mod queue;
mod search;
mod sequential;
mod session;
mod set;
mod set_full;
mod staleness;
mod unique_ids;
mod versions;

use std::collections::HashMap;

use duress_core::history::{Function, Known, Operation, Value};

use self::findings::Findings;

use super::excerpt;
use crate::{Initial, Judge, Report, Run, Settings, Verdict, words};

pub(super) use bank::{BANK, BANK_BOUNDS, BANK_OVERDRAFT};
pub(super) use causal::{CAUSAL, CAUSAL_PER_KEY};
pub(super) use causal_register::CAUSAL_REGISTER;
pub(super) use comments::COMMENTS;
pub(super) use consensus::CONSENSUS;
pub(super) use counter::COUNTER_BOUNDS;
pub(super) use echo::ECHO;
pub(super) use exceptions::EXCEPTIONS;
pub(super) use g2::G2;
pub(super) use holders::{MUTEX_FAIR, RW_LOCK, SEMAPHORE};
pub(super) use kafka::KAFKA;
pub(super) use long_fork::LONG_FORK;
pub(super) use pn_counter::PN_COUNTER;
pub(super) use queue::{EXACTLY_ONCE_QUEUE, TOTAL_QUEUE};
pub(super) use sequential::{SEQUENTIAL, SEQUENTIAL_PER_KEY};
pub(super) use session::{MONOTONIC_READS, MONOTONIC_WRITES, READ_YOUR_WRITES, SESSION, WRITES_FOLLOW_READS};
pub(super) use set::SET_FINAL;
pub(super) use set_full::SET_FULL;
pub(super) use staleness::STALENESS;
pub(super) use unique_ids::UNIQUE_IDS;

/// One judgement: a name, and the function that judges.
pub(super) struct Judgement {
    name: &'static str,
    about: &'static str,
    judge: fn(&Run<'_>, &Settings) -> Result<Findings, Unfit>,
}

/// The first operation that a judgement has no meaning for, and why.
struct Unfit {
    place: String,
    why: String,
}

impl Unfit {
    fn new(operation: &Operation, why: impl Into<String>) -> Unfit {
        Unfit { place: operation.invoked.place(), why: why.into() }
    }

    /// An operation whose function means nothing here.
    fn function(operation: &Operation, known: &str) -> Unfit {
        Unfit::new(operation, format!("it is a {}, and only {known} are known", operation.op.f))
    }
}

/// The judgements that heed what was there at first, even if nobody knows.
const TAKE_ANY: [&str; 7] =
    ["set-final", "set-full", "total-queue", "exactly-once-queue", "counter-bounds", "bank", "bank-overdraft"];

/// Those that heed it if somebody does.
const TAKE_GIVEN: [&str; 14] = [
    "bank-bounds",
    "causal",
    "causal-per-key",
    "causal-register",
    "long-fork",
    "monotonic-reads",
    "monotonic-writes",
    "pn-counter",
    "read-your-writes",
    "sequential",
    "sequential-per-key",
    "session",
    "staleness",
    "writes-follow-reads",
];

/// The elements that are known to have been there when the history began.
fn given<'i>(initial: &'i Initial, key: Option<&Value>) -> &'i [Value] {
    initial.of(key).and_then(Value::as_elements).unwrap_or_default()
}

/// Whether an element may have been there when the history began.
fn was_there(initial: &Initial, key: Option<&Value>, element: &Value) -> bool {
    *initial == Initial::Any || given(initial, key).contains(element)
}

/// Whether the answer to an addition says no more than that it was made. A new count would have to be judged, too.
pub(super) fn says_added(operation: &Operation) -> Result<(), String> {
    let result = operation.result.as_ref().unwrap_or(&Value::Nil);
    match result {
        Value::Nil | Value::Bool(true) | Value::Text(_) | Value::Keyword(_) => Ok(()),
        result if *result == operation.op.value => Ok(()),
        result => Err(format!("it gave {result}, which isn't heeded: a count, or that nothing was added")),
    }
}

/// Whether an operation adds an element: to a set, or to all nodes of a broadcast.
fn adds(operation: &Operation) -> Result<bool, Unfit> {
    let adds = operation.op.f == Function::Add || operation.op.f.name() == "broadcast";
    if adds && operation.result == Some(Value::Bool(false)) && operation.op.value != Value::Bool(false) {
        let why = "it answered false: the element was there before, or it was not added; set takes it for the first";
        return Err(Unfit::new(operation, why));
    }
    Ok(adds)
}

/// What a successful read gave; `None` if that tells nothing. What was never added to may not be there at
/// all: then it is nil.
fn shown<'h>(history: &Run<'_>, read: &'h Operation) -> Option<&'h Value> {
    match read.known(history.conventions) {
        Known::Happened(_) => read.result.as_ref(),
        _ => None,
    }
}

/// The elements of a collection that a successful read gave, none of nil; `None` if that tells nothing.
fn elements<'h>(history: &Run<'_>, read: &'h Operation) -> Result<Option<&'h [Value]>, Unfit> {
    match shown(history, read) {
        None => Ok(None),
        Some(Value::Nil) => Ok(Some(&[])),
        Some(other) => match other.as_elements() {
            Some(elements) => Ok(Some(elements)),
            None => Err(Unfit::new(read, format!("it read {}, no collection", short(other)))),
        },
    }
}

/// `that nobody added`, or `whose add had failed` if somebody tried.
fn nobody(all: usize, tried: usize) -> &'static str {
    match tried {
        0 => "that nobody added",
        tried if tried == all => "whose add had failed",
        _ => "that nobody added, or whose add had failed",
    }
}

impl Judge for Judgement {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn heeds(&self, initial: &Initial) -> bool {
        match initial {
            Initial::Usual => true,
            Initial::Any => TAKE_ANY.contains(&self.name),
            Initial::Given(_) => TAKE_ANY.contains(&self.name) || TAKE_GIVEN.contains(&self.name),
        }
    }

    fn judge(&self, history: &Run<'_>, settings: &Settings) -> Report {
        super::of_the_workload(history, |history| {
            let unsure = history.unsure_of_the_first();
            match (self.judge)(unsure.as_ref().unwrap_or(history), settings) {
                Ok(findings) => {
                    let report = findings.report(self.name);
                    // Money stays, and sets only grow, whatever others do.
                    let open = match self.name {
                        "bank" | "bank-overdraft" => false,
                        "set-final" | "set-full" => settings.initial != Initial::Any,
                        _ => true,
                    };
                    let unseen = history.excerpt && open && report.verdict == Verdict::Invalid;
                    if unseen { excerpt::doubt(report, "operations") } else { report }
                }
                Err(Unfit { place, why }) => Report::unfit(self.name, &place, &why),
            }
        })
    }
}

/// The operations of each key, as indices, keys in the order in which they first appear.
fn by_key<'r>(history: &'r Run<'_>) -> Vec<(Option<&'r Value>, Vec<usize>)> {
    let mut known: HashMap<Option<&Value>, usize> = HashMap::new();
    let mut keys: Vec<(Option<&Value>, Vec<usize>)> = Vec::new();
    for (at, operation) in history.operations.iter().enumerate() {
        let key = operation.op.key.as_ref();
        let place = *known.entry(key).or_insert_with(|| {
            keys.push((key, Vec::new()));
            keys.len() - 1
        });
        keys[place].1.push(at);
    }
    keys
}

/// ` of key 3`, where the history has keys.
fn of_key(key: Option<&Value>) -> String {
    key.map_or(String::new(), |key| format!(" of {key}"))
}

/// An operation as a person finds it again: `process 3's add 5 (lines 4 to 9)`.
fn told(operation: &Operation) -> String {
    let value = match (&operation.op.value, &operation.result) {
        (Value::Nil, Some(Value::Nil) | None) => String::new(),
        (Value::Nil, Some(result)) => format!(" -> {}", short(result)),
        (argument, Some(result)) if argument != result && *result != Value::Nil && !operation.op.f.reads() => {
            format!(" {} -> {}", short(argument), short(result))
        }
        (_, Some(result)) if operation.op.f.reads() => format!(" -> {}", short(result)),
        (argument, _) => format!(" {}", short(argument)),
    };
    format!("process {}'s {}{value} ({})", operation.process.0, operation.op.f, lines(operation))
}

/// Where an operation stands: `line 4`, `lines 4 to 9`; of a run of ours who asked whom and when,
/// `c1 to n2, 1.204 s to 1.310 s`.
pub(super) fn lines(operation: &Operation) -> String {
    words::place(operation).unwrap_or_else(|| operation.place())
}

/// A value, cut to what fits a sentence.
fn short(value: &Value) -> String {
    const LONGEST: usize = 60;
    let text = value.to_string();
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Some values, sorted, cut to what fits a sentence.
fn some(values: &[&Value]) -> String {
    let mut values = values.to_vec();
    values.sort();
    let names: Vec<String> = values.iter().take(13).map(|value| short(value)).collect();
    let more = values.len() - names.len().min(12);
    if values.len() > names.len() || names.len() > 12 {
        return format!("{} and {more} more", names[..12].join(", "));
    }
    crate::words::list(&names, 12)
}

/// Where an operation ends in the order of the history; beyond all if it never did.
fn end(operation: &Operation) -> u64 {
    operation.completed.map_or(u64::MAX, |moment| moment.index)
}

/// The time between two moments in nanoseconds, if the history says it; zero if not later.
fn nanos(from: Option<i64>, to: Option<i64>) -> Option<u64> {
    Some(u64::try_from(to?.saturating_sub(from?)).unwrap_or(0))
}
