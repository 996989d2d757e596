//! Checks the completeness and accuracy of a failure detector.
//!
//! The properties are those of T. D. Chandra and S. Toueg, "Unreliable Failure Detectors for Reliable Distributed
//! Systems" (1996), with a time bound so that a finite history decides them:
//!
//! - *Completeness:* a reply names every node that had been down for the bound at the invocation.
//! - *Accuracy:* a reply names no node that was up from the bound before the invocation until the completion.
//!
//! Replies of recently started nodes are ignored. A node in a crash loop may be suspected or not.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::{AnomalyKind, Checker, Class, FaultSpan, Reads, Report, Run, Settings};
use duress_core::history::{Outcome, Time, kills, takes_down};

use crate::failure_detection::SUSPECTS;

/// The failure-detection checker.
#[derive(Clone, Copy, Debug)]
pub struct Detection {
    /// The time within which every node must notice a crash or a restart.
    pub within: Duration,
}

/// One node's false suspicions of another.
#[derive(Default)]
struct Opinion {
    /// The time of the latest false suspicion.
    wrong: Option<Time>,
    /// The time of the first correct reply that was invoked after it.
    right: Option<Time>,
}

/// Whether the fault kept the host down for the whole interval.
fn dead(fault: &FaultSpan, host: &str, from: Time, to: Time) -> bool {
    takes_down(&fault.kind)
        && fault.hosts.iter().any(|hit| hit == host)
        && fault.start.is_some_and(|start| start <= from)
        && fault.end.is_none_or(|end| end >= to)
}

impl Checker for Detection {
    fn name(&self) -> &'static str {
        "detection"
    }

    fn about(&self) -> &'static str {
        "failed nodes are suspected in time, and live nodes are not: suspects -> [names]"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        let deaths: Vec<&FaultSpan> = run.faults.iter().filter(|fault| kills(&fault.kind)).collect();
        let nodes = run.header.iter().flat_map(|header| &header.nodes);
        // A node that is never down and never suspected cannot be part of a violation.
        let replies = run.operations.iter().filter_map(|operation| operation.result.as_ref()?.as_sequence());
        let suspects = replies.flatten().filter_map(|name| name.as_text());
        let relevant: BTreeSet<_> = suspects.chain(deaths.iter().flat_map(|fault| &fault.hosts)).collect();
        let nodes: Vec<&str> = nodes.filter(|node| relevant.contains(node)).map(|node| node.as_str()).collect();
        let hits = |host: &str, from: Time, to: Time| {
            deaths.iter().any(|fault| fault.hosts.iter().any(|hit| hit == host) && fault.overlaps(from, to))
        };
        let mut opinions: BTreeMap<(&str, &str), Opinion> = BTreeMap::new();
        // The detection time, by fault and observer.
        let mut noticed: BTreeMap<(u64, &str), Duration> = BTreeMap::new();
        let mut answers = 0;
        let mut mistakes = Vec::new();
        let mut misses = Vec::new();
        for operation in run.operations.iter().filter(|operation| !operation.op.is_probe()) {
            if operation.op.name() != SUSPECTS {
                let summary = format!("{} is not supported by {}.", operation.op, self.name());
                return Report::unknown(self.name(), Class::Inconclusive, summary);
            }
            let (Outcome::Ok, Some(by), Some(completed)) = (operation.outcome, &operation.node, operation.completed)
            else {
                continue;
            };
            let named = operation.result.as_ref().and_then(|names| names.as_sequence()).unwrap_or_default();
            let invoked_at = operation.invoked.time();
            let completed_at = completed.time();
            let before = Time(invoked_at.0.saturating_sub(self.within.as_nanos() as u64));
            if hits(by, before, completed_at) {
                continue;
            }
            answers += 1;
            for node in nodes.iter().copied().filter(|node| *node != by.as_str()) {
                let suspected = named.iter().any(|name| name.as_text().is_some_and(|name| name == node));
                let opinion = opinions.entry((by, node)).or_default();
                if suspected && !hits(node, before, completed_at) {
                    // Replies can be reordered, so count a new mistake only after an intervening correct reply.
                    if opinion.wrong.is_none() || opinion.right.is_some_and(|right| right < invoked_at) {
                        mistakes
                            .push(format!("{by} suspected the live node {node} at {:.3} s.", completed_at.seconds()));
                    }
                    (opinion.wrong, opinion.right) = (opinion.wrong.max(Some(completed_at)), None);
                    continue;
                }
                if opinion.wrong.is_some_and(|wrong| wrong < invoked_at) {
                    opinion.right.get_or_insert(completed_at);
                }
                let death = deaths.iter().find(|fault| dead(fault, node, invoked_at, completed_at));
                let Some((fault, start)) = death.and_then(|fault| Some((fault.fault, fault.start?))) else { continue };
                if suspected {
                    noticed.entry((fault, by)).or_insert(Duration::from_nanos(completed_at.0 - start.0));
                } else if start <= before {
                    let late = (invoked_at.0 - start.0) as f64 / 1e9;
                    misses.push(format!("{by} did not suspect {node}, which had been down for {late:.3} s."));
                }
            }
        }
        let average = noticed.values().sum::<Duration>().as_secs_f64() * 1e3 / noticed.len().max(1) as f64;
        let counts = format!("{} detected, after {average:.0} ms on average", deaths_noticed(noticed.len()));
        let mut report = match (mistakes.first().or(misses.first()), answers) {
            (_, 0) => Report::unknown(self.name(), Class::Inconclusive, "No node reported its suspects."),
            (None, _) => Report::valid(self.name(), format!("No live node was suspected; {counts}.")),
            (Some(first), _) => {
                let all = format!("{} of live nodes; {counts}. {first}", suspicions(mistakes.len()));
                let mistake = mistakes.first().map(|one| (AnomalyKind::named("false_suspicion"), one.clone()));
                let miss = misses.first().map(|one| (AnomalyKind::named("missed_failure"), one.clone()));
                Report::invalid(self.name(), all).with_kinds(mistake.into_iter().chain(miss))
            }
        };
        report.cover("replies checked", answers, answers);
        report.set_metric("detections", noticed.len() as f64);
        report.set_metric("detection-ms", average);
        report.set_metric("mistakes", mistakes.len() as f64);
        report.set_metric("misses", misses.len() as f64);
        report.explanation = mistakes.into_iter().chain(misses).skip(1).take(20).collect();
        report
    }
}

fn deaths_noticed(count: usize) -> String {
    if count == 1 { "1 failure was".into() } else { format!("{count} failures were") }
}

fn suspicions(count: usize) -> String {
    if count == 1 { "1 suspicion".into() } else { format!("{count} suspicions") }
}
