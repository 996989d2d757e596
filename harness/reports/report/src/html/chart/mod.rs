//! The data behind the HTML timeline, limited to a few megabytes for any run length.
//!
//! Operations near a violation are listed individually. If there are too many, the rest are aggregated by lane and time
//! bucket, so none is dropped.

mod axis;
mod lanes;
mod latencies;
pub(super) mod rates;
pub(super) mod source;

use std::collections::BTreeMap;

use duress_checker_api::{Bar, FaultSpan, Report, RunView, Verdict};
use duress_core::history::{EventKind, Host, Operation, Outcome, Stage, Time, Value};
use duress_core::text::shorten;
use serde::Serialize;

use self::axis::{TimeAxis, micros};
use self::lanes::Lanes;
use self::latencies::Latencies;
use self::rates::{Rates, round_width};
use self::source::Source;

/// The number of operations listed individually.
const MAX_LISTED_OPERATIONS: usize = 16_000;
/// The maximum number of cells for aggregated operations.
const MAX_CELLS: i64 = 60_000;
/// The maximum number of facts, role changes or faults. The report states how many were omitted.
const MAX_MARKS: usize = 5_000;
/// The maximum length of an operation's label, in characters.
const MAX_LABEL_CHARS: usize = 140;
/// The maximum number of anomalies in the navigation.
const MAX_ANOMALIES: usize = 100;

/// The timeline data. Times are in µs since the start.
#[derive(Serialize)]
pub(super) struct Chart {
    /// Whether positions are timestamps rather than entry indices.
    timed: bool,
    end: i64,
    /// The start of each phase.
    phases: Vec<(i64, String)>,
    lanes: Vec<(Option<Host>, u64)>,
    operations: Operations,
    aggregated: Option<AggregatedOperations>,
    faults: Vec<Band>,
    /// The roles of each node over time.
    roles: BTreeMap<Host, Vec<Span>>,
    /// The facts that nodes reported.
    facts: Vec<(i64, String)>,
    /// Measured clock offsets in ms, by clock name.
    clocks: BTreeMap<String, Vec<(i64, f64)>>,
    anomalies: Vec<Anomaly>,
    rates: Rates,
    latencies: Latencies,
    /// The disk sync counts of each node, if measured.
    syncs: Option<Syncs>,
    /// Descriptions of omitted data.
    omitted: Vec<String>,
}

/// The individually listed operations, in columnar form.
#[derive(Default, Serialize)]
struct Operations {
    /// The total number of operations in the history.
    total: usize,
    /// The time range in which all operations are listed.
    whole: (i64, i64),
    start: Vec<i64>,
    /// -1 if it never ended.
    latency: Vec<i64>,
    lane: Vec<u32>,
    process: Vec<u64>,
    /// 0 ok, 1 fail, 2 info.
    outcome: Vec<u8>,
    label: Vec<String>,
    /// The index of the latency series.
    series: Vec<usize>,
}

#[derive(Serialize)]
struct AggregatedOperations {
    width: i64,
    /// Lane, span, and how many ended ok, fail, info.
    cells: Vec<[u32; 5]>,
}

#[derive(Serialize)]
struct Band {
    kind: String,
    what: String,
    from: i64,
    /// `None`: it was never healed.
    to: Option<i64>,
    verified: bool,
    evidence: Vec<String>,
    hosts: Vec<Host>,
    links: Vec<(Host, Host)>,
}

#[derive(Serialize)]
struct Span {
    from: i64,
    to: i64,
    role: String,
    leads: bool,
}

/// Counts by spans of time.
#[derive(Serialize)]
struct Syncs {
    width: i64,
    nodes: BTreeMap<Host, Vec<u32>>,
}

#[derive(Serialize)]
struct Anomaly {
    from: i64,
    to: i64,
    what: String,
    /// Indices into [`Operations`].
    operations: Vec<usize>,
    /// The operation that cannot be linearized, if the checker names one.
    impossible: Option<usize>,
}

