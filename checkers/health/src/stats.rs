//! Computes counts, latencies, throughput, availability and recovery times. Its only check is that enough operations
//! succeeded for the other verdicts to be meaningful.
//!
//! Metrics have names such as `ok`, `throughput_per_s`, `availability_<node>`, `<operation>_p99_ms` and `recovery_ms`.
//! Shares are between 0 and 1. Latencies are exact, and cover successful operations from invocation to completion.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Class, Obligation, Report, Run, RunView, Settings, Table, text};
use duress_core::history::commands::{CommandKind, CommandRecord};
use duress_core::history::{EventKind, Host, Outcome, Phase, Time};
use smol_str::{SmolStr, format_smolstr};

use crate::availability::{Availability, longest_gap};
use crate::frequent_errors;
use crate::load::Load;
use crate::maelstrom::{is_maelstrom, messages_per_operation};
use crate::measurements;
pub use crate::measurements::MEASUREMENTS;
use crate::outages::Outages;
pub use crate::outages::{OUTAGES, RELIABILITY};
use crate::partial_outages;
use crate::totals::{FunctionStats, PERCENTILES, Totals};

/// The fact that a node reports when it decides. Its value is the number of rounds.
const ROUNDS: &str = "decides-in-rounds";

/// The `stats` checker.
#[derive(Clone, Copy, Debug)]
pub struct Stats {
    /// The minimum number of successful operations for a valid verdict.
    pub min_ok: u64,
}

impl Checker for Stats {
    fn name(&self) -> &'static str {
        "stats"
    }

    fn about(&self) -> &'static str {
        "enough operations succeeded for a verdict; reports latency, availability and outages: any operations"
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![min_ok()]
    }

    fn is_linear(&self) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        let run = &run.view();
        let main = main_phase(run);
        let totals = Totals::new(run, main);
        let kinds = &totals.functions;
        let throughput = totals.throughput;
        let [ok, fail, info] =
            kinds.values().fold([0, 0, 0], |[ok, fail, info], kind| [ok + kind.ok, fail + kind.fail, info + kind.info]);
        let total = ok + fail + info;
        let messages = messages_each(run, main, throughput);
        let bytes = sent_each(run, "bytes", main, throughput);
        let rounds = rounds(run);
        let load = Load::new(run, main);
        let availability = Availability::new(run, &load, main);
        let recoveries = recoveries(run);
        // A test command may take minutes and hide any number of failed requests, so it does not measure the service.
        let has_only_commands = !CommandRecord::all(run.events).is_empty()
            && run.operations().all(|one| one.op.is_probe() || CommandKind::named(one.op.name()).is_some());

        // Probes and final reads do not count towards the minimum.
        let invoked = totals.invoked_in_main;
        let succeeded = totals.succeeded_in_main;
        let served = succeeded * 2 > invoked;
        let class = if served { Class::Inconclusive } else { Class::Unavailable };
        let shortfall = ((succeeded as u64) < self.min_ok).then(|| {
            let needed = self.min_ok;
            let problem = if invoked == 0 {
                "No operation was invoked".into()
            } else if succeeded == invoked {
                format!("Only {} ran", text::count(invoked, "operation"))
            } else {
                let cause = if served { String::new() } else { common_error(run) };
                format!("Only {succeeded} of {} succeeded{cause}", text::count(invoked, "operation"))
            };
            format!("{problem}; a verdict needs at least {needed}.")
        });
        let mut report = if has_only_commands {
            Report::valid(self.name(), format!("{ok} of {} succeeded.", text::count(total, "command")))
        } else {
            // Maelstrom defines availability differently, and has its own checker for it.
            let share = availability
                .overall
                .filter(|_| !is_maelstrom(run))
                .map_or(String::new(), |share| format!("; available {:.1} % of the time", share * 100.0));
            let each = match (messages, bytes) {
                (Some(messages), Some(bytes)) => format!(", {messages:.1} messages and {bytes:.0} bytes each"),
                (Some(messages), None) => format!(", {messages:.1} messages each"),
                (None, _) => String::new(),
            };
            let took = rounds.map_or(String::new(), |(mean, max)| {
                format!("; decided in {mean:.1} rounds on average, {max} at most")
            });
            let all = text::count(total, "operation");
            Report::valid(
                self.name(),
                format!("{ok} of {all} succeeded, {throughput:.0} per second{each}{took}{share}."),
            )
        };

        for (name, value) in [("operations", total), ("ok", ok), ("fail", fail), ("info", info)] {
            report.set_metric(name, value as f64);
        }
        report.cover("operations counted", total, total);
        report.set_metric("duration_s", run.end.seconds());
        if has_only_commands {
            return report.with(Evidence::new(min_ok(), shortfall).with_class(Class::Inconclusive));
        }
        report.set_metric("throughput_per_s", throughput);
        let (_, longest_outage) = longest_gap(&load, main);
        report.set_metric("longest_outage_ms", longest_outage.as_secs_f64() * 1e3);
        if let Some(messages) = messages {
            report.set_metric("messages_per_operation", messages);
        }
        if let Some(bytes) = bytes {
            report.set_metric("bytes_per_operation", bytes);
        }
        if let Some((mean, max)) = rounds {
            report.set_metric("rounds_mean", mean);
            report.set_metric("rounds_most", max as f64);
        }
        if let Some(share) = availability.overall {
            report.set_metric("availability", share);
        }
        for (node, share) in &availability.by_node {
            report.set_metric(format_smolstr!("availability_{node}"), *share);
        }
        let Report { tables, metrics, .. } = &mut report;
        tables.push(operations_table(kinds, metrics));
        tables.extend(errors_table(&totals));
        tables.extend(frequent_errors::table(run, &totals.attempts));
        tables.extend(availability_table(run, &totals, &availability));
        let outages = Outages::new(&load);
        tables.extend(outages.outage_table(run, main, metrics));
        tables.extend(outages.reliability_table(metrics));
        tables.extend(recovery_table(&recoveries, metrics));
        tables.extend(measurements::table(run, metrics));
        partial_outages::report(&load, longest_outage, &mut report);
        for never in recoveries.iter().filter(|recovery| recovery.duration.is_none()) {
            report.explanation.push(format!("No operation succeeded after {} ({}).", never.after, never.at));
        }
        report.with(Evidence::new(min_ok(), shortfall).with_class(class))
    }
}

