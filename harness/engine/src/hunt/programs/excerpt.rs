//! Chooses the few faults, role changes, log lines and messages that led to a violation.
//!
//! Nothing here knows a protocol. A line is relevant if it is rare, comes shortly before the violation or a crash, or
//! names the keys, values and nodes of the counterexample.

mod sources;

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{Report, Run};
use duress_core::history::{EventKind, Operation, Phase, Stage, Time};
use duress_core::seed::Seed;
use duress_hunt::counterexample::describe_event;
use duress_program_sim_api::trace_text;
use duress_secrets::Mask;

pub(super) use self::sources::Lines;
use self::sources::{Line, Message};

/// The maximum number of lines in all, and of each kind but log lines, which take the remainder.
const MAX_LINES: usize = 20;
const MAX_FAULTS: usize = 6;
const MAX_ROLES: usize = 4;
const MAX_MESSAGES: usize = 4;
/// The number of a node's last log lines that count as the cause of its crash.
const LINES_BEFORE_CRASH: usize = 4;
/// Longer lines are cut, in characters.
const MAX_WIDTH: usize = 180;
const SECOND: f64 = 1e9;
/// Words that mark a log line as more than routine.
const ALARMS: [&str; 10] =
    ["error", "fatal", "panic", "assert", "exception", "warn", "fail", "corrupt", "truncat", "conflict"];

/// The lines that led to the violation in `report` at `time`, in the order of time. Log lines without a time come last.
pub(super) fn select(run: &Run<'_>, report: &Report, time: Option<Time>, lines: &Lines, mask: &Mask) -> Vec<String> {
    let quoted = lines.logs.iter().find(|line| is_quoted(line, &report.summary)).and_then(|line| line.time);
    let end = time.max(quoted).unwrap_or(run.end);
    let operations: Vec<&Operation> = report.core.iter().filter_map(|at| run.operations.get(*at)).collect();
    let clients = operations.iter().filter_map(|operation| Some(operation.client.as_ref()?.node.as_str()));
    let named = std::iter::once(&report.summary).chain(report.explanation.first()).flat_map(|line| words(line));
    let is_node = |name: &&str| run.header.iter().flat_map(|header| &header.nodes).any(|node| node == name);
    let violation = Violation { run, report, end, nodes: clients.chain(named.filter(is_node)).collect(), operations };

    let mut chosen = violation.events();
    for (_, text) in &mut chosen {
        *text = trace_text(&mask.bytes(text.as_bytes()), usize::MAX);
    }
    chosen.extend(violation.messages(&lines.messages));
    chosen.extend(violation.log_lines(&lines.logs, MAX_LINES - chosen.len()));
    chosen.sort_by_key(|(time, _)| (time.is_none(), *time));
    chosen.iter().map(render).collect()
}

/// A line of the result.
type Entry = (Option<Time>, String);

fn render((time, text): &Entry) -> String {
    let time = time.map(|time| format!("{:.4}s", time.seconds())).unwrap_or_default();
    let end = text.char_indices().nth(MAX_WIDTH).map(|(at, _)| at);
    format!("{time:>9} {}{}", &text[..end.unwrap_or(text.len())], if end.is_some() { "…" } else { "" })
}

/// Replaces each run of escaped bytes by one dot, so that the strings of a binary payload fit in a line.
fn legible(payload: &str) -> String {
    let mut parts = payload.split("\\x");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text.extend((!text.ends_with('·')).then_some('·'));
        text.extend(part.chars().skip(2));
    }
    text
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Identifies the lines that differ only in numbers and identifiers.
fn shape(text: &str) -> u64 {
    Seed(0).derive(&words(text).filter(|word| !word.contains(char::is_numeric)).collect::<String>()).0
}

fn is_quoted(line: &Line, summary: &str) -> bool {
    let start: String = line.text.trim().chars().take(60).collect();
    start.len() >= 12 && summary.contains(&start)
}

/// Whether `text` has `wanted` with no digit next to it. Binary protocols put other bytes around their strings.
fn carries(text: &str, wanted: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let follows_escape = |before: &str| before.len() >= 4 && before.as_bytes()[before.len() - 4..].starts_with(b"\\x");
    !wanted.is_empty()
        && text.match_indices(wanted).any(|(at, _)| {
            let (before, after) = (&text[..at], &text[at + wanted.len()..]);
            !after.starts_with(is_digit)
                && (!wanted.starts_with(is_digit) || !before.ends_with(is_digit) || follows_escape(before))
        })
}

/// The `count` items with the highest scores, one per key, in their original order. Later items win ties.
fn best<K: Ord, T>(items: impl Iterator<Item = (K, f64, T)>, count: usize) -> Vec<T> {
    let mut by_key: BTreeMap<K, (f64, usize, T)> = BTreeMap::new();
    for (position, (key, score, item)) in items.enumerate() {
        if by_key.get(&key).is_none_or(|known| known.0 <= score) {
            by_key.insert(key, (score, position, item));
        }
    }
    let mut ranked: Vec<_> = by_key.into_values().collect();
    ranked.sort_by(|a, b| b.0.total_cmp(&a.0).then(b.1.cmp(&a.1)));
    ranked.truncate(count);
    ranked.sort_by_key(|(_, position, _)| *position);
    ranked.into_iter().map(|(.., item)| item).collect()
}

