//! Checks that subscribers received every change once and in order.
//!
//! A write is a change if it was acknowledged or if any subscriber received it. An indeterminate write that no
//! subscriber received is not required anywhere.

mod feed;
mod findings;
mod loss;
mod order;
mod revisions;

use duress_checker_api::unclear::{Property, check_supported};
use duress_checker_api::{AnomalyKind, Checker, Class, Deadline, Limit, Reads, Report, Run, Settings, operation, text};
use duress_core::history::Phase;

use self::feed::{Feed, NEVER};
use self::findings::{Anomaly, Findings};

const NAME: &str = "watch";

/// The checker of the `watch` workload.
#[derive(Clone, Copy, Debug)]
pub struct WatchChecker;

impl Checker for WatchChecker {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "subscribers receive every change once, in order: write, watch -> events"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        check_supported(run, settings, Property::Convergence, &|run, _| match feed::feeds(&run.operations) {
            Err((index, reason)) => Report::unsupported(NAME, &operation::location(&run.operations[index]), reason),
            Ok(feeds) => match search(run, &feeds, deadline) {
                Some(findings) => report(&feeds, &findings),
                None => Report::budget_exhausted(NAME, [Limit::Time], "some subscribers were not checked"),
            },
        })
    }
}

/// Returns `None` at the deadline.
fn search(run: &Run<'_>, feeds: &[Feed<'_>], deadline: Deadline) -> Option<Findings> {
    let in_time = || (!deadline.passed()).then_some(());
    let final_phase = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final);
    let markers_from = final_phase.map_or(NEVER, |(.., moment)| *moment as u64);
    let mut findings = Findings::default();
    for feed in feeds {
        order::check_revisions(feed, &mut findings);
        revisions::check(feed, &mut findings);
        for &subscriber in feed.subscriptions.keys() {
            in_time()?;
            order::check_subscriber(&run.operations, feed, subscriber, &mut findings);
            loss::check(feed, subscriber, markers_from, &mut findings);
            if !feed.has_revisions {
                for (&other, _) in feed.subscriptions.range(..subscriber) {
                    in_time()?;
                    order::check_agreement(feed, other, subscriber, &mut findings);
                }
            }
        }
    }
    Some(findings)
}

fn report(feeds: &[Feed<'_>], findings: &Findings) -> Report {
    let &Findings { ref anomalies, delivered, markers, skipped, pending } = findings;
    let subscribers = text::count(feeds.iter().map(|feed| feed.subscriptions.len()).sum(), "subscriber");
    let compactions: usize = feeds.iter().map(|feed| feed.compactions).sum();
    let events = |count| text::count(count, "event");
    let mut report = match anomalies.values().next() {
        // If no event matches a write, the client probably decodes them wrongly.
        _ if delivered == 0 => {
            let summary = "No subscriber received a written value. Check the client's `watch` operation.";
            Report::unknown(NAME, Class::Inconclusive, summary)
        }
        Some(first) => {
            let counts = anomalies.iter().map(|(kind, found)| format!("{} {}", events(found.count), kind.name()));
            let counts = counts.collect::<Vec<_>>().join(", ");
            let mut report = Report::invalid(NAME, format!("{counts}; {delivered} delivered to {subscribers}."));
            report.core.clone_from(&first.operations);
            report.core.sort();
            report.core.dedup();
            report
        }
        None if pending > 0 => {
            let summary = format!("Subscribers did not catch up: {} may be late or lost.", events(pending));
            Report::unknown(NAME, Class::Unavailable, summary)
        }
        None if markers == delivered => {
            Report::unknown(NAME, Class::Inconclusive, "No subscriber received a change of the main phase.")
        }
        None => Report::valid(NAME, format!("{subscribers} received {}, each once and in order.", events(delivered))),
    };
    for (kind, found) in anomalies {
        report.explanation.push(found.example.clone());
        match kind {
            Anomaly::Unexpected => report.count(AnomalyKind::Unexpected, found.count),
            Anomaly::Duplicated => report.count(AnomalyKind::Duplicated, found.count),
            Anomaly::Lost => report.count(AnomalyKind::Lost, found.count),
            Anomaly::Conflicting | Anomaly::Reordered => {
                report.count(AnomalyKind::named(kind.name()), found.count);
                report.set_metric(kind.name(), found.count as f64);
            }
        }
    }
    if skipped > 0 {
        let cause = match compactions {
            0 => "before a subscription was confirmed".into(),
            gaps => format!("in {} reported by the server", text::count(gaps, "compaction gap")),
        };
        report.explanation.push(format!("Not checked: {} {cause}.", events(skipped)));
    }
    let decided = delivered + anomalies.get(&Anomaly::Lost).map_or(0, |lost| lost.count);
    report.cover("events checked", decided, decided + skipped + pending);
    report.set_metric("delivered", delivered as f64);
    report.set_metric("compaction_gaps", compactions as f64);
    report
}
