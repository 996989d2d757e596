//! The `mutex-fair` checker: a lock is granted in the order of the requests.

use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::Outcome;

use super::holders::{acquires, holdings, report_conflicts, report_unmatched};
use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, nanos};
use crate::prefix_sums::FenwickTree;

pub(crate) const MUTEX_FAIR: InvariantChecker = InvariantChecker {
    name: "mutex-fair",
    description: "a fair mutex: one holder at a time, FIFO grants, no starvation: acquire, release",
    check: mutex_fair,
};

fn mutex_fair(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let [mut granted, mut bypassed, mut max_bypasses, mut starved, mut deadlocked] = [0; 5];
    let mut waits = Vec::new();
    for (key, operations) in by_key(history) {
        let (mut holdings, unmatched) = holdings(history, &operations, false)?;
        for holding in &mut holdings {
            holding.exclusive = true;
        }
        report_unmatched(history, key, &unmatched, &mut findings);
        report_conflicts(history, key, &holdings, &mut findings);
        granted += holdings.len();
        let op_at = |at: usize| &history.operations[at];
        // A request is bypassed by each later request that was granted earlier, so count inversions in grant order.
        let mut grants: Vec<(u64, u64, usize)> =
            holdings.iter().map(|h| (h.from, op_at(h.acquire).invoked.index, h.acquire)).collect();
        grants.sort_unstable();
        let mut invocations: Vec<u64> = grants.iter().map(|(_, invoked, _)| *invoked).collect();
        invocations.sort_unstable();
        let mut given = FenwickTree::new(invocations.len());
        let mut latest: Option<(u64, usize)> = None;
        let mut bypasses = Vec::new();
        for (before, (_, invoked, at)) in grants.iter().enumerate() {
            let from = op_at(*at).invoked.time_ns;
            let to = op_at(*at).completed.and_then(|moment| moment.time_ns);
            waits.extend(nanos(from, to));
            let rank = invocations.partition_point(|rank| rank < invoked);
            let times = before - given.before(rank);
            if let (1.., Some((_, by))) = (times, latest) {
                bypassed += 1;
                max_bypasses = max_bypasses.max(times);
                bypasses.push((times, *at, by));
            }
            given.add(rank);
            latest = latest.max(Some((*invoked, *at)));
        }
        bypasses.sort_by_key(|(n, at, _)| (std::cmp::Reverse(*n), *at));
        for (n, at, by) in bypasses {
            let lines = vec![format!("for example by {}", describe_op(op_at(by)))];
            let times = text::count(n, "time");
            let description = describe_op(op_at(at));
            findings.add_explained_violation(
                AnomalyKind::named("bypassed"),
                format!("A request{} was bypassed {times}: {description}.", of_key(key)),
                lines,
                vec![at, by],
            );
        }
        let pending = operations
            .iter()
            .copied()
            .filter(|at| acquires(op_at(*at)) == Some(true) && op_at(*at).completed.is_none());
        let pending: Vec<usize> = pending.collect();
        let last = grants.iter().map(|(_, invoked, _)| *invoked).max();
        let starving: Vec<usize> =
            pending.iter().copied().filter(|at| last.is_some_and(|last| op_at(*at).invoked.index < last)).collect();
        starved += starving.len();
        if let Some(first) = starving.first() {
            let n = text::count(starving.len(), "request");
            findings.remarks.push(format!(
                "{n}{} starved while later requests were granted, for example {}.",
                of_key(key),
                describe_op(op_at(*first))
            ));
        }
        let perhaps_held = holdings
            .iter()
            .any(|holding| holding.release.is_none_or(|at| op_at(at).outcome != Outcome::Ok))
            || operations.iter().any(|at| {
                let operation = op_at(*at);
                acquires(operation) == Some(true) && operation.outcome == Outcome::Info && operation.completed.is_some()
            });
        if !pending.is_empty() && !perhaps_held && starving.is_empty() {
            deadlocked += 1;
            let n = text::count(pending.len(), "request");
            findings
                .unknown_reasons
                .push(format!("Possible deadlock: {n}{} never completed, although the lock was free.", of_key(key)));
        }
    }
    if granted == 0 {
        findings.unknown_reasons.push("No lock was ever granted.".into());
    }
    for (name, value) in [
        ("grants", granted),
        ("bypassed", bypassed),
        ("most_bypasses", max_bypasses),
        ("starved", starved),
        ("deadlocked", deadlocked),
    ] {
        findings.metric(name, value);
    }
    findings.latencies("lock wait time", ["wait_p50_ms", "wait_p99_ms", "wait_max_ms"], waits);
    findings.valid_summary = format!("{}, in request order.", text::count(granted, "grant"));
    Ok(findings)
}