struct Violation<'a> {
    run: &'a Run<'a>,
    report: &'a Report,
    /// The time at which the violation was complete.
    end: Time,
    /// The operations of the counterexample.
    operations: Vec<&'a Operation>,
    /// The nodes that those operations contacted, and those that the report names first.
    nodes: BTreeSet<&'a str>,
}

impl Violation<'_> {
    /// The last faults and changes of leadership.
    fn events(&self) -> Vec<Entry> {
        let (mut faults, mut roles, mut terms) = (Vec::new(), Vec::new(), BTreeMap::new());
        for event in self.run.events.iter().take_while(|event| event.time <= self.end) {
            match &event.kind {
                // A fault that was not injected has no hosts.
                EventKind::Fault(fault) if !fault.hosts.is_empty() => faults.push(event),
                EventKind::Observation(report) if report.role.is_some() => {
                    let term = report.leads.then_some(report.term);
                    roles.extend((terms.insert(&report.node, term).flatten() != term).then_some(event));
                }
                _ => {}
            }
        }
        let last = [(faults, MAX_FAULTS), (roles, MAX_ROLES)]
            .map(|(mut events, count)| events.split_off(events.len().saturating_sub(count)));
        last.concat().into_iter().filter_map(|event| Some((Some(event.time), describe_event(event)?))).collect()
    }

    /// 2 if a text has the key and a value of an operation, and 1 if it has one of them that is hard to mistake.
    fn data_score(operation: &Operation, text: &str) -> f64 {
        let has_key = operation.key().is_some_and(|key| key.len() > 1 && carries(text, key));
        let value = operation.op.value.to_string();
        let longest = words(&value).filter(|word| *word != "nil" && carries(text, word)).map(str::len).max();
        f64::from(u8::from(has_key) + u8::from(longest.is_some_and(|length| has_key || length > 2)))
    }

    /// From 1 at the violation to 0 long before it.
    fn recency(&self, time: Time) -> f64 {
        1.0 / (1.0 + self.end.0.saturating_sub(time.0) as f64 / SECOND)
    }

    /// The messages of the counterexample's operations, or else the last ones that its nodes exchanged with others.
    fn messages(&self, messages: &[Message]) -> Vec<Entry> {
        let is_node =
            |host: &str| self.run.header.as_ref().is_some_and(|all| all.nodes.iter().any(|node| node == host));
        let score = |message: &Message| {
            let Message { time, from, to, payload, is_dropped } = message;
            let is_internal = is_node(from) && is_node(to);
            let of_operation = |operation: &&Operation| {
                let end = operation.completed_at().unwrap_or(self.end);
                let is_during = (operation.invoked_at()..=end).contains(time);
                let ends = operation.client.as_ref().map(|client| [client.host.as_str(), client.node.as_str()]);
                let is_own = ends.is_some_and(|ends| ends.contains(&from.as_str()) && ends.contains(&to.as_str()));
                let data = Violation::data_score(operation, payload);
                match (is_during, is_own, is_internal) {
                    (true, true, _) => 2.0 + data,
                    (true, _, true) if data > 0.0 => 2.0 + data,
                    (false, _, true) if data > 1.0 && *time > end => 2.0,
                    _ => 0.0,
                }
            };
            let is_named = self.nodes.is_empty() || self.nodes.contains(&**to) || self.nodes.contains(&**from);
            let least = if is_internal && is_named { 1.0 } else { 0.0 };
            let score = self.operations.iter().map(of_operation).fold(least, f64::max);
            // The loss of a message is more often a cause than its delivery.
            let score = if *is_dropped { score * 1.5 } else { score };
            // A payload that is mostly escapes tells a reader little.
            let is_binary = payload.matches("\\x").count() * 8 > payload.len();
            score - f64::from(u8::from(is_binary))
        };
        let scored = messages.iter().filter(|message| message.time <= self.end).map(|one| (score(one), one));
        let keyed = scored
            .filter(|(score, _)| *score > 0.0)
            .map(|(score, one)| ((&one.from, &one.to, shape(&one.payload)), score + self.recency(one.time) / 2.0, one));
        let entry = |Message { time, from, to, payload, is_dropped }: &Message| {
            (
                Some(*time),
                format!("{from} -> {to}{}: {}", if *is_dropped { " (dropped)" } else { "" }, legible(payload)),
            )
        };
        best(keyed, MAX_MESSAGES).into_iter().map(entry).collect()
    }

    fn log_lines(&self, logs: &[Line], count: usize) -> Vec<Entry> {
        let (main, shapes) = (self.run.phase_start(Phase::Main), logs.iter().map(|line| shape(&line.text)));
        let lines: Vec<(&Line, u64)> = logs.iter().zip(shapes).collect();
        let mut counts: BTreeMap<u64, f64> = BTreeMap::new();
        lines.iter().for_each(|(_, shape)| *counts.entry(*shape).or_default() += 1.0);
        let is_early = |line: &Line| line.time.zip(main).is_some_and(|(time, main)| time < main);
        let at_start: BTreeSet<u64> =
            lines.iter().filter(|(line, _)| is_early(line)).map(|(_, shape)| *shape).collect();
        let is_before = |line: &Line, end: Time| line.time.is_none_or(|time| time <= end);

        let mut before_crash = BTreeSet::new();
        for event in self.run.events.iter().take_while(|event| event.time <= self.end) {
            let EventKind::Fault(fault) = &event.kind else { continue };
            if fault.kind == "exit" && fault.stage == Stage::Start {
                let is_own = |line: &Line| fault.hosts.iter().any(|host| host == line.node());
                let own = logs.iter().enumerate().rev().filter(|(_, line)| is_own(line) && is_before(line, event.time));
                before_crash = own.take(LINES_BEFORE_CRASH).map(|(at, _)| at).collect();
            }
        }
        let weigh = |weight: f64, applies: bool| if applies { weight } else { 0.0 };
        let score = |at: usize, line: &Line, shape: u64| {
            let lower = line.text.to_lowercase();
            let data = self.operations.iter().map(|operation| Violation::data_score(operation, &line.text));
            let is_cited = is_quoted(line, &self.report.summary);
            weigh(10.0, is_cited)
                + weigh(5.0, before_crash.contains(&at))
                + data.fold(0.0, f64::max)
                + 2.0 / counts[&shape].sqrt()
                + 2.0 * line.time.map_or(0.0, |time| self.recency(time))
                + weigh(1.0, ALARMS.iter().any(|alarm| lower.contains(alarm)))
                + weigh(0.5, self.nodes.contains(line.node()))
                - weigh(1.5, at_start.contains(&shape))
        };
        let earlier = lines.iter().enumerate().filter(|(_, (line, _))| is_before(line, self.end));
        let keyed = earlier.map(|(at, (line, shape))| ((&line.source, *shape), score(at, line, *shape), *line));
        best(keyed, count).into_iter().map(|line| (line.time, format!("{} | {}", line.source, line.brief()))).collect()
    }
}

