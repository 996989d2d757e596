//! The `mutex-fair` checker: a lock is granted in the order of the requests.

use duress_checker_api::{Run, Settings, text};
use duress_core::history::Outcome;

use super::holders::{acquires, holdings, tell_conflicts, tell_strange};
use crate::describe::{of_key, told};
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::{by_key, nanos};
use crate::prefix_sums::Counts;

pub(crate) const MUTEX_FAIR: Judgement = Judgement {
    name: "mutex-fair",
    about: "one holder at a time, first come first served, nobody starves: acquire, release",
    judge: mutex_fair,
};

fn mutex_fair(history: &Run<'_>, _: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let [mut granted, mut bypassed, mut most, mut starved, mut deadlocked] = [0; 5];
    let mut waits = Vec::new();
    for (key, operations) in by_key(history) {
        let (mut holdings, strange) = holdings(history, &operations, false)?;
        for holding in &mut holdings {
            holding.exclusive = true;
        }
        tell_strange(history, key, &strange, &mut findings);
        tell_conflicts(history, key, &holdings, &mut findings);
        granted += holdings.len();
        let asked = |at: usize| &history.operations[at];
        // A request is bypassed by each later request that was granted earlier, so count inversions in grant order.
        let mut grants: Vec<(u64, u64, usize)> =
            holdings.iter().map(|h| (h.from, asked(h.acquire).invoked.index, h.acquire)).collect();
        grants.sort_unstable();
        let mut places: Vec<u64> = grants.iter().map(|(_, invoked, _)| *invoked).collect();
        places.sort_unstable();
        let mut given = Counts::new(places.len());
        let mut latest: Option<(u64, usize)> = None;
        let mut stories = Vec::new();
        for (before, (_, invoked, at)) in grants.iter().enumerate() {
            let (from, to) = (asked(*at).invoked.time_ns, asked(*at).completed.and_then(|moment| moment.time_ns));
            waits.extend(nanos(from, to));
            let place = places.partition_point(|place| place < invoked);
            let times = before - given.before(place);
            if let (1.., Some((_, by))) = (times, latest) {
                bypassed += 1;
                most = most.max(times);
                stories.push((times, *at, by));
            }
            given.add(place);
            latest = latest.max(Some((*invoked, *at)));
        }
        stories.sort_unstable_by_key(|(n, at, _)| (std::cmp::Reverse(*n), *at));
        for (n, at, by) in stories {
            let lines = vec![format!("among others by {}", told(asked(by)))];
            let (times, said) = (text::count(n, "time"), told(asked(at)));
            findings.wrong_because(
                format!("A request{} was bypassed {times}: {said}.", of_key(key)),
                lines,
                vec![at, by],
            );
        }
        let never = operations
            .iter()
            .copied()
            .filter(|at| acquires(asked(*at)) == Some(true) && asked(*at).completed.is_none());
        let never: Vec<usize> = never.collect();
        let last = grants.iter().map(|(_, invoked, _)| *invoked).max();
        let starving: Vec<usize> =
            never.iter().copied().filter(|at| last.is_some_and(|last| asked(*at).invoked.index < last)).collect();
        starved += starving.len();
        if let Some(first) = starving.first() {
            let n = text::count(starving.len(), "request");
            findings.remarks.push(format!(
                "{n}{} starved: never answered though later ones were granted, such as {}.",
                of_key(key),
                told(asked(*first))
            ));
        }
        let perhaps_held = holdings
            .iter()
            .any(|holding| holding.release.is_none_or(|at| asked(at).outcome != Outcome::Ok))
            || operations.iter().any(|at| {
                let operation = asked(*at);
                acquires(operation) == Some(true) && operation.outcome == Outcome::Info && operation.completed.is_some()
            });
        if !never.is_empty() && !perhaps_held && starving.is_empty() {
            deadlocked += 1;
            let n = text::count(never.len(), "request");
            findings
                .doubts
                .push(format!("Perhaps a deadlock: {n}{} never answered, though nobody else held it.", of_key(key)));
        }
    }
    if granted == 0 {
        findings.doubts.push("No lock was ever granted.".into());
    }
    for (name, value) in [
        ("grants", granted),
        ("bypassed", bypassed),
        ("most_bypasses", most),
        ("starved", starved),
        ("deadlocked", deadlocked),
    ] {
        findings.figure(name, value);
    }
    findings.latencies("wait for the lock", ["wait_p50_ms", "wait_p99_ms", "wait_max_ms"], waits);
    findings.fine = format!("{}, first come first served.", text::count(granted, "grant"));
    Ok(findings)
}
