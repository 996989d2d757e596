//! The `time` workload asks nodes for the time and its error bound.
//!
//! The history does not say what the reference time is, only how fast it advances. A reply confines the reference clock's
//! offset from the history's clock to an interval, and any two such intervals must overlap, up to the drift between them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::text::{count, span};
use duress_checker_api::{AnomalyKind, Run};
use duress_core::history::Value;
use duress_core::plugin::{Opt, Opts};

use crate::definition::{Definition, op, rate};
use crate::findings::{Entry, Findings, Unreadable, succeeded};

pub(crate) static WORKLOAD: Definition = Definition {
    name: "time",
    description: "reads synchronized clocks; all readings must agree within their stated error bounds",
    options: &[
        Opt::concurrency(),
        rate(50.0),
        Opt::ops(),
        Opt::integer("max_drift_ppm", 0..=1_000_000, 500, "Maximum rate error of the reference clock."),
    ],
    functions: &["time"],
    next: |_, _| op("time", Value::Nil),
    finale: |_| Vec::new(),
    property: "clock-error",
    check,
    limit: None,
    model: |_| None,
};

/// Bounds on the offset, in nanoseconds, that held at some time of the operation.
struct Reading<'a> {
    entry: Entry<'a>,
    low: i128,
    high: i128,
}

fn check(run: &Run<'_>, options: &Opts) -> Result<Findings, Unreadable> {
    let drift = |nanos: i128| nanos * i128::from(options.integer("max_drift_ppm")) / 1_000_000;
    let mut findings = Findings::default();
    let reads = succeeded(run, "time");
    // The tightest bounds so far. They are shifted by the drift since time zero, so that they age correctly.
    let mut lowest: Option<Reading<'_>> = None;
    let mut highest: Option<Reading<'_>> = None;
    let mut offsets: BTreeMap<&str, Vec<i128>> = BTreeMap::new();
    for entry in reads.iter().copied() {
        let [time, error] =
            [entry.field("time-us")?, entry.field("error-us")?].map(|micros| i128::from(micros) * 1_000);
        let (from, to) =
            (i128::from(entry.operation.invoked_at().0), i128::from(entry.require(entry.operation.completed_at())?.0));
        let low = time - error - to - drift(to - from);
        let high = time + error - from + drift(to - from);
        offsets.entry(entry.node()).or_default().push(low.midpoint(high));
        let behind = highest.as_ref().map(|other| (other.low - drift(from) - high, other.entry));
        let ahead = lowest.as_ref().map(|other| (low - other.high - drift(from), other.entry));
        if let Some((excess, other)) = behind.into_iter().chain(ahead).find(|(excess, _)| *excess > 0) {
            let excess = span(Duration::from_nanos(excess as u64));
            let a = other.node();
            let b = entry.node();
            findings.violation(
                AnomalyKind::named("clock_error"),
                format!("Readings of {a} and {b} differ by {excess} more than their error bounds allow."),
                &[other, entry],
            );
        }
        let shifted = || Reading { entry, low: low + drift(from), high: high - drift(from) };
        highest = highest.filter(|other| other.low > shifted().low).or_else(|| Some(shifted()));
        lowest = lowest.filter(|other| other.high < shifted().high).or_else(|| Some(shifted()));
    }
    let medians = offsets.into_values().map(|mut offsets| {
        offsets.sort();
        offsets[offsets.len() / 2]
    });
    let medians: BTreeSet<i128> = medians.collect();
    let spread =
        Duration::from_nanos(medians.last().zip(medians.first()).map_or(0, |(last, first)| last - first) as u64);
    findings.metrics.push(("clock_difference_ms", spread.as_secs_f64() * 1e3));
    findings.cover("readings compared", reads.len(), reads.len());
    let spread = span(spread);
    let checked = count(reads.len(), "reading");
    findings.conclude(format!(
        "The clocks agree within their error bounds, and typically differ by {spread}; {checked} checked."
    ))
}
