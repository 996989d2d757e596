//! Turns log lines and replies into role reports and records of named values.

use std::hash::{DefaultHasher, Hash, Hasher};

use duress_adapter::{LineReader, MonitorReport};
use duress_core::history::syntax::{from_exact_json, unescape_wide_integers};
use duress_core::history::{Host, NodeReport};
use duress_core::text;
use duress_invariants::observed::{Entry, LOG_SOURCE, MAX_RECORDS, Reading, TERM};
use duress_logs::Line;
use regex_lite::Regex;
use serde_json::Value as Json;
use smol_str::SmolStr;

use crate::observe::{Observations, Poll, ROLE};
use crate::pattern::{Pattern, Values};
use crate::plan::{ProbeMethod, RoleProbe};

/// A longer value or quoted line is shortened.
const MAX_CHARS: usize = 300;

/// Makes the records of one entry in one incarnation. Only the first repetition of the previous values is recorded, so
/// that a constant value has something to be compared with.
pub(crate) struct Collector {
    node: Host,
    source: String,
    entry: Entry,
    /// The names of the values of the latest answer that are JSON numbers.
    pub(crate) numbers: Vec<SmolStr>,
    previous: Vec<Values>,
    has_repeated: bool,
    count: usize,
}

impl Collector {
    pub(crate) fn new(node: &Host, entry: Entry) -> Collector {
        let source = if entry.is_polled { entry.name.to_string() } else { LOG_SOURCE.into() };
        let node = node.clone();
        let numbers = Vec::new();
        let previous = Vec::new();
        Collector { node, source, entry, numbers, previous, has_repeated: false, count: 0 }
    }

    /// The facts for the matches of one line or reply, each with its text. `leads` is set for a role.
    pub(crate) fn collect(&mut self, matches: Vec<(Values, &str)>, leads: Option<bool>) -> Vec<MonitorReport> {
        let (mut batch, texts): (Vec<Values>, Vec<&str>) = matches.into_iter().unzip();
        for values in &mut batch {
            values.retain(|name, _| self.entry.values.contains(name));
            values.values_mut().for_each(shorten);
        }
        let is_repeated = batch == self.previous && batch.iter().any(|values| !values.is_empty());
        if is_repeated && std::mem::replace(&mut self.has_repeated, true) {
            return Vec::new();
        }
        let records = batch.iter().zip(texts).filter(|(values, _)| !values.is_empty());
        let facts = records.map_while(|(values, text)| self.record(values, text, leads)).collect();
        self.previous = batch;
        facts
    }

    /// Like [`Self::collect`], for the reply to a poll. The last answer always gives a record.
    pub(crate) fn collect_answer(
        &mut self,
        matches: Vec<(Values, &str)>,
        leads: Option<bool>,
        is_last: bool,
    ) -> Vec<MonitorReport> {
        self.has_repeated &= !is_last;
        let mut facts = self.collect(matches, leads);
        if facts.is_empty() && (is_last || self.count == 0) && !self.entry.values.is_empty() {
            facts.extend(self.record(&Values::new(), "", leads));
        }
        facts
    }

    /// `None` once the limit has been reported.
    fn record(&mut self, values: &Values, text: &str, leads: Option<bool>) -> Option<MonitorReport> {
        self.count = Some(self.count + 1).filter(|count| *count <= MAX_RECORDS + 1)?;
        let text = &duress_logs::one_line(text, MAX_CHARS);
        let is_dropped = self.count > MAX_RECORDS;
        let Collector { source, entry, numbers, .. } = self;
        let reading = Reading { source, entry: &entry.name, values, numbers, text, leads, is_dropped };
        Some(MonitorReport::Fact(reading.to_fact(self.node.clone())))
    }
}

/// Replaces the end of a long value by a hash, so that different values stay different.
fn shorten(value: &mut SmolStr) {
    let start = text::shorten(value, MAX_CHARS);
    if start != value.as_str() {
        let mut hasher = DefaultHasher::new();
        value.hash(&mut hasher);
        *value = format!("{start} ({:016x})", hasher.finish()).into();
    }
}

/// Formats a JSON value, without quotes if it is a string. Equal numbers, such as `1` and `1.0`, get the same text.
fn unquoted(value: &Json) -> SmolStr {
    match value {
        Json::String(text) => text.into(),
        // Adding zero removes the sign of -0.
        Json::Number(number) if number.is_f64() => (number.as_f64().unwrap_or_default() + 0.0).to_string().into(),
        other => unescape_wide_integers(other.to_string()).into(),
    }
}

/// Whether a value is a number. [`from_exact_json`] stores an integer beyond 64 bits as an object.
fn is_number(value: &Json) -> bool {
    value.is_number() || value.is_object() && !unquoted(value).starts_with('{')
}

impl Poll {
    /// The values at the pointers in a JSON reply, and a text that shows them. Sets `numbers` to the names of the numbers.
    pub(crate) fn select(&self, reply: &str, numbers: &mut Vec<SmolStr>) -> Option<(Values, String)> {
        let reply: Json = from_exact_json(reply).ok()?;
        let found = || {
            let all = self.pointers.iter().filter_map(|(name, at)| Some((name, at, reply.pointer(at)?)));
            all.filter(|(.., value)| !value.is_null())
        };
        *numbers = found().filter(|(.., value)| is_number(value)).map(|(name, ..)| name.clone()).collect();
        let shown: Vec<String> =
            found().map(|(_, at, value)| format!("{at} = {}", unescape_wide_integers(value.to_string()))).collect();
        Some((found().map(|(name, _, value)| (name.clone(), unquoted(value))).collect(), shown.join(", ")))
    }
}