impl Chart {
    /// `None` without operations. They are taken from `source`, and everything else from `run`. O(n log n).
    pub(super) fn new(run: &RunView<'_>, source: Source<'_>, reports: &[Report]) -> Option<Chart> {
        let clock = TimeAxis::new(run, source);
        let moments = source.outlines().flat_map(|o| [Some(o.invoked), o.completed]).flatten();
        let end = moments.map(|moment| clock.at(moment)).max()?;
        let end = if run.foreign { end } else { end.max(micros(run.end)) }.max(1);
        let lanes = Lanes::by_process(source);
        let chosen = ListedSelection::new(run, source, reports);
        let mut omitted = Vec::new();
        let latencies = Latencies::new(source, clock, end);
        let operations = operations(source, clock, &lanes, &latencies, &chosen);
        let (mut facts, clocks) = facts_and_clocks(run);
        clip(&mut facts, "node events", &mut omitted);
        let mut faults: Vec<Band> = run.faults.iter().filter_map(band).collect();
        clip(&mut faults, "faults", &mut omitted);
        let phase = |(phase, time, _): &(duress_core::history::Phase, Time, usize)| {
            (micros(*time), format!("{phase:?}").to_lowercase())
        };
        Some(Chart {
            timed: matches!(clock, TimeAxis::Time),
            end,
            phases: if run.foreign { Vec::new() } else { run.phases.iter().map(phase).collect() },
            aggregated: aggregated(source, clock, &lanes, &chosen, end),
            lanes: lanes.names,
            anomalies: anomalies(run, source, clock, reports, &chosen),
            operations,
            faults,
            roles: roles(run, end, &mut omitted),
            facts,
            clocks,
            rates: Rates::new(source, clock, end),
            latencies,
            syncs: syncs(run, end),
            omitted,
        })
    }
}

fn clip<T>(list: &mut Vec<T>, noun: &str, omitted: &mut Vec<String>) {
    if list.len() > MAX_MARKS {
        omitted.push(format!("{} of {} {noun}", list.len() - MAX_MARKS, list.len()));
        list.truncate(MAX_MARKS);
    }
}

/// The operations to list individually: those of counterexamples, and those around the first violation.
struct ListedSelection {
    /// A contiguous range of operation indices.
    range: std::ops::Range<usize>,
    /// Further indices, sorted.
    more: Vec<usize>,
}

impl ListedSelection {
    fn new(run: &RunView<'_>, source: Source<'_>, reports: &[Report]) -> ListedSelection {
        let count = source.len();
        let invalid = || reports.iter().filter(|report| report.verdict == Verdict::Invalid);
        let position = |time: Time| source.outlines().take_while(|o| o.invoked.time() < time).count();
        let last = invalid().find_map(|report| report.core.last().copied());
        let middle = last
            .or_else(|| invalid().find_map(|report| Some(position(report.bars.last()?.from))))
            .or_else(|| Some(position(run.faults.first()?.start?)))
            .unwrap_or(0);
        // Show more context before the violation than after it.
        let from =
            middle.saturating_sub(MAX_LISTED_OPERATIONS * 2 / 3).min(count.saturating_sub(MAX_LISTED_OPERATIONS));
        let range = from..(from + MAX_LISTED_OPERATIONS).min(count);
        let mut more: Vec<usize> = invalid().flat_map(|report| report.core.iter().copied()).collect();
        more.retain(|at| *at < count && !range.contains(at));
        more.sort_unstable();
        more.dedup();
        more.truncate(MAX_LISTED_OPERATIONS);
        ListedSelection { range, more }
    }

    fn all(&self) -> impl Iterator<Item = usize> {
        let before = self.more.partition_point(|at| *at < self.range.start);
        let (before, after) = self.more.split_at(before);
        before.iter().copied().chain(self.range.clone()).chain(after.iter().copied())
    }

    /// The index of an operation within the selection.
    fn position(&self, at: usize) -> Option<usize> {
        let before = self.more.partition_point(|other| *other < self.range.start);
        if self.range.contains(&at) {
            return Some(before + at - self.range.start);
        }
        let position = self.more.binary_search(&at).ok()?;
        Some(if position < before { position } else { position + self.range.len() })
    }
}

fn operations(
    source: Source<'_>,
    clock: TimeAxis,
    lanes: &Lanes,
    latencies: &Latencies,
    chosen: &ListedSelection,
) -> Operations {
    let at = |position: usize| {
        if position < source.len() { clock.at(source.outline(position).invoked) } else { i64::MAX >> 12 }
    };
    let whole = (if chosen.range.start == 0 { 0 } else { at(chosen.range.start) }, at(chosen.range.end));
    let mut all = Operations { total: source.len(), whole, ..Operations::default() };
    for at in chosen.all() {
        let operation = &source.operation(at);
        let start = clock.at(operation.invoked);
        all.start.push(start);
        all.latency.push(operation.completed.map_or(-1, |end| (clock.at(end) - start).max(0)));
        all.lane.push(lanes.lane(operation.process));
        all.process.push(operation.process.0);
        all.outcome.push(operation.outcome as u8);
        all.series.push(latencies.series_of(&operation.op.f));
        all.label.push(label(operation));
    }
    all
}

