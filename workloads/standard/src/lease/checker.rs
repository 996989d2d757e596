//! Checks that no key disappears before its lease ends, and that none stays for good.
//!
//! A server starts a time to live no earlier than the client sent its request. So an acknowledged grant or renewal
//! guarantees the key until its invocation plus the time to live, and a read that ends before then must find the key.
//! A change of the leader may restart every lease, so a key is overdue only long after the last fault and the last update.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::clock_error::ClockErrors;
use duress_checker_api::{AnomalyKind, Checker, Class, Reads, Report, Run, Settings, check_workload, operation, text};
use duress_core::history::{Moment, Operation, Outcome, Phase, Time};

use super::{ATTACH, GRANT, LEASE_MS, MAX_LATENESS, NAME, RENEW};

/// Servers round their times, usually to milliseconds.
const TOLERANCE: Duration = Duration::from_millis(10);
/// The part of [`MAX_LATENESS`] that a wrong clock may use up. The rest is for the server's periodic deletion.
const MAX_POSTPONEMENT: Duration = Duration::from_secs(30);

pub(super) struct LeaseChecker;

/// The acknowledged operations on one key so far.
#[derive(Default)]
struct Lease {
    /// The latest grant or renewal, with the time until which it guarantees the key.
    guarantee: Option<(usize, Duration)>,
    /// The end of the time to live of the grant alone, counted from its completion.
    first_end: Duration,
    /// Whether an attachment has begun and was not acknowledged, so that the key may never have existed.
    is_detached: bool,
    /// Whether a read that began after `first_end` has found the key.
    was_extended: bool,
}

/// A read that did not find a guaranteed key.
struct EarlyExpiry {
    /// The indices of the grant or renewal, and of the read.
    operations: [usize; 2],
    /// The part of the lease that was left when the read ended.
    remaining: Duration,
}

#[derive(Default)]
struct Findings {
    leases: usize,
    /// The number of leases that outlived their grant.
    extended: usize,
    /// The numbers of the reads of guaranteed keys, and of those that found their key.
    reads: (usize, usize),
    early: Vec<EarlyExpiry>,
}

fn time(moment: Moment) -> Option<Duration> {
    moment.time_ns?.try_into().ok().map(Duration::from_nanos)
}

/// Relies on the generator, which has one operation on a key in progress at a time. An error is the index of an operation
/// without a time or a time to live.
fn search(operations: &[Operation]) -> Result<Findings, usize> {
    let mut leases = BTreeMap::<&str, Lease>::new();
    let mut findings = Findings::default();
    for (index, operation) in operations.iter().enumerate() {
        let Some(key) = operation.op.key_text() else { continue };
        let lease = leases.entry(key).or_default();
        let name = operation.op.name();
        lease.is_detached |= name == ATTACH && operation.outcome != Outcome::Ok;
        if operation.outcome != Outcome::Ok {
            continue;
        }
        let (start, end) = time(operation.invoked).zip(operation.completed.and_then(time)).ok_or(index)?;
        if name == GRANT || name == RENEW {
            let milliseconds = operation.op.value.get(LEASE_MS).and_then(|value| value.as_u64()).ok_or(index)?;
            let duration = Duration::from_millis(milliseconds);
            lease.guarantee = Some((index, start + duration));
            if name == GRANT {
                lease.first_end = end + duration;
            }
        } else if let Some((cause, until)) = lease.guarantee.filter(|_| operation.op.f.is_read() && !lease.is_detached)
        {
            let is_present = !operation::observed_value(operation).is_nil();
            lease.was_extended |= is_present && start > lease.first_end;
            if end + TOLERANCE < until {
                findings.reads = (findings.reads.0 + 1, findings.reads.1 + usize::from(is_present));
                let expiry = EarlyExpiry { operations: [cause, index], remaining: until - end };
                findings.early.extend((!is_present).then_some(expiry));
            }
        }
    }
    findings.leases = leases.values().filter(|lease| lease.guarantee.is_some()).count();
    findings.extended = leases.values().filter(|lease| lease.was_extended).count();
    Ok(findings)
}

