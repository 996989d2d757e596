//! Records: the named values of one log line or reply, and how a history stores them.
//!
//! A record belongs to the incarnation of its node whose start precedes it in the history.

use std::collections::BTreeMap;
use std::fmt;

use duress_checker_api::Run;
use duress_checker_api::text::OBSERVED_FACT;
use duress_core::history::observed::SHARD;
use duress_core::history::{EventKind, Fact, Host, Time, Value, kills};
use smol_str::SmolStr;

use super::number::{Notation, Number};

/// The maximum number of records of one entry of `target.observe` in one incarnation.
pub const MAX_RECORDS: usize = 100_000;
/// The source of all records from a node's log.
pub const LOG_SOURCE: &str = "log";

const STARTED: &str = "started";
const READY: &str = "ready";

/// The fact that an incarnation starts.
pub fn start_fact(node: Host) -> Fact {
    Fact { node, what: OBSERVED_FACT.into(), value: STARTED.into() }
}

/// The fact that the current incarnation has become ready.
pub fn ready_fact(node: Host) -> Fact {
    Fact { node, what: OBSERVED_FACT.into(), value: READY.into() }
}

/// A record that is about to be stored.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    /// [`LOG_SOURCE`], or the name of a poll. Only the records of one source are in the order of the node's state.
    pub source: &'a str,
    /// The values by name.
    pub values: &'a BTreeMap<SmolStr, SmolStr>,
    /// The text that the values come from.
    pub text: &'a str,
    /// Whether the node leads, for a record of `target.role`.
    pub leads: Option<bool>,
    /// Whether this is the first record beyond [`MAX_RECORDS`]. Later ones are not stored.
    pub is_dropped: bool,
}

impl Reading<'_> {
    /// The record as it is stored in a history.
    pub fn to_fact(&self, node: Host) -> Fact {
        let values = self.values.iter().map(|(name, value)| (Value::Text(name.clone()), Value::Text(value.clone())));
        let fields = [
            ("dropped", self.is_dropped.then_some(Value::Bool(true))),
            ("leads", self.leads.map(Value::Bool)),
            ("source", Some(self.source.into())),
            ("text", Some(self.text.into())),
            ("values", Some(Value::Map(values.collect()))),
        ];
        let fields = fields.into_iter().filter_map(|(name, value)| Some((Value::keyword(name), value?)));
        Fact { node, what: OBSERVED_FACT.into(), value: Value::Map(fields.collect()) }
    }
}

/// One run of a node's process.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Incarnation {
    /// Counts the starts of the node, from 1.
    pub(super) number: usize,
    pub(super) ready: Option<Time>,
    /// The start of the fault that ended it, or else the next start or the end of the run.
    pub(super) ended: Time,
}

/// A record of a history.
#[derive(Debug)]
pub(super) struct Record<'r> {
    pub(super) node: &'r Host,
    pub(super) shard: Option<&'r Value>,
    pub(super) incarnation: Incarnation,
    pub(super) time: Time,
    /// As in [`Reading`].
    pub(super) source: &'r str,
    /// As in [`Reading`].
    pub(super) leads: Option<bool>,
    values: &'r Value,
    text: &'r str,
}

impl<'r> Record<'r> {
    pub(super) fn get(&self, name: &str) -> Option<&'r str> {
        self.values.get(name)?.as_text().map(SmolStr::as_str)
    }

    /// The values with these names.
    pub(super) fn key(&self, names: &[SmolStr]) -> Vec<Option<&'r str>> {
        names.iter().map(|name| self.get(name)).collect()
    }

    /// Formats values, as in `term 3, peer n2`.
    pub(super) fn show(&self, names: &[impl AsRef<str>]) -> String {
        let shown = names.iter().map(AsRef::as_ref).map(|name| format!("{name} {}", self.get(name).unwrap_or("?")));
        printable(&shown.collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Display for Record<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Record { node, time, source, text, incarnation: Incarnation { number, .. }, .. } = self;
        f.write_str(&printable(&format!("{node} at {time} (incarnation {number}, {source}): {text}")))
    }
}

/// Replaces the control characters in a program's output.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// All records of a history.
pub(super) struct Records<'r> {
    /// The records in the order of the history.
    pub(super) records: Vec<Record<'r>>,
    /// The first record that each limit dropped.
    pub(super) dropped: Vec<Record<'r>>,
    /// The number of observed nodes.
    pub(super) nodes: usize,
}

impl<'r> Records<'r> {
    pub(super) fn read(run: &'r Run<'_>) -> Records<'r> {
        let (mut records, mut dropped) = (Vec::new(), Vec::new());
        let (mut shards, mut nodes) = (BTreeMap::new(), BTreeMap::<&Host, Vec<Incarnation>>::new());
        for event in run.events {
            let (EventKind::Fact(Fact { node, what, value }), time) = (&event.kind, event.time) else { continue };
            if what == SHARD {
                shards.insert(node, value);
            }
            if what != OBSERVED_FACT {
                continue;
            }
            let incarnations = nodes.entry(node).or_default();
            if value.as_text().is_some_and(|text| text == STARTED) {
                if let Some(previous) = incarnations.last_mut() {
                    previous.ended = previous.ended.min(time);
                }
                let deadly = run.faults.iter().filter(|fault| kills(&fault.kind) && fault.hosts.contains(node));
                let ended = deadly.filter_map(|fault| fault.start).filter(|at| *at > time).fold(run.end, Time::min);
                incarnations.push(Incarnation { number: incarnations.len() + 1, ready: None, ended });
            }
            let Some(incarnation) = incarnations.last_mut() else { continue };
            if value.as_text().is_some_and(|text| text == READY) {
                incarnation.ready = Some(time);
            }
            let Some(values) = value.get("values") else { continue };
            let field = |name| value.get(name).and_then(Value::as_text).map_or("", SmolStr::as_str);
            let leads = value.get("leads").map(|leads| *leads == Value::Bool(true));
            let (source, text, shard) = (field("source"), field("text"), shards.get(node).copied());
            let record = Record { node, shard, incarnation: *incarnation, time, source, leads, values, text };
            if value.get("dropped").is_some() { dropped.push(record) } else { records.push(record) }
        }
        for record in &mut records {
            record.incarnation = nodes[record.node][record.incarnation.number - 1];
        }
        Records { records, dropped, nodes: nodes.len() }
    }
}

/// The records that violate a rule.
pub(super) struct Violation<'a> {
    /// A clause with the nodes, values and times.
    pub(super) summary: String,
    /// The record that `record` conflicts with, if the rule relates two.
    pub(super) earlier: Option<&'a Record<'a>>,
    pub(super) record: &'a Record<'a>,
}

/// The result of applying a rule to records.
#[derive(Default)]
pub(super) struct Scan<'a> {
    /// The first violation.
    pub(super) violation: Option<Violation<'a>>,
    /// The first record with a value that should be a number and is not, and that value's name.
    pub(super) unreadable: Option<(&'a Record<'a>, &'a str)>,
    /// The number of comparisons between two nodes, if the rule is meaningless without any.
    pub(super) compared: Option<usize>,
}

impl<'a> Scan<'a> {
    /// Reads a value as a number, and notes a failure.
    pub(super) fn number(&mut self, record: &'a Record<'a>, name: &'a str, notation: Notation) -> Option<Number> {
        let number = record.get(name).and_then(|text| Number::parse(text, notation));
        if number.is_none() {
            self.unreadable.get_or_insert((record, name));
        }
        number
    }
}
