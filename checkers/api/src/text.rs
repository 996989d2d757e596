//! Formats times, counts and lists for reports.

use std::time::Duration;

use duress_core::history::fault_details::FaultDetails;
use duress_core::history::{Fact, Moment, Operation, Time, Value, reply_fields};

use crate::run::Run;

/// The name of the fact with which a node reports a sample of some quantity.
pub const MEASUREMENT_FACT: &str = "measures";
/// The name of the facts that store a program's observed values for its invariants. Timelines omit them.
pub const OBSERVED_FACT: &str = "observed";

/// Whether a fact is an event that timelines show, and not data for a checker.
pub fn is_event(fact: &Fact) -> bool {
    ![MEASUREMENT_FACT, OBSERVED_FACT, reply_fields::FACT, FaultDetails::FACT].contains(&fact.what.as_str())
}

const MAX_SIGNATURE_WORDS: usize = 16;

/// The part of a program's message that stays the same from run to run: its first words, without those that contain a
/// digit, such as node names, times, addresses and counts.
pub fn without_numbers(message: &str) -> String {
    let words = message.split(" (at ").next().unwrap_or_default().split(|c: char| !c.is_alphanumeric());
    let stable = words.filter(|word| word.len() > 1 && !word.contains(char::is_numeric));
    stable.take(MAX_SIGNATURE_WORDS).collect::<Vec<_>>().join(" ")
}

/// Describes a fact that a node reported. Fact names are stored in histories, so those of the bundled targets are
/// reworded here. Any other name is read as a verb phrase.
pub fn describe_fact(Fact { node, what, value }: &Fact) -> String {
    let shown = value.as_text().map_or_else(|| value.to_string(), ToString::to_string);
    let phrase = what.replace('-', " ");
    match (what.as_str(), value) {
        (_, Value::Nil) => format!("{node} {phrase}"),
        ("cluster-member", Value::Bool(true)) => format!("{node} is added to the cluster"),
        ("cluster-member", _) => format!("{node} is not a member"),
        ("members", Value::Text(_)) => format!("{node} now has the members {shown}"),
        ("goes-on-without", _) => format!("{node} removes {shown} from its in-sync backups"),
        ("takes-over-snapshot", _) => format!("{node} installs a snapshot at index {shown}"),
        ("starts-from-snapshot", _) => format!("{node} recovers from a snapshot at index {shown}"),
        ("decides-in-rounds", _) => format!("{node} decides in round {shown}"),
        ("holds-token", _) => format!("{node} grants the lock with token {shown}"),
        (_, Value::Text(_)) => format!("{node} {phrase} {shown}"),
        _ => format!("{node} {phrase}: {shown}"),
    }
}

/// A length of time to about three digits: `350 µs`, `120 ms`, `2.1 s`.
pub fn span(duration: Duration) -> String {
    let micros = duration.as_secs_f64() * 1e6;
    match micros {
        m if m < 9.95 => format!("{m:.1} µs"),
        m if m < 999.5 => format!("{m:.0} µs"),
        m if m < 9_950.0 => format!("{:.1} ms", m / 1e3),
        m if m < 999_500.0 => format!("{:.0} ms", m / 1e3),
        m if m < 99_950_000.0 => format!("{:.1} s", m / 1e6),
        m => format!("{:.0} s", m / 1e6),
    }
}

/// The time from one moment to a later one; zero if it is not later.
#[inline]
pub fn between(from: Time, to: Time) -> Duration {
    to.duration().saturating_sub(from.duration())
}

/// Capitalizes the first letter.
pub fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or(String::new(), |first| first.to_uppercase().chain(chars).collect())
}

/// `1 write`, `2 writes`.
pub fn count(n: usize, singular: &str) -> String {
    if n == 1 { format!("1 {singular}") } else { format!("{n} {singular}s") }
}

/// Selects the singular or plural form: `was`, `were`.
pub fn pluralize(n: usize, singular: &'static str, plural: &'static str) -> &'static str {
    if n == 1 { singular } else { plural }
}

/// `a`, `a and b`, `a, b and c`; at most `limit` items by name and the others counted.
pub fn list<T: AsRef<str>>(items: &[T], limit: usize) -> String {
    let shown: Vec<&str> = items.iter().take(limit).map(AsRef::as_ref).collect();
    if items.len() > shown.len() {
        return format!("{} and {} more", shown.join(", "), items.len() - shown.len());
    }
    match shown.split_last() {
        None => "none".into(),
        Some((last, [])) => (*last).into(),
        Some((last, rest)) => format!("{} and {last}", rest.join(", ")),
    }
}

/// Describes the invoking process: `process 4 on c1`.
pub fn invoker(operation: &Operation) -> String {
    match &operation.client {
        Some(client) => format!("process {} on {}", operation.process.0, client.host),
        None => format!("process {}", operation.process.0),
    }
}

/// Describes an operation's route and interval: `c1 to n2, 1.204 s to 1.310 s`. Returns `None` for other tools'
/// histories.
pub fn location(operation: &Operation) -> Option<String> {
    let client = operation.client.as_ref()?;
    let node = operation.node.as_ref().unwrap_or(&client.node);
    Some(format!("{} to {node}, {}", client.host, interval(operation)))
}

/// Formats a source range: `lines 4 to 9`, `entries 4 to 9`, `line 4`.
pub fn lines(from: Moment, to: Moment) -> String {
    match (from.line, to.line) {
        (0, _) => format!("entries {} to {}", from.index + 1, to.index + 1),
        (from, to) if from == to => format!("line {from}"),
        (from, to) => format!("lines {from} to {to}"),
    }
}

/// Formats an operation's interval: `1.204 s to 1.310 s`.
pub(crate) fn interval(operation: &Operation) -> String {
    match operation.completed_at() {
        Some(end) => format!("{} to {end}", operation.invoked_at()),
        None => format!("from {}", operation.invoked_at()),
    }
}

/// Describes `n` unsupported operations, citing the first.
pub fn unsupported(subject: &str, n: usize, first: &Operation) -> String {
    let are = pluralize(n, "is", "are");
    let location = first.invoked.location();
    format!("{} {are} not supported for {subject}; the first is at {location}: {}.", count(n, "operation"), first.op)
}

/// Lists the faults active between two times, if any.
pub fn faults(run: &Run<'_>, from: Time, to: Time) -> Option<String> {
    let spans: Vec<String> = run
        .faults_during(from, to)
        .map(|fault| {
            let start = fault.start.map_or("?".into(), |t| t.to_string());
            let end = fault.end.map_or(", never healed".into(), |t| format!(" to {t}"));
            format!("{} from {start}{end}", fault.what)
        })
        .collect();
    (!spans.is_empty()).then(|| format!("Active faults: {}.", spans.join("; ")))
}