/// The end of every lease, counted from the last update.
fn last_expiry(run: &Run<'_>) -> Option<Duration> {
    let lease = run.operations.iter().find_map(|operation| operation.op.value.get(LEASE_MS)?.as_u64())?;
    Some(Duration::from_nanos(run.phase_start(Phase::Final)?.0) + Duration::from_millis(lease))
}

/// The last reads of the keys that were still there, although their leases had ended [`MAX_LATENESS`] before.
fn overdue_reads(run: &Run<'_>) -> Vec<usize> {
    let Some(expiry) = last_expiry(run) else { return Vec::new() };
    let deadline = expiry + MAX_LATENESS;
    let mut overdue = BTreeMap::new();
    for (index, operation) in run.confirmed().filter(|(_, operation)| operation.op.f.is_read()) {
        if time(operation.invoked) >= Some(deadline) && !operation::observed_value(operation).is_nil() {
            overdue.insert(operation.op.key_text(), index);
        } else {
            overdue.remove(&operation.op.key_text());
        }
    }
    overdue.into_values().collect()
}

/// Servers store the end of a lease as a time of day, so a clock that goes back postpones it.
fn may_be_postponed(run: &Run<'_>) -> bool {
    let expiry = Time(last_expiry(run).unwrap_or_default().as_nanos() as u64);
    ClockErrors::new(run).bound(expiry, run.end, [None, None]) > MAX_POSTPONEMENT
}

fn explain(run: &Run<'_>, expiry: &EarlyExpiry) -> Vec<String> {
    let [cause, read] = expiry.operations.map(|index| &run.operations[index]);
    let at = |moment: Moment| Time(time(moment).unwrap_or_default().as_nanos() as u64);
    let from = at(cause.invoked);
    let to = at(read.completed.unwrap_or(read.invoked));
    let first = format!(
        "A read did not find {} with {} of its lease left. The acknowledged `{}` had begun {} earlier.",
        read.op.key_text().map_or("the key", |key| key),
        text::span(expiry.remaining),
        cause.op.name(),
        text::span(text::between(from, to)),
    );
    [first].into_iter().chain(text::faults(run, from, to)).collect()
}

fn report(run: &Run<'_>, Findings { leases, extended, reads, early }: Findings) -> Report {
    let inconclusive = |summary| Report::unknown(NAME, Class::Inconclusive, summary);
    let overdue = overdue_reads(run);
    let mut report = match early.first() {
        // A read of the wrong key, or a time to live in the wrong unit, would look the same.
        _ if reads.1 == 0 => inconclusive("No read found the key of a lease. Check the client's `grant` and `read`."),
        Some(first) => {
            let summary = format!("{} of {} expired early.", early.len(), text::count(leases, "lease"));
            let mut report = Report::invalid(NAME, summary).with_kind(AnomalyKind::named("early_expiry"));
            report.core = first.operations.into();
            report.explanation = explain(run, first);
            report
        }
        None if !overdue.is_empty() && may_be_postponed(run) => inconclusive(
            "Some keys did not expire, but a clock fault may have postponed that. Use smaller clock faults, or none.",
        ),
        None if !overdue.is_empty() => {
            let first = run.operations[overdue[0]].op.key_text().map_or("the key", |key| key);
            let summary = format!(
                "{} never expired. A read found {first} {} after the end of the last lease.",
                text::count(overdue.len(), "key"),
                text::span(MAX_LATENESS)
            );
            let mut report = Report::invalid(NAME, summary).with_kind(AnomalyKind::named("no_expiry"));
            report.core = vec![overdue[0]];
            report
        }
        None if extended == 0 => inconclusive(
            "No key outlived the grant of its lease, so no renewal was tested. Check the client's `renew`, or raise \
             `duration`.",
        ),
        None => Report::valid(NAME, format!("None of {} expired early.", text::count(leases, "lease"))),
    };
    report.cover("reads within a lease checked", reads.0, reads.0);
    report.set_metric("expired_early", early.len() as f64);
    report.set_metric("extended", extended as f64);
    report
}

impl Checker for LeaseChecker {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "each key lasts as long as its lease, and then expires: grant, renew, read"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        check_workload(run, |run| match search(&run.operations) {
            Ok(findings) => report(run, findings),
            Err(index) => {
                let location = operation::location(&run.operations[index]);
                Report::unsupported(NAME, &location, "it has no time, or no `lease-ms`")
            }
        })
    }
}