/// Describes an operation's request, result and responding node.
fn label(operation: &Operation) -> String {
    let answer = match (operation.outcome, &operation.result, operation.error_name()) {
        // A write-only operation echoes its argument as its result.
        (Outcome::Ok, Some(result), _) if *result != operation.op.value => operation.op.render_result(result),
        (Outcome::Ok, ..) => "ok".into(),
        (_, _, Some(error)) => error.to_string(),
        (_, _, None) => operation.error.as_ref().map_or_else(|| "no response".into(), Value::to_string),
    };
    let by = operation.node.as_ref().map_or_else(String::new, |node| format!(" by {node}"));
    let term = operation.term.filter(|term| *term > 0).map_or_else(String::new, |term| format!(" in term {term}"));
    let label = format!("{} → {answer}{by}{term}", operation.op);
    shorten(&label, MAX_LABEL_CHARS).into_owned()
}

fn aggregated(
    source: Source<'_>,
    clock: TimeAxis,
    lanes: &Lanes,
    chosen: &ListedSelection,
    end: i64,
) -> Option<AggregatedOperations> {
    if source.len() == chosen.range.len() {
        return None;
    }
    let width = round_width(end, (MAX_CELLS / lanes.names.len().max(1) as i64).clamp(20, 1_000));
    let spans = (end / width) as usize + 1;
    let mut counts = vec![[0u32; 3]; spans * lanes.names.len()];
    for (at, operation) in source.outlines().enumerate() {
        if chosen.position(at).is_none() {
            let span = (clock.at(operation.invoked) / width) as usize;
            counts[lanes.lane(operation.process) as usize * spans + span][operation.outcome as usize] += 1;
        }
    }
    let cell = |(position, [ok, fail, info]): (usize, [u32; 3])| {
        (ok + fail + info > 0).then_some([(position / spans) as u32, (position % spans) as u32, ok, fail, info])
    };
    Some(AggregatedOperations { width, cells: counts.into_iter().enumerate().filter_map(cell).collect() })
}

fn band(fault: &FaultSpan) -> Option<Band> {
    Some(Band {
        kind: fault.kind.to_string(),
        what: fault.what.clone(),
        from: micros(fault.start?),
        to: fault.end.map(micros),
        verified: !fault.evidence.is_empty() && fault.evidence.iter().all(|evidence| evidence.proven),
        evidence: fault.evidence.iter().map(|evidence| evidence.what.clone()).collect(),
        hosts: fault.hosts.clone(),
        links: fault.links.clone(),
    })
}

/// The role of each node between observations. A node that is down has none.
fn roles(run: &RunView<'_>, end: i64, omitted: &mut Vec<String>) -> BTreeMap<Host, Vec<Span>> {
    let mut roles: BTreeMap<Host, Vec<Span>> = BTreeMap::new();
    let mut open: BTreeMap<Host, Span> = BTreeMap::new();
    let mut removals: BTreeMap<u64, &Vec<Host>> = BTreeMap::new();
    let mut close = |node: &Host, span: Option<Span>, at: i64| {
        if let Some(span) = span {
            roles.entry(node.clone()).or_default().push(Span { to: at, ..span });
        }
    };
    for event in run.events {
        let at = micros(event.time);
        match &event.kind {
            EventKind::Observation(report) => {
                let Some(role) = &report.role else { continue };
                let role = report.term.map_or_else(|| role.to_string(), |term| format!("{role}, term {term}"));
                if open.get(&report.node).is_some_and(|known| known.role == role && known.leads == report.leads) {
                    continue;
                }
                let span = Span { from: at, to: end, role, leads: report.leads };
                close(&report.node, open.insert(report.node.clone(), span), at);
            }
            // These faults stop a node well after their start. A removed node is down once the removal is verified.
            EventKind::Fault(fault) if fault.kind == "upgrade" => {}
            EventKind::Fault(fault) if matches!(fault.kind.as_str(), "remove-node" | "replace-node") => {
                removals.insert(fault.fault, &fault.hosts);
            }
            EventKind::Evidence(evidence) if evidence.stage == Stage::Start && evidence.proven => {
                let removed = removals.remove(&evidence.fault).into_iter().flatten();
                removed.for_each(|host| close(host, open.remove(host), at));
            }
            EventKind::Fault(fault) if fault.stage == Stage::Start && duress_core::history::kills(&fault.kind) => {
                fault.hosts.iter().for_each(|host| close(host, open.remove(host), at));
            }
            _ => {}
        }
    }
    for (node, span) in std::mem::take(&mut open) {
        close(&node, Some(span), end);
    }
    for (node, spans) in &mut roles {
        clip(spans, &format!("role changes of {node}"), omitted);
    }
    roles
}