fn min_ok() -> Obligation {
    Obligation::Limit { name: "min_ok".into() }
}

/// The service metrics of the main phase. `None` means not measurable.
pub(crate) struct ServiceMetrics {
    /// Among the windows with a pending operation, the share in which the target was serving.
    pub availability: Option<f64>,
    /// The longest latency of an operation that succeeded.
    pub longest: Option<Duration>,
    /// How many messages nodes sent for each operation.
    pub messages: Option<f64>,
}

pub(crate) fn service(run: &RunView<'_>) -> ServiceMetrics {
    let main = main_phase(run);
    let began = run.confirmed().filter(|(_, operation)| (main.0..main.1).contains(&operation.invoked_at()));
    let latencies =
        began.filter_map(|(_, operation)| Some(text::between(operation.invoked_at(), operation.completed_at()?)));
    ServiceMetrics {
        availability: Availability::new(run, &Load::new(run, main), main).overall,
        longest: latencies.max(),
        messages: messages_each(run, main, Totals::new(run, main).throughput),
    }
}

/// Messages per operation. Runs of Maelstrom nodes use Maelstrom's definition, so that its published figures apply.
fn messages_each(run: &RunView<'_>, main: (Time, Time), throughput: f64) -> Option<f64> {
    if is_maelstrom(run) { messages_per_operation(run) } else { sent_each(run, "messages", main, throughput) }
}

/// How many messages or bytes nodes sent for each operation that succeeded.
fn sent_each(run: &RunView<'_>, counter: &str, main: (Time, Time), throughput: f64) -> Option<f64> {
    let each = sent(run, counter, main)? / throughput;
    (each.is_finite() && each >= 0.05).then_some(each)
}

/// The mean and maximum number of rounds to decide, if nodes report them.
fn rounds(run: &RunView<'_>) -> Option<(f64, u64)> {
    let decided = run.events.iter().filter_map(|event| match &event.kind {
        EventKind::Fact(fact) if fact.what == ROUNDS => fact.value.as_u64(),
        _ => None,
    });
    let (count, sum, max) = decided.fold((0, 0, 0), |(n, sum, max), rounds| (n + 1, sum + rounds, max.max(rounds)));
    (count > 0).then(|| (sum as f64 / f64::from(count), max))
}

