//! Fills the rest of an explanation with changes of leadership, log lines and messages.
//!
//! Nothing here knows a protocol. A line is relevant if it is rare, comes shortly before the violation or a crash, or
//! names the keys, values and nodes of the counterexample.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{Report, RunView};
use duress_core::history::{Phase, Time};
use duress_core::seed::Seed;
use duress_stream::{Detail, EventStream, Message, Payload, StreamEvent};

use crate::faults::last_exit;
use crate::selection::Selection;
use crate::thread_dumps;
use crate::values::{Marks, words};
use crate::witness::Witness;

/// The limits on the lines of each kind.
const MAX_ROLES: usize = 3;
const MAX_OPERATIONS: usize = 3;
const MAX_LOG_LINES: usize = 6;
const MAX_MESSAGES: usize = 2;
const MAX_QUOTES: usize = 3;
/// A shorter line is part of a report by chance.
const MIN_QUOTE_LENGTH: usize = 12;
/// The number of a node's last log lines that count as the cause of its crash.
const LINES_BEFORE_CRASH: usize = 4;
/// Words that mark a log line as more than routine.
const ALARMS: [&str; 10] =
    ["error", "fatal", "panic", "assert", "exception", "warn", "fail", "corrupt", "truncat", "conflict"];

/// The position of the first log line that the report's summary quotes.
fn quoted_line(stream: &EventStream, report: &Report) -> Option<usize> {
    stream.events().iter().position(|event| {
        let Detail::Log { text, .. } = &event.detail else { return false };
        let text = text.trim();
        let start = &text[..text.floor_char_boundary(60)];
        start.len() >= MIN_QUOTE_LENGTH && report.summary.contains(start)
    })
}

pub(crate) fn time_of_quoted_line(stream: &EventStream, report: &Report) -> Option<Time> {
    stream.events()[quoted_line(stream, report)?].time
}

/// Adds the log lines that the report quotes: in its summary, or after the name of their node, as invariants do.
pub(crate) fn add_quoted_lines(selection: &mut Selection<'_>, report: &Report) {
    if let Some(position) = quoted_line(selection.stream, report) {
        selection.add(position);
    }
    for quote in report.explanation.iter().take(MAX_QUOTES) {
        for (position, event) in selection.between(Time(0), selection.end).rev() {
            if let Detail::Log { text, .. } = &event.detail
                && text.len() >= MIN_QUOTE_LENGTH
                && quote.ends_with(text.as_str())
                && words(quote).next() == Some(event.host.as_str())
            {
                selection.add(position);
                break;
            }
        }
    }
}

pub(crate) fn add(selection: &mut Selection<'_>, run: &RunView<'_>, report: &Report, witness: Option<&Witness>) {
    let operations = witness.map_or(&[][..], |witness| &witness.operations);
    let nodes: BTreeSet<&str> = run.header.iter().flat_map(|header| &header.nodes).map(|node| node.as_str()).collect();
    let mut named: BTreeSet<&str> = words(&report.summary).filter(|word| nodes.contains(word)).collect();
    named.extend(operations.iter().filter_map(|operation| Some(operation.client.as_ref()?.node.as_str())));
    let ranking = Ranking { run, nodes, named, marks: operations.iter().map(Marks::new).collect(), end: selection.end };

    // A race consists of its operations.
    if operations.len() <= MAX_OPERATIONS {
        for operation in operations {
            selection.add_operation(operation);
        }
    }
    let mut log_lines = ranking.log_lines(selection).into_iter().take(MAX_LOG_LINES);
    for position in log_lines.by_ref().take(2) {
        selection.add(position);
    }
    let roles = selection.between(Time(0), selection.end).rev();
    for (position, _) in roles.filter(|(_, event)| matches!(event.detail, Detail::Leadership(_))).take(MAX_ROLES) {
        selection.add(position);
    }
    for position in ranking.messages(selection).into_iter().take(MAX_MESSAGES.min(selection.room() / 2)) {
        selection.add(position);
    }
    for position in log_lines {
        selection.add(position);
    }
}

struct Ranking<'a> {
    run: &'a RunView<'a>,
    nodes: BTreeSet<&'a str>,
    /// The nodes that the report names, and those that its operations have contacted.
    named: BTreeSet<&'a str>,
    marks: Vec<Marks>,
    end: Time,
}