type Clocks = BTreeMap<String, Vec<(i64, f64)>>;

/// Collects the reported facts and the measured clock offsets.
fn facts_and_clocks(run: &RunView<'_>) -> (Vec<(i64, String)>, Clocks) {
    let mut facts = Vec::new();
    let mut clocks = Clocks::new();
    for event in run.events {
        let at = micros(event.time);
        match &event.kind {
            EventKind::Fact(fact) if !duress_checker_api::text::is_event(fact) => {}
            EventKind::Fact(fact) => facts.push((at, duress_checker_api::text::describe_fact(fact))),
            EventKind::Evidence(evidence) => {
                for (name, value) in &evidence.measured {
                    if let Some(clock) = name.strip_suffix("_ahead_ms") {
                        clocks.entry(clock.replace('_', " ")).or_default().push((at, *value));
                    }
                }
            }
            _ => {}
        }
    }
    (facts, clocks)
}

/// The minimum bucket width in µs. It spans at least two disk samples, so that no bucket looks idle by chance.
const MIN_SYNC_BUCKET_US: i64 = 500_000;

fn syncs(run: &RunView<'_>, end: i64) -> Option<Syncs> {
    let width = round_width(end, 400).max(MIN_SYNC_BUCKET_US);
    let spans = (end / width) as usize + 1;
    let mut nodes: BTreeMap<Host, Vec<u32>> = BTreeMap::new();
    let mut known: BTreeMap<&Host, f64> = BTreeMap::new();
    for event in run.events {
        let EventKind::Sample(sample) = &event.kind else { continue };
        if sample.what != "syncs" {
            continue;
        }
        let counts = nodes.entry(sample.host.clone()).or_insert_with(|| vec![0; spans]);
        // The first sample is only a baseline.
        let before = known.insert(&sample.host, sample.value).unwrap_or(sample.value);
        counts[((micros(event.time) / width) as usize).min(spans - 1)] += (sample.value - before).max(0.0) as u32;
    }
    (!nodes.is_empty()).then_some(Syncs { width, nodes })
}

/// The navigation targets: checker findings and unverified faults.
fn anomalies(
    run: &RunView<'_>,
    source: Source<'_>,
    clock: TimeAxis,
    reports: &[Report],
    chosen: &ListedSelection,
) -> Vec<Anomaly> {
    let mut found: Vec<Anomaly> = Vec::new();
    for report in reports.iter().filter(|report| report.verdict != Verdict::Valid) {
        let core = report.core.iter().filter(|at| **at < source.len()).map(|at| source.outline(*at));
        let times = core.flat_map(|o| [Some(o.invoked), o.completed]).flatten().map(|moment| clock.at(moment));
        let bars = report.bars.iter().flat_map(|Bar { from, to, .. }| [micros(*from), micros(*to)]);
        let times: Vec<i64> = times.chain(bars).collect();
        if let (Some(from), Some(to)) = (times.iter().min(), times.iter().max()) {
            let operations = report.core.iter().filter_map(|at| chosen.position(*at)).collect();
            found.push(Anomaly {
                from: *from,
                to: *to,
                what: format!("{}: {}", report.checker, report.summary),
                impossible: report.orders.first().and_then(|end| chosen.position(end.impossible)),
                operations,
            });
        }
    }
    for fault in run.faults.iter().filter(|fault| fault.evidence.iter().any(|evidence| !evidence.proven)) {
        let (Some(from), end) = (fault.start, fault.end.unwrap_or(run.end)) else { continue };
        let what = format!("Unverified fault: {}", fault.what);
        found.push(Anomaly { from: micros(from), to: micros(end), what, operations: Vec::new(), impossible: None });
    }
    found.truncate(MAX_ANOMALIES);
    found
}