/// A sentence suffix that names the most frequent error.
fn common_error(run: &RunView<'_>) -> String {
    let mut errors: BTreeMap<String, usize> = BTreeMap::new();
    for error in run.operations().filter_map(|operation| operation.error) {
        let message = error.to_string();
        *errors.entry(message.trim_matches([':', '"']).to_owned()).or_default() += 1;
    }
    let max = errors.into_iter().max_by_key(|(_, count)| *count);
    max.map_or_else(String::new, |(error, _)| format!(", mostly because of `{}`", frequent_errors::quote(&error)))
}

fn operations_table(kinds: &BTreeMap<&str, FunctionStats>, metrics: &mut BTreeMap<SmolStr, f64>) -> Table {
    let mut columns: Vec<String> = ["operation", "ok", "fail", "info"].map(Into::into).into();
    columns.extend(PERCENTILES.map(|(name, _)| name.to_string()));
    let mut rows = Vec::new();
    for (name, kind) in kinds {
        let mut row = vec![name.to_string(), kind.ok.to_string(), kind.fail.to_string(), kind.info.to_string()];
        for (at, (label, _)) in PERCENTILES.iter().enumerate() {
            let latency = kind.latencies.map(|latencies| latencies[at]);
            row.push(latency.map_or("-".into(), text::span));
            if let Some(latency) = latency {
                metrics.insert(format_smolstr!("{name}_{label}_ms"), latency.as_secs_f64() * 1e3);
            }
        }
        for (label, count) in [("ok", kind.ok), ("fail", kind.fail), ("info", kind.info)] {
            metrics.insert(format_smolstr!("{name}_{label}"), count as f64);
        }
        rows.push(row);
    }
    Table { title: "Operations".into(), columns, rows }
}

fn errors_table(Totals { errors, .. }: &Totals<'_>) -> Option<Table> {
    let rows: Vec<_> = errors.iter().map(|((e, o), n)| vec![e.to_string(), o.to_string(), n.to_string()]).collect();
    let columns = ["error", "outcome", "operations"].map(Into::into).into();
    (!rows.is_empty()).then(|| Table { title: "Errors".into(), columns, rows })
}

/// Messages or bytes per second between nodes in the main phase, if they are counted. The counters are sampled
/// periodically, and restart from zero in each incarnation.
fn sent(run: &RunView<'_>, counter: &str, main: (Time, Time)) -> Option<f64> {
    struct Counted {
        since: Time,
        last: (Time, f64),
        sum: f64,
    }
    let mut hosts: BTreeMap<&Host, Counted> = BTreeMap::new();
    for event in run.events.iter().filter(|event| (main.0..=main.1).contains(&event.time)) {
        let EventKind::Sample(sample) = &event.kind else { continue };
        if sample.what != counter {
            continue;
        }
        let now = event.time;
        let value = sample.value;
        let known = hosts.entry(&sample.host).or_insert(Counted { since: now, last: (now, value), sum: 0.0 });
        known.sum += if value >= known.last.1 { value - known.last.1 } else { value };
        known.last = (now, value);
    }
    let rate = |counted: &Counted| {
        let seconds = text::between(counted.since, counted.last.0).as_secs_f64();
        (seconds > 0.0).then(|| counted.sum / seconds)
    };
    hosts.values().map(rate).sum()
}

/// The start and end of the main phase, or of the whole history if it has no phases.
fn main_phase(run: &RunView<'_>) -> (Time, Time) {
    let start = run.phase_start(Phase::Main);
    let next = run.phases.iter().find(|(phase, ..)| *phase != Phase::Main).map(|(_, time, _)| *time);
    let first = run.get(0).map_or(Time(0), |first| first.invoked_at());
    let start = start.unwrap_or(first);
    (start, next.unwrap_or(run.end).max(start))
}

/// The start and length of the longest period of the main phase in which requests were not served.
pub fn outage(run: &Run<'_>) -> (Time, Duration) {
    longest_outage(&run.into())
}

/// Like [`outage`].
pub fn longest_outage(run: &RunView<'_>) -> (Time, Duration) {
    let main = main_phase(run);
    longest_gap(&Load::new(run, main), main)
}

