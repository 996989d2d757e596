//! Kafka-style logs, with the anomalies and exemptions of `jepsen.tests.kafka`.
//!
//! A `send` appends a unique message to a key's log and returns its offset. A `poll` returns messages with their offsets,
//! from the consumer's position. A `txn` does several of both. `assign` and `subscribe` choose the keys to poll.
//! docs/violations.md lists the anomalies.
//!
//! A send counts as committed if it succeeded, or if it is indeterminate and a successful poll returned any message of the
//! same operation. Polls must return correct offsets even if their transaction aborts. O(n log n) in all messages.

mod cycles;
mod logs;
mod order;
mod parse;
mod read_back;

use std::collections::BTreeMap;

use duress_checker_api::{AnomalyKind, Run, Settings, text};

use self::logs::Logs;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub use self::read_back::KafkaReadBack;

pub(crate) const KAFKA: InvariantChecker = InvariantChecker {
    name: "kafka",
    description: "Jepsen's and Maelstrom's kafka: no message is lost, duplicated or reordered: send, poll, txn, \
         assign, subscribe",
    check,
};

/// The effect of an anomaly on the verdict.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Invalid,
    /// The history doesn't show whether the target is at fault.
    Unknown,
    /// Normal in Kafka, and only counted.
    Allowed,
}

/// All occurrences of one anomaly, and the first as an example.
struct Anomaly {
    count: usize,
    example: String,
    core: Vec<usize>,
}

/// The anomalies found, by name.
#[derive(Default)]
struct Anomalies(BTreeMap<(Severity, &'static str), Anomaly>);

impl Anomalies {
    fn add(&mut self, severity: Severity, name: &'static str, core: &[usize], example: impl FnOnce() -> String) {
        let first = || Anomaly { count: 0, example: example(), core: core.to_vec() };
        self.0.entry((severity, name)).or_insert_with(first).count += 1;
    }

    fn invalid(&mut self, name: &'static str, core: &[usize], example: impl FnOnce() -> String) {
        self.add(Severity::Invalid, name, core, example);
    }
}

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let steps = history.operations.iter().map(parse::step).collect::<Result<Vec<_>, _>>()?;
    let mut anomalies = Anomalies::default();
    let logs = Logs::build(history, &steps, &mut anomalies);
    let empty_polls = order::check(history, &steps, &logs, &mut anomalies);
    logs.check_polls(&mut anomalies);
    logs.check_sends(&empty_polls, &mut anomalies);
    cycles::check(history, &steps, &logs, &mut anomalies);

    let mut findings = Findings::default();
    findings.metric("unseen", 0);
    for ((severity, name), Anomaly { count, example, core }) in anomalies.0 {
        *findings.metrics.entry(name).or_default() += count as f64;
        match severity {
            Severity::Invalid => findings.add_explained_violation(
                AnomalyKind::named(name),
                example,
                vec![format!("{name}: {count} in total")],
                core,
            ),
            Severity::Unknown => findings.unknown_reasons.push(format!("{example} ({name}: {count} in total)")),
            Severity::Allowed => {
                findings
                    .remarks
                    .push(format!("{name} is allowed, and occurs {}: {example}", text::count(count, "time")));
            }
        }
    }
    let (acknowledged, polled) = logs.totals();
    findings.metric("sent", acknowledged);
    findings.metric("polled", polled);
    if polled == 0 {
        findings.unknown_reasons.insert(0, "No message was polled.".into());
    }
    findings.valid_summary = format!("{}, none lost, duplicated or reordered.", text::count(polled, "message"));
    Ok(findings)
}