#[cfg(test)]
mod tests {
    use duress_core::history::jsonl;

    use super::*;

    const HISTORY: &str = r#"{"time":0,"type":"header","version":2,"scenario":"t","seed":1,"nodes":["n1","n2"],"clients":["c1"],"started_unix_ms":0}
{"time":1000,"type":"phase","phase":"main"}
{"time":100000000,"type":"observation","node":"n1","role":"leader","leads":true,"term":2}
{"time":200000000,"type":"fault","fault":1,"stage":"start","kind":"action","what":"login hunter2\u001b[2J","hosts":["n1"]}
{"time":900000000,"type":"fault","fault":0,"stage":"start","kind":"exit","what":"n2 exited","hosts":["n2"]}
"#;

    #[test]
    fn a_crash_shows_rare_lines_and_last_lines_among_routine_ones() {
        let history = jsonl::read(HISTORY.as_bytes()).unwrap();
        let name = |number: u32| String::from_iter([number % 5, number / 5 % 6].map(|at| char::from(b'a' + at as u8)));
        let mut trace: Vec<String> = (0..900).map(|at| format!("0.{at:03}000s  n1 | tick {} {at}", name(at))).collect();
        trace.extend(
            [
                r#"0.300000s  n1 | {"level":"info","ts":"x","msg":"installed \u001bsnapshot","index":7}"#,
                r"0.899000s  n1:80 -> n2:80 tcp dropped append\x00\x018",
                "0.899500s  n2 | tick aa 1",
                "0.950000s  n1 | fatal: too late",
            ]
            .map(String::from),
        );
        let mask = Mask::for_scenario("target: {here: /nowhere, environment: {PW: hunter2}}");
        let (run, report) = (Run::new(&history.events, false).unwrap(), Report::invalid("node-ends", "n2 exited"));
        let lines = select(
            &run,
            &report,
            run.faults.iter().find(|fault| fault.kind == "exit").and_then(|exit| exit.start),
            &Lines::from_trace(trace.into_iter()),
            &mask,
        );
        let rare: Vec<&str> = lines.iter().map(|line| line.trim()).filter(|line| !line.contains("n1 | tick")).collect();
        let expected = [
            "0.1000s n1 is leader in term 2",
            r"0.2000s FAULT login __MASKED_PW__\x1b[2J",
            r"0.3000s n1 | info installed \x1bsnapshot index=7",
            "0.8990s n1 -> n2 (dropped): append·8",
            "0.8995s n2 | tick aa 1",
            "0.9000s FAULT n2 exited",
        ];
        assert_eq!((rare, lines.len()), (expected.into(), MAX_LINES));
    }
}
