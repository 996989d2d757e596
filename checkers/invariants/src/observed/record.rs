//! Records: the named values of one log line or reply, and how a history stores them.
//!
//! A record belongs to the incarnation of its node whose start precedes it in the history.

use std::collections::{BTreeMap, BTreeSet};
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

/// An entry of `target.observe`, or `target.role`, whose values an invariant uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry's path, relative to `target`.
    pub name: SmolStr,
    /// Whether it is polled. Otherwise it matches log lines.
    pub is_polled: bool,
    /// The names of its values.
    pub values: Vec<SmolStr>,
}

impl Entry {
    /// The fact that the entry is collected from a node.
    pub fn to_fact(&self, node: Host) -> Fact {
        let fields = [
            ("entry", Value::Text(self.name.clone())),
            ("names", Value::Vector(self.values.iter().cloned().map(Value::Text).collect())),
            ("polled", Value::Bool(self.is_polled)),
        ];
        Fact { node, what: OBSERVED_FACT.into(), value: Value::record(fields) }
    }

    fn from_value(value: &Value) -> Option<Entry> {
        let values = value.get("names")?.as_sequence()?.iter().filter_map(Value::as_text).cloned().collect();
        let is_polled = value.get("polled") == Some(&Value::Bool(true));
        Some(Entry { name: value.get("entry")?.as_text()?.clone(), is_polled, values })
    }
}

/// A record that is about to be stored. One without values says that a poll was answered.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    /// [`LOG_SOURCE`], or the name of a poll. Only the records of one source are in the order of the node's state.
    pub source: &'a str,
    /// The name of its [`Entry`].
    pub entry: &'a str,
    /// The values by name.
    pub values: &'a BTreeMap<SmolStr, SmolStr>,
    /// The names of the values that are JSON numbers.
    pub numbers: &'a [SmolStr],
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
        let numbers = self.numbers.iter().filter(|name| self.values.contains_key(*name)).cloned().map(Value::Text);
        let fields = [
            ("dropped", self.is_dropped.then_some(Value::Bool(true))),
            ("entry", (self.entry != self.source).then(|| self.entry.into())),
            ("leads", self.leads.map(Value::Bool)),
            ("numbers", Some(numbers.collect::<Vec<_>>()).filter(|names| !names.is_empty()).map(Value::Vector)),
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
    pub(super) entry: &'r str,
    /// As in [`Reading`].
    pub(super) leads: Option<bool>,
    values: &'r Value,
    numbers: &'r [Value],
    text: &'r str,
}

impl<'r> Record<'r> {
    pub(super) fn get(&self, name: &str) -> Option<&'r str> {
        self.values.get(name)?.as_text().map(SmolStr::as_str)
    }

    /// Whether the record has all of these values.
    pub(super) fn has(&self, names: &[&str]) -> bool {
        names.iter().all(|name| self.get(name).is_some())
    }

    /// Whether a value is a JSON number, which has only the decimal reading.
    pub(super) fn is_number(&self, name: &str) -> bool {
        self.numbers.iter().any(|number| number.as_text().is_some_and(|number| number == name))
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
    /// The observed nodes.
    pub(super) nodes: BTreeMap<&'r Host, Node<'r>>,
    /// The entries that were collected. The histories of earlier releases do not list them.
    pub(super) entries: Vec<Entry>,
}

/// An observed node.
pub(super) struct Node<'r> {
    pub(super) name: &'r Host,
    pub(super) shard: Option<&'r Value>,
    pub(super) incarnations: Vec<Incarnation>,
    pub(super) last_start: Time,
}

impl<'r> Records<'r> {
    pub(super) fn read(run: &'r Run<'_>) -> Records<'r> {
        let mut records = Vec::new();
        let mut dropped = Vec::new();
        let mut shards = BTreeMap::new();
        let mut nodes = BTreeMap::new();
        let mut entries = Vec::new();
        for event in run.events {
            let (EventKind::Fact(Fact { node, what, value }), time) = (&event.kind, event.time) else { continue };
            if what == SHARD {
                shards.insert(node, value);
            }
            if what != OBSERVED_FACT {
                continue;
            }
            if let Some(entry) = Entry::from_value(value).filter(|entry| !entries.contains(entry)) {
                entries.push(entry);
            }
            let shard = shards.get(node).copied();
            let observed = Node { name: node, shard, incarnations: Vec::new(), last_start: time };
            let observed = nodes.entry(node).or_insert(observed);
            let incarnations = &mut observed.incarnations;
            if value.as_text().is_some_and(|text| text == STARTED) {
                (observed.shard, observed.last_start) = (shard, time);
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
            let source = field("source");
            let text = field("text");
            let incarnation = *incarnation;
            let entry = Some(field("entry")).filter(|entry| !entry.is_empty()).unwrap_or(source);
            let numbers = value.get("numbers").and_then(Value::as_sequence).unwrap_or_default();
            let record = Record { node, shard, incarnation, time, source, entry, leads, values, numbers, text };
            if value.get("dropped").is_some() { dropped.push(record) } else { records.push(record) }
        }
        for record in &mut records {
            record.incarnation = nodes[record.node].incarnations[record.incarnation.number - 1];
        }
        Records { records, dropped, nodes, entries }
    }

    /// The records of one node, the last first. A record that was dropped still shows that the node answered.
    pub(super) fn of(&self, node: &Node<'_>) -> impl Iterator<Item = &Record<'r>> {
        self.records.iter().rev().chain(&self.dropped).filter(|record| record.node == node.name)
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
    /// A decrease just after a node became ready, when it may or may not have loaded its state.
    pub(super) doubt: Option<Violation<'a>>,
    pub(super) compared: Compared<'a>,
}

/// Each node and incarnation with a record that could have violated a rule.
pub(super) type Compared<'a> = BTreeSet<(&'a Host, usize)>;

impl<'a> Scan<'a> {
    /// Notes that a record could have violated the rule.
    pub(super) fn compare(&mut self, record: &'a Record<'a>) {
        self.compared.insert((record.node, record.incarnation.number));
    }

    /// Reads a value as a number, and notes a failure.
    pub(super) fn number(&mut self, record: &'a Record<'a>, name: &'a str, notation: Notation) -> Option<Number> {
        let notation = if record.is_number(name) { Notation::Decimal } else { notation };
        let number = record.get(name).and_then(|text| Number::parse(text, notation));
        if number.is_none() {
            self.unreadable.get_or_insert((record, name));
        }
        number
    }
}