impl Ranking<'_> {
    /// From 1 at the violation to 0 long before it.
    fn recency(&self, event: &StreamEvent) -> f64 {
        event.time.map_or(0.0, |time| 1.0 / (1.0 + Time(self.end.0.saturating_sub(time.0)).seconds()))
    }

    fn data_score(&self, text: &str) -> f64 {
        self.marks.iter().map(|marks| marks.score(text)).max().unwrap_or(0).into()
    }

    /// The positions of the messages between nodes, the most relevant first.
    fn messages(&self, selection: &Selection<'_>) -> Vec<usize> {
        let mut best = Best::default();
        for (position, event) in selection.between(Time(0), self.end) {
            let Detail::Message(Message { to, is_dropped, payload: Payload::Data(data), .. }) = &event.detail else {
                continue;
            };
            let ends = [event.host.as_str(), to.as_str()];
            let is_internal = event.host != *to && ends.iter().all(|host| self.nodes.contains(host));
            let is_named = self.named.is_empty() || ends.iter().any(|host| self.named.contains(host));
            // A payload that is mostly escapes tells a reader little.
            let is_binary = data.matches("\\x").count() * 8 > data.len();
            if !is_internal || !is_named || is_binary || selection.contains(position) {
                continue;
            }
            // The loss of a message is more often a cause than its delivery.
            let score = self.data_score(data) + weight(0.5, *is_dropped) + self.recency(event) / 2.0;
            best.offer((ends[0], ends[1], shape(data)), score, position);
        }
        best.ranked()
    }

    /// The positions of the log lines, the most relevant first. Those of an undisturbed start are left out.
    fn log_lines(&self, selection: &Selection<'_>) -> Vec<usize> {
        let first_fault = self.run.faults.iter().filter_map(|fault| fault.start).min();
        let started = self.run.phase_start(Phase::Main).filter(|main| first_fault.is_none_or(|fault| *main <= fault));
        let mut lines = Vec::new();
        let mut counts = BTreeMap::<u64, f64>::new();
        let mut at_start = BTreeSet::new();
        let end = thread_dumps::time_before_dump(selection.stream).map_or(self.end, |time| time.min(self.end));
        for (position, event) in selection.between(Time(0), end).chain(selection.at(selection.stream.untimed())) {
            let Detail::Log { text, sidecar } = &event.detail else { continue };
            let shape = shape(text);
            *counts.entry(shape).or_default() += 1.0;
            if event.time.is_some() && event.time < started {
                at_start.insert(shape);
            } else if !text.trim().is_empty() {
                lines.push((position, event, (sidecar.as_deref().unwrap_or_default(), text), shape));
            }
        }
        let mut before_crash = BTreeSet::new();
        if let Some(exit) = last_exit(self.run, self.end) {
            let own = lines
                .iter()
                .rev()
                .filter(|(_, event, ..)| exit.hosts.contains(&event.host) && event.time <= exit.start);
            before_crash.extend(own.take(LINES_BEFORE_CRASH).map(|(position, ..)| *position));
        }
        let mut best = Best::default();
        for (position, event, (sidecar, text), shape) in lines {
            let lower = text.to_lowercase();
            let score = weight(5.0, before_crash.contains(&position))
                + self.data_score(text)
                + 2.0 / counts[&shape].sqrt()
                + 2.0 * self.recency(event)
                + weight(1.0, ALARMS.iter().any(|alarm| lower.contains(alarm)))
                + weight(0.5, self.named.contains(event.host.as_str()))
                - weight(1.5, at_start.contains(&shape));
            best.offer((event.host.as_str(), sidecar, shape), score, position);
        }
        let mut ranked = best.ranked();
        // Several nodes often log the same warning.
        let mut texts = BTreeSet::new();
        ranked.retain(|position| match &selection.stream.events()[*position].detail {
            Detail::Log { text, .. } => texts.insert(text) && !selection.contains(*position),
            _ => false,
        });
        ranked
    }
}

fn weight(weight: f64, applies: bool) -> f64 {
    if applies { weight } else { 0.0 }
}

/// Identifies the lines that differ only in numbers and identifiers.
fn shape(text: &str) -> u64 {
    Seed(0).derive(&words(text).filter(|word| !word.contains(char::is_numeric)).collect::<String>()).0
}

/// The best event of each source and shape, as its score and its position. A later one wins a tie.
#[derive(Default)]
struct Best<'a>(BTreeMap<(&'a str, &'a str, u64), (f64, usize)>);

impl<'a> Best<'a> {
    fn offer(&mut self, key: (&'a str, &'a str, u64), score: f64, position: usize) {
        if self.0.get(&key).is_none_or(|(known, _)| *known <= score) {
            self.0.insert(key, (score, position));
        }
    }

    fn ranked(self) -> Vec<usize> {
        let mut all: Vec<(f64, usize)> = self.0.into_values().collect();
        all.sort_by(|a, b| b.0.total_cmp(&a.0).then(b.1.cmp(&a.1)));
        all.into_iter().map(|(_, position)| position).collect()
    }
}
