//! Measures outages: the outage and the failover time of each fault, and the reliability of the whole run.
//!
//! A *stall* runs from the first invocation in a [gap in service](crate::load) until the next served request. A fault's outage is
//! the longest stall that overlaps it, so replies that were in flight at the injection cannot hide it. The failover time
//! runs from the fault's start to the end of that stall. `docs/operators.md` has the full definitions.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{FaultSpan, RunView, Table, text};
use duress_core::history::Time;
use smol_str::{SmolStr, format_smolstr};

use crate::load::{Gap, Load, Request};

/// The title of the table of outages in the report of `stats`.
pub const OUTAGES: &str = "Outages";
/// The title of the table with the MTBF and the MTTR.
pub const RELIABILITY: &str = "Reliability";

/// The shortest outage, in nanoseconds. Shorter stalls are ordinary latency.
const MIN_OUTAGE: u64 = 100_000_000;
/// A stall of this many nanoseconds is attributed to a fault, however long after the injection it begins.
const MIN_LATE_OUTAGE: u64 = 1_000_000_000;
/// An outage must span this many typical intervals between requests. A few requests in a row may hit a faulty node
/// while the others still serve.
const MIN_INTERVALS: u64 = 10;
/// The typical interval is the median over this many requests on each side.
const NEIGHBOURS: usize = 32;

/// A period with requests, none of which was served.
#[derive(Clone, Copy)]
struct Stall {
    from: u64,
    to: u64,
    /// Whether a served request ended the stall. Otherwise the load ended first.
    recovered: bool,
}

/// The effect of one fault on clients.
enum Impact {
    NotMeasured,
    /// There was no outage of this many nanoseconds or more.
    Below(u64),
    Outage(Stall),
}

/// The shortest outage that the request rate around `index` can reveal.
fn resolution(requests: &[Request<'_>], index: usize) -> u64 {
    let nearby = &requests[index.saturating_sub(NEIGHBOURS)..requests.len().min(index + NEIGHBOURS)];
    let mut intervals: Vec<u64> = nearby.windows(2).map(|pair| pair[1].invoked - pair[0].invoked).collect();
    intervals.sort_unstable();
    intervals.get(intervals.len() / 2).map_or(u64::MAX, |median| median.saturating_mul(MIN_INTERVALS).max(MIN_OUTAGE))
}

/// The stalls that are long enough to be outages, in order.
fn stalls(Load { requests, gaps, .. }: &Load<'_>) -> Vec<Stall> {
    let mut stalls = Vec::new();
    for &Gap { requests: (mut next, end), resumed } in gaps {
        let until = resumed.map_or(u64::MAX, |(at, _)| at);
        while next < end && until - requests[next].invoked >= MIN_OUTAGE {
            let from = requests[next].invoked;
            let resolution = resolution(requests, next);
            // The stall ends early if clients are idle for longer than the resolution.
            let mut busy_until = from;
            while next < end && requests[next].invoked.saturating_sub(busy_until) <= resolution {
                busy_until = busy_until.max(requests[next].ended);
                next += 1;
            }
            let recovery = resumed.filter(|(at, _)| at.saturating_sub(busy_until) <= resolution);
            let (resumed_at, to) = recovery.unwrap_or((busy_until, busy_until));
            if resumed_at - from >= resolution {
                stalls.push(Stall { from, to, recovered: recovery.is_some() });
            }
        }
    }
    stalls
}

/// The impact of a fault that was active from `start` to `end`.
fn impact(requests: &[Request<'_>], stalls: &[Stall], start: u64, end: u64) -> Impact {
    let first = requests.partition_point(|request| request.invoked < start);
    let resolution = resolution(requests, first);
    let later = &stalls[stalls.partition_point(|stall| stall.to <= start)..];
    let is_stalled = later.first().is_some_and(|stall| stall.from <= start);
    if !is_stalled && requests.get(first).is_none_or(|next| next.invoked > end || next.invoked - start > resolution) {
        return Impact::NotMeasured;
    }
    let overlapping = later.iter().take_while(|stall| stall.from <= end);
    let clipped = overlapping.map(|stall| Stall { from: stall.from.max(start), ..*stall });
    let during = || requests[first..].iter().take_while(|request| request.invoked <= end);
    // A short latency spike long after the injection is not a failover.
    let threshold = |stall: &Stall| ((stall.from - start) / 4).min(MIN_LATE_OUTAGE);
    match clipped
        .clone()
        .filter(|stall| stall.to - stall.from >= threshold(stall))
        .max_by_key(|stall| stall.to - stall.from)
    {
        Some(stall) => Impact::Outage(stall),
        // A few manual operations are not a load.
        None if during().nth(MIN_INTERVALS as usize - 1).is_none() => Impact::NotMeasured,
        None => Impact::Below(clipped.map(|stall| threshold(&stall)).fold(resolution, u64::max)),
    }
}

/// The requests of the main phase, and the outages that they reveal.
pub(crate) struct Outages<'l> {
    requests: &'l [Request<'l>],
    stalls: Vec<Stall>,
}

