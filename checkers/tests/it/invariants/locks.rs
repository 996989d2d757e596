//! Semaphores, read/write locks, fairness.

use duress_checker_api::Verdict;
use duress_core::history::{Function, Operation, Outcome, Value};
use duress_formats::Imported;

use super::random::{Draws, HISTORIES, OpSpec, Tally, check, check_with, draws, end, history, metric};

/// Generates concurrent processes that alternately acquire and release.
fn locks(draws: &Draws, operations: u64, value: impl Fn(u64) -> Value) -> Imported {
    let mut holds = std::collections::BTreeMap::new();
    history(draws, operations, 3, |n, process| {
        let holds = holds.entry(process).or_insert(false);
        let outcome = match draws.below(&[3, n], 12) {
            0 => Outcome::Info,
            1 => Outcome::Fail,
            _ => Outcome::Ok,
        };
        let name = if *holds { "release" } else { "acquire" };
        *holds ^= outcome != Outcome::Fail;
        OpSpec::new(name, value(n), outcome, Value::Nil)
    })
}

/// Definite hold intervals: (acquire, from, to).
fn held(history: &Imported) -> Vec<(usize, u64, u64)> {
    let ok = |at: &usize| {
        let o = &history.operations[*at];
        o.op.f == Function::Acquire && o.outcome == Outcome::Ok
    };
    let until = |at: usize| {
        let mine = |o: &&Operation| o.process == history.operations[at].process;
        let release = history.operations[at..]
            .iter()
            .filter(mine)
            .find(|o| o.op.f == Function::Release && o.outcome != Outcome::Fail);
        release.map_or(u64::MAX, |o| o.invoked.index)
    };
    (0..history.operations.len()).filter(ok).map(|at| (at, end(&history.operations[at]), until(at))).collect()
}

/// The peak number of permits definitely held, tracking each permit individually.
fn peak_permits(history: &Imported) -> Option<u64> {
    let mut changes: Vec<(u64, i64)> = Vec::new();
    let mut held: std::collections::BTreeMap<u64, Vec<usize>> = std::collections::BTreeMap::new();
    let mut granted = false;
    for (at, o) in history.operations.iter().enumerate().filter(|(_, o)| o.outcome != Outcome::Fail) {
        let mine = held.entry(o.process.0).or_default();
        let count = o.op.value.as_int();
        if o.op.f == Function::Acquire {
            if o.outcome == Outcome::Ok {
                granted = true;
                (0..count.unwrap_or(1)).for_each(|_| mine.push(at));
                changes.push((end(o), count.unwrap_or(1)));
            }
            continue;
        }
        let before = mine.len();
        match (count, mine.last().copied()) {
            (Some(count), _) => mine.truncate(before.saturating_sub(count as usize)),
            (None, last) => mine.retain(|by| Some(*by) != last),
        }
        changes.push((o.invoked.index, mine.len() as i64 - before as i64));
    }
    changes.sort_unstable();
    let mut sum = 0;
    let sums = changes.iter().map(|(_, change)| {
        sum += change;
        sum as u64
    });
    granted.then(|| sums.max().unwrap_or(0))
}

#[test]
fn semaphores_count_permits() {
    let mut tally = Tally::default();
    for n in 0..HISTORIES {
        let draws = draws(40, n);
        let permits = |n| match draws.below(&[4, n], 3) {
            0 => Value::Nil,
            many => Value::Int(many as i64),
        };
        let history = locks(&draws, 4 + draws.below(&[0], 8), permits);
        let Some(peak) = peak_permits(&history) else { continue };
        let unlimited = check("semaphore", &history);
        assert_eq!(unlimited.verdict, Verdict::Unknown);
        assert_eq!(metric(&unlimited, "most_held"), peak, "{n}: {unlimited:?}");
        let report = check_with("semaphore", &history, Some(3));
        assert_eq!(report.verdict == Verdict::Invalid, peak > 3, "{n}: {report:?}");
        tally.record(report.verdict);
    }
    tally.assert_both_seen();
}

#[test]
fn rw_lock_matches_oracle() {
    let mut tally = Tally::default();
    for n in 0..HISTORIES {
        let draws = draws(41, n);
        let mode = |n| Value::Keyword(if draws.below(&[4, n], 4) > 0 { "read" } else { "write" }.into());
        let history = locks(&draws, 3 + draws.below(&[0], 6), mode);
        let held = held(&history);
        if held.is_empty() {
            continue;
        }
        let writes = |at: usize| history.operations[at].op.value == Value::Keyword("write".into());
        let wrong = held
            .iter()
            .any(|a| held.iter().any(|b| a.0 < b.0 && a.1 < b.2 && b.1 < a.2 && (writes(a.0) || writes(b.0))));
        let report = check("rw-lock", &history);
        assert_eq!(report.verdict == Verdict::Invalid, wrong, "{n}: {report:?}");
        tally.record(report.verdict);
    }
    tally.assert_both_seen();
}

#[test]
fn mutex_fair_matches_oracle() {
    let mut tally = Tally::default();
    let mut starved = 0;
    for n in 0..HISTORIES {
        let draws = draws(42, n);
        let history = locks(&draws, 2 + draws.below(&[0], 5), |_| Value::Nil);
        let held = held(&history);
        if held.is_empty() {
            continue;
        }
        let invoked = |at: usize| history.operations[at].invoked.index;
        let by =
            |a: &(usize, u64, u64)| held.iter().filter(|b| invoked(b.0) > invoked(a.0) && b.1 < a.1).count() as u64;
        let overlap = held.iter().any(|a| held.iter().any(|b| a.0 < b.0 && a.1 < b.2 && b.1 < a.2));
        let report = check("mutex-fair", &history);
        assert_eq!(metric(&report, "bypassed"), held.iter().filter(|a| by(a) > 0).count() as u64, "{n}: {report:?}");
        assert_eq!(metric(&report, "most_bypasses"), held.iter().map(by).max().unwrap());
        assert_eq!(report.verdict == Verdict::Invalid, overlap || held.iter().any(|a| by(a) > 0), "{n}: {report:?}");
        let waits = |o: &&Operation| {
            o.op.f == Function::Acquire && o.completed.is_none() && held.iter().any(|b| invoked(b.0) > o.invoked.index)
        };
        assert_eq!(metric(&report, "starved"), history.operations.iter().filter(waits).count() as u64);
        starved += u64::from(metric(&report, "starved") > 0);
        tally.record(report.verdict);
    }
    tally.assert_both_seen();
    assert!(starved > 50, "{starved}");
}