impl RoleProbe {
    /// The role and the term in the output of a poll.
    pub(crate) fn parse(&self, output: &str) -> Values {
        let found = match serde_json::from_str::<Json>(output) {
            Ok(reply) if self.role.is_some() || self.term.is_some() => {
                [&self.role, &self.term].map(|pointer| reply.pointer(pointer.as_ref()?).map(unquoted))
            }
            _ => {
                let mut words = output.split_whitespace().map(|word| word.trim_matches('"').into());
                [words.next(), words.next()]
            }
        };
        [ROLE, TERM].into_iter().zip(found).filter_map(|(name, value)| Some((name.into(), value?))).collect()
    }

    /// The report for values that include a role.
    pub(crate) fn report(&self, node: &Host, values: &Values) -> Option<NodeReport> {
        let role = values.get(ROLE)?;
        let leads = self.leads.iter().any(|leading| leading.to_lowercase() == role.to_lowercase());
        let term = values.get(TERM).and_then(|term| term.parse().ok());
        let node = node.clone();
        let role = Some(role.clone());
        Some(NodeReport { node, role, leads, term, leader: None, index: None, digest: None })
    }

    /// The pattern, if roles come from the log.
    pub(crate) fn log_pattern(&self) -> Option<&str> {
        match &self.probe {
            ProbeMethod::Log(pattern) => Some(pattern),
            _ => None,
        }
    }
}

/// The reader of one incarnation's log. `None` if nothing is observed there.
pub(crate) fn line_reader(
    node: Host,
    role: Option<RoleProbe>,
    observations: &Observations,
) -> Result<Option<LineReader>, regex_lite::Error> {
    let mut entries = Vec::new();
    let of_role = role.as_ref().and_then(RoleProbe::log_pattern);
    let of_role = of_role.map(|pattern| (pattern, observations.role_entry(false), role.clone()));
    let of_logs = observations.logs.iter().map(|log| (&*log.pattern, log.entry(), None));
    for (pattern, entry, role) in of_role.into_iter().chain(of_logs) {
        entries.push((Pattern::new(Regex::new(pattern)?), Collector::new(&node, entry), role));
    }
    if entries.is_empty() {
        return Ok(None);
    }
    Ok(Some(Box::new(move |line| {
        let line = Line::new(line);
        let mut messages = Vec::new();
        for (pattern, collector, role) in &mut entries {
            let Some(values) = pattern.in_line(&line) else { continue };
            let report = role.as_ref().and_then(|role| role.report(&node, &values));
            let leads = report.as_ref().map(|report| report.leads);
            messages.extend(report.map(MonitorReport::Report));
            messages.extend(collector.collect(vec![(values, line.headline())], leads));
        }
        messages
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_roles_from_json_and_text() {
        let role = |pointer: &str, term: &str| RoleProbe {
            probe: ProbeMethod::Tcp(1),
            role: Some(pointer.to_owned()).filter(|p| !p.is_empty()),
            term: Some(term.to_owned()).filter(|p| !p.is_empty()),
            leads: vec!["leader".into(), "true".into()],
            shard: None,
        };
        let json = r#"{"raft": {"role": "leader", "term": 7}, "leads": true}"#;
        for (config, output, expected) in [
            (role("/raft/role", "/raft/term"), json, Some(("leader", true, Some(7)))),
            (role("/leads", ""), json, Some(("true", true, None))),
            (role("/absent", ""), json, None),
            (role("", ""), "follower 12\n", Some(("follower", false, Some(12)))),
            (role("", ""), "\"leader\"", Some(("leader", true, None))),
            (role("", ""), "LEADER 3", Some(("LEADER", true, Some(3)))),
            (role("", ""), "", None),
        ] {
            let report = config.report(&"n1".into(), &config.parse(output));
            let found = report.as_ref().and_then(|r| Some((r.role.as_deref()?, r.leads, r.term)));
            assert_eq!(found, expected, "{output}");
        }
    }

    #[test]
    fn records_only_changes_of_needed_values_and_reports_the_limit() {
        let mut collector = Collector::new(
            &"n1".into(),
            Entry { name: "observe.0".into(), is_polled: false, values: vec!["index".into()] },
        );
        let mut collect = |index: usize, noise: usize| {
            let values = [("index", index), ("noise", noise)].map(|(name, n)| (name.into(), n.to_string().into()));
            match collector.collect(vec![(values.into(), "")], None).pop()? {
                MonitorReport::Fact(fact) => Some(fact.value.get("dropped").is_some()),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!([collect(0, 0), collect(0, 1), collect(0, 2)], [Some(false), Some(false), None]);
        assert!((2..MAX_RECORDS).all(|index| collect(index, 0) == Some(false)));
        assert_eq!([collect(0, 0), collect(1, 0)], [Some(true), None]);
    }
}