impl<'l> Outages<'l> {
    pub(crate) fn new(load: &'l Load<'_>) -> Outages<'l> {
        Outages { requests: &load.requests, stalls: stalls(load) }
    }

    /// The table with the mean time between failures and to repair, if there was a load. Adds them to `metrics`.
    pub(crate) fn reliability_table(&self, metrics: &mut BTreeMap<SmolStr, f64>) -> Option<Table> {
        let served = self.requests.iter().filter(|request| request.served);
        let mut latencies: Vec<u64> = served.map(Request::latency).collect();
        let rank = (latencies.len() * 999).div_ceil(1000).checked_sub(1)?;
        let tail = *latencies.select_nth_unstable(rank).1;
        let observed = self.requests.iter().map(|request| request.ended).max()? - self.requests.first()?.invoked;
        // Some histories have no timestamps, and a few requests cannot reveal an outage.
        if observed == 0 || self.requests.len() <= MIN_INTERVALS as usize {
            return None;
        }
        let downtime: u64 = self.stalls.iter().map(|stall| stall.to - stall.from).sum();
        let uptime = observed.saturating_sub(downtime);
        let outages = self.stalls.len() as u64;
        let share = uptime as f64 / observed as f64;
        metrics.extend([("outages".into(), outages as f64), ("uptime_share".into(), share)]);
        let mut time = |name: &'static str, nanos: Option<u64>| {
            metrics.extend(nanos.map(|nanos| (SmolStr::new_static(name), nanos as f64 / 1e6)));
            nanos.map_or("-".into(), |nanos| text::span(Duration::from_nanos(nanos)))
        };
        let row = vec![
            outages.to_string(),
            time("mtbf_ms", uptime.checked_div(outages)),
            time("mttr_ms", downtime.checked_div(outages)),
            format!("{:.2} %", share * 100.0),
            time("latency_p99.9_ms", Some(tail)),
        ];
        let columns = ["outages", "MTBF", "MTTR", "uptime", "p99.9 latency"].map(Into::into).into();
        Some(Table { title: RELIABILITY.into(), columns, rows: vec![row] })
    }

    /// The table of outages, if a fault started in the main phase. Adds the measured times to `metrics`.
    pub(crate) fn outage_table(
        &self,
        run: &RunView<'_>,
        main: (Time, Time),
        metrics: &mut BTreeMap<SmolStr, f64>,
    ) -> Option<Table> {
        let active = |fault: &FaultSpan| {
            let start = fault.start.filter(|start| (main.0..main.1).contains(start))?;
            Some((start.0, fault.end.unwrap_or(main.1).0))
        };
        let faults: Vec<_> = run.faults.iter().filter_map(|fault| Some((fault, active(fault)?))).collect();
        if faults.is_empty() {
            return None;
        }
        let span = |nanos| text::span(Duration::from_nanos(nanos));
        let mut rows = Vec::new();
        for &(fault, (start, end)) in &faults {
            let mut record = |name: &str, longest: &'static str, nanos: u64| {
                let millis = nanos as f64 / 1e6;
                metrics.insert(format_smolstr!("fault_{}_{name}_ms", fault.fault), millis);
                let longest = metrics.entry(SmolStr::new_static(longest)).or_default();
                *longest = longest.max(millis);
            };
            let [outage, failover] = match impact(self.requests, &self.stalls, start, end) {
                Impact::NotMeasured => ["not measured".into(), "not measured".into()],
                Impact::Below(resolution) => {
                    record("outage", "longest_fault_outage_ms", 0);
                    record("failover", "longest_failover_ms", 0);
                    [format!("< {}", span(resolution)), "-".into()]
                }
                Impact::Outage(Stall { from, to, recovered }) => {
                    record("outage", "longest_fault_outage_ms", to - from);
                    let is_shared = faults
                        .iter()
                        .any(|(other, (start, end))| other.fault != fault.fault && *start < to && *end > from);
                    let outage = span(to - from) + if is_shared { " (shared)" } else { "" };
                    if recovered {
                        record("failover", "longest_failover_ms", to - start);
                        [outage, span(to - start) + if to > end { " (after heal)" } else { "" }]
                    } else {
                        [format!("> {outage}"), "not observed".into()]
                    }
                }
            };
            rows.push(vec![label(fault), span(start), outage, failover]);
        }
        Some(Table {
            title: OUTAGES.into(),
            columns: ["fault", "start", "outage", "failover"].map(Into::into).into(),
            rows,
        })
    }
}

/// The fault's number and description. Unscheduled faults have only an internal number, above `u32::MAX`.
fn label(fault: &FaultSpan) -> String {
    let number = u32::try_from(fault.fault).map_or(String::new(), |number| format!("{number} "));
    format!("{number}{}", fault.what)
}
