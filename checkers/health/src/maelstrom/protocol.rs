//! Checks that nodes printed only well-formed messages, and that their replies matched the workload's schema.

use std::collections::BTreeMap;

use duress_checker_api::{AnomalyKind, Checker, Class, Reads, Report, Run, Settings, text};
use duress_core::history::{Fact, Outcome};

use super::{facts, requests};

/// How many distinct violations the explanation lists.
const MAX_LISTED: usize = 10;

/// The metric that counts the nodes that never answered `init` or `topology`. Absent if there are none.
const UNINITIALIZED: &str = "uninitialized_nodes";

/// Whether a run could not start because a node never answered. That is no failure of the harness.
pub fn has_uninitialized_node(run: &Run<'_>) -> bool {
    ["setup-violation", "setup-overdue"].into_iter().any(|kind| setup_failures(run, kind).next().is_some())
}

/// The facts of one kind about the nodes that never answered.
fn setup_failures<'r>(run: &'r Run<'_>, kind: &'static str) -> impl Iterator<Item = &'r Fact> {
    facts(run.events, kind).filter(|fact| facts(run.events, "maelstrom-init").all(|init| init.node != fact.node))
}

/// Reports the protocol violations that relays and clients recorded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Protocol;

impl Checker for Protocol {
    fn name(&self) -> &'static str {
        "maelstrom-protocol"
    }

    fn about(&self) -> &'static str {
        "nodes print only well-formed messages, and replies have the right type and fields"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let describe =
            |fact: &Fact| format!("{}: {}", fact.node, fact.value.as_text().map_or("", |text| text.as_str()));
        let uninitialized = |kind| setup_failures(run, kind).map(describe).collect::<Vec<_>>();
        let mut violations = uninitialized("setup-violation");
        let overdue = uninitialized("setup-overdue");
        let uninitialized = violations.len() + overdue.len();
        violations.extend(facts(run.events, "protocol-violation").map(describe));
        let bad_lines = violations.len();
        // Each problem with a reply: how often it occurred, and the first operation.
        let mut malformed: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
        for (at, operation) in run.operations.iter().enumerate() {
            if let Some(problem) = operation.error_name().and_then(|error| error.strip_prefix("malformed-reply: ")) {
                malformed.entry(problem).or_insert((0, at)).0 += 1;
            }
        }
        for (problem, (count, first)) in &malformed {
            let node = run.operations[*first].client.as_ref().map_or("a node", |client| client.node.as_str());
            violations.push(format!("{node}: {problem} ({} in total)", text::count(*count, "time")));
        }
        let bad_replies: usize = malformed.values().map(|(count, _)| count).sum();
        let replies = requests(run).filter(|operation| operation.outcome == Outcome::Ok).count() + bad_replies;
        let dropped: u64 = facts(run.events, "messages-dropped").filter_map(|fact| fact.value.as_u64()).sum();
        let overload = format!(
            "The harness dropped {} that no fault explains, because its queues were full. Lower the rate.",
            text::count(dropped as usize, "message")
        );
        let kinds = violations.iter().enumerate().map(|(at, violation)| {
            let kind = if at < bad_lines { "malformed_message" } else { "malformed_reply" };
            (AnomalyKind::named(kind), format!("Protocol violation by {violation}."))
        });
        let mut report = match violations.first() {
            Some(first) => Report::invalid(self.name(), format!("Protocol violation by {first}.")).with_kinds(kinds),
            None if !overdue.is_empty() => Report::unknown(self.name(), Class::Unavailable, format!("{}.", overdue[0])),
            None if dropped > 0 => Report::unknown(self.name(), Class::Inconclusive, overload),
            None => Report::valid(self.name(), "All messages and replies were well-formed."),
        };
        report.explanation = violations.into_iter().chain(overdue).skip(1).take(MAX_LISTED).collect();
        report.core = malformed.values().map(|(_, first)| *first).min().into_iter().collect();
        report.set_metric("malformed_messages", bad_lines as f64);
        report.set_metric("malformed_replies", bad_replies as f64);
        report.set_metric("dropped_messages", dropped as f64);
        if uninitialized > 0 {
            report.set_metric(UNINITIALIZED, uninitialized as f64);
        }
        report.cover("replies checked", replies, replies);
        report
    }
}
