//! Checks that the final polls of the `kafka` workload return the acknowledged messages.
//!
//! The `kafka` checker finds a lost message only if a later one of the same log was polled. This one also finds a lost
//! tail, which Jepsen and Maelstrom report as `unseen`.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{AnomalyKind, Checker, Class, Reads, Report, Run, Settings, text};
use duress_core::history::{Host, Operation, Outcome, Phase, Value};

/// Compares acknowledged sends with the final polls.
#[derive(Clone, Copy, Debug, Default)]
pub struct KafkaReadBack {
    /// Whether a log must keep messages that were already polled. If not, one poll at any time is enough.
    pub retain: bool,
}

/// The only micro-operation of a `send` or `poll`.
fn micro_op(value: &Value) -> &[Value] {
    value.as_sequence().and_then(|steps| steps.first()?.as_sequence()).unwrap_or_default()
}

/// The entries of the map in a poll: offsets by key in a request, messages by key in a result.
fn poll_entries(value: &Value) -> &[(Value, Value)] {
    match micro_op(value) {
        [_, Value::Map(entries)] => entries,
        _ => &[],
    }
}

/// The offset and the message of `[offset message]`.
fn entry(pair: &Value) -> Option<(i64, &Value)> {
    match pair.as_sequence()? {
        [offset, message] => Some((offset.as_int()?, message)),
        _ => None,
    }
}

/// The key, offset and message of an acknowledged send.
fn sent(operation: &Operation) -> Option<(&Value, i64, &Value)> {
    match micro_op(operation.result.as_ref().filter(|_| operation.op.name() == "send")?) {
        [_, key, pair] => entry(pair).map(|(offset, message)| (key, offset, message)),
        _ => None,
    }
}

impl Checker for KafkaReadBack {
    fn name(&self) -> &'static str {
        "kafka-read-back"
    }

    fn about(&self) -> &'static str {
        "the final polls return every acknowledged message: send, poll"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let mut polled: BTreeSet<(&Value, &Value)> = BTreeSet::new();
        // How far each node's final polls of each log got: the highest offset, or i64::MAX for the end of the log.
        let mut reached: BTreeMap<&Value, BTreeMap<Option<&Host>, i64>> = BTreeMap::new();
        for poll in run.operations.iter().filter(|operation| operation.op.name() == "poll") {
            let is_final = run.phase_at(poll.invoked.index as usize) >= Phase::Final;
            let ok = poll.outcome == Outcome::Ok;
            let mut highest = BTreeMap::new();
            for (key, log) in poll.result.as_ref().filter(|_| ok).map(poll_entries).unwrap_or_default() {
                let entries = || log.as_sequence().unwrap_or_default().iter().filter_map(entry);
                polled.extend(entries().filter(|_| is_final || !self.retain).map(|(_, message)| (key, message)));
                highest.extend(entries().map(|(offset, _)| offset).max().map(|offset| (key, offset)));
            }
            for (key, _) in poll_entries(&poll.op.value).iter().filter(|_| is_final) {
                let node = poll.client.as_ref().map(|client| &client.node);
                let position = reached.entry(key).or_default().entry(node).or_insert(i64::MIN);
                if ok {
                    *position = highest.get(key).copied().unwrap_or(i64::MAX);
                }
            }
        }
        let mut acknowledged = 0;
        let mut unexamined = 0;
        let mut lost = Vec::new();
        for (at, (key, offset, message)) in run.confirmed().filter_map(|(at, send)| Some((at, sent(send)?))) {
            acknowledged += 1;
            if polled.contains(&(key, message)) {
                continue;
            }
            match reached.get(key).is_some_and(|nodes| nodes.values().all(|position| *position >= offset)) {
                true => lost.push((at, format!("message {message} at offset {offset} of log {key}"))),
                false => unexamined += 1,
            }
        }
        let all = text::count(acknowledged, "acknowledged message");
        let polls = if self.retain { "final poll" } else { "poll" };
        let mut report = match lost.first() {
            Some((at, first)) => {
                let summary = format!("No {polls} returned {} of {all}. The first is {first}.", lost.len());
                let mut report = Report::invalid(self.name(), summary);
                report.core = vec![*at];
                report
            }
            None if unexamined > 0 => {
                let summary = format!("The final polls failed before they reached {unexamined} of {all}.");
                Report::unknown(self.name(), Class::Inconclusive, summary)
            }
            None => Report::valid(self.name(), format!("Each of {all} was returned by a {polls}.")),
        };
        report.count(AnomalyKind::Lost, lost.len());
        report.cover("messages read back", acknowledged - unexamined, acknowledged);
        report
    }
}