fn availability_table(run: &RunView<'_>, totals: &Totals<'_>, availability: &Availability) -> Option<Table> {
    let answered = &totals.answered;
    let percent = |share: f64| format!("{:.1} %", share * 100.0);
    let mut rows = vec![vec!["all".into(), totals.confirmed.to_string(), percent(availability.overall?)]];
    let idle = never_leading(run, answered.keys().copied());
    let outside = duress_core::history::admin::non_members(run.events);
    for (node, share) in &availability.by_node {
        let n = answered.get(node).copied().unwrap_or(0);
        let share = if outside.contains(node) {
            "- (not a member)".into()
        } else if idle.contains(node) {
            "- (never leader)".into()
        } else {
            percent(*share)
        };
        rows.push(vec![node.to_string(), n.to_string(), share]);
    }
    let columns = ["served by", "ok", "available"].map(Into::into).into();
    Some(Table { title: "Availability".into(), columns, rows })
}

/// The nodes that never led, provided that only leaders responded. Their silence is not an outage.
fn never_leading<'r>(run: &'r RunView<'_>, answered: impl Iterator<Item = &'r Host>) -> BTreeSet<&'r Host> {
    let mut led = BTreeSet::new();
    let mut known = BTreeSet::new();
    for event in run.events {
        if let EventKind::Observation(report) = &event.kind {
            known.insert(&report.node);
            if report.leads {
                led.insert(&report.node);
            }
        }
    }
    let only_leaders = answered.into_iter().all(|node| led.contains(node));
    if only_leaders { known.difference(&led).copied().collect() } else { BTreeSet::new() }
}

/// The time until the next successful operation.
struct Recovery {
    /// A description of the starting event.
    after: String,
    at: Time,
    /// `None` if no operation succeeded afterwards.
    duration: Option<Duration>,
    /// Whether this is the final recovery, after all faults were healed.
    last: bool,
}

/// After each fault's heal, and after the beginning of the recovery phase: the time until the
/// first completion of an operation that was invoked after that moment and succeeded.
fn recoveries(run: &RunView<'_>) -> Vec<Recovery> {
    let recovery = |after: String, at: Time, last: bool| Recovery { after, at, duration: None, last };
    let healed =
        run.faults.iter().filter_map(|fault| Some(recovery(format!("the end of {}", fault.what), fault.end?, false)));
    let last = run.phase_start(Phase::Recovery).map(|at| recovery("healing all faults".into(), at, true));
    let mut found: Vec<Recovery> = healed.chain(last).collect();
    let mut latest_first: Vec<&mut Recovery> = found.iter_mut().collect();
    latest_first.sort_by_key(|one| std::cmp::Reverse(one.at));
    // Only our own histories have faults, and their operations are in order of time.
    let mut next = run.operation_count();
    let mut earliest = None;
    for recovery in latest_first {
        while let Some(one) =
            next.checked_sub(1).map(|at| run.operation(at)).filter(|one| one.invoked_at() >= recovery.at)
        {
            earliest = one.completed_at().filter(|_| one.outcome == Outcome::Ok).into_iter().chain(earliest).min();
            next -= 1;
        }
        recovery.duration = earliest.map(|end| text::between(recovery.at, end));
    }
    found
}

fn recovery_table(recoveries: &[Recovery], metrics: &mut BTreeMap<SmolStr, f64>) -> Option<Table> {
    let millis = |took: Duration| took.as_secs_f64() * 1e3;
    if let Some(longest) = recoveries.iter().filter(|r| !r.last).filter_map(|r| r.duration).max() {
        metrics.insert("longest_fault_recovery_ms".into(), millis(longest));
    }
    if let Some(took) = recoveries.iter().find(|r| r.last).and_then(|r| r.duration) {
        metrics.insert("recovery_ms".into(), millis(took));
    }
    let row = |r: &Recovery| vec![r.after.clone(), r.at.to_string(), r.duration.map_or("never".into(), text::span)];
    let columns = ["after", "at", "first success within"].map(Into::into).into();
    (!recoveries.is_empty()).then(|| Table {
        title: "Recovery".into(),
        columns,
        rows: recoveries.iter().map(row).collect(),
    })
}
