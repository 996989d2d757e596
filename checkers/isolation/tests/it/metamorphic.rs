//! Metamorphic tests: history transformations with a known effect on the levels.

use std::collections::BTreeMap;

use duress_core::seed::Seed;
use duress_isolation::generate::{Options, generate};
use duress_isolation::notation::{ParsedStep, ParsedTransaction, history};
use duress_isolation::{
    IsolationReport, Level, Levels, Limits, Order, TransactionKind, TransactionOutcome, check, verify,
};

use crate::random::{self, text};

fn report(kind: TransactionKind, parsed: &[ParsedTransaction]) -> Option<IsolationReport> {
    Some(check(&history(kind, parsed).ok()?, Limits::default(), false))
}

/// The parts of a report to compare: levels and anomaly counts.
fn summary(report: &IsolationReport) -> (Levels, Levels, BTreeMap<String, usize>) {
    let counts = report.anomalies.iter().map(|anomaly| (anomaly.name(), anomaly.count));
    (report.holds, report.violated, counts.collect())
}

/// Transforms many small histories and compares the reports before and after.
fn compare(
    change: impl Fn(&mut Vec<ParsedTransaction>) -> bool,
    fits: impl Fn(&IsolationReport, &IsolationReport) -> bool,
) {
    let mut changed = 0;
    for number in 0..3_000 {
        let before = random::noted(Seed(number));
        let mut after = before.clone();
        if !change(&mut after) {
            continue;
        }
        for kind in [TransactionKind::ListAppend, TransactionKind::Register] {
            let (Some(one), Some(other)) = (report(kind, &before), report(kind, &after)) else { continue };
            changed += 1;
            let describe =
                || format!("{:?}\n{}becomes {:?}\n{}", summary(&one), text(&before), summary(&other), text(&after));
            assert!(fits(&one, &other), "history {number} of {kind:?}: {}", describe());
        }
    }
    assert!(changed > 100, "only {changed} histories could be changed");
}

fn same(one: &IsolationReport, other: &IsolationReport) -> bool {
    summary(one) == summary(other)
}

fn levels(report: &IsolationReport) -> (Levels, Levels) {
    (report.holds, report.violated)
}

#[test]
fn names_dont_matter() {
    let renamed = |parsed: &mut Vec<ParsedTransaction>| {
        for parsed in parsed {
            parsed.session = format!("other-{}", parsed.session);
            for step in &mut parsed.steps {
                let (ParsedStep::Write(key, _) | ParsedStep::Read(key, _)) = step;
                *key = match key.as_str() {
                    "x" => "z".into(),
                    "z" => "x".into(),
                    other => format!("{other}{other}"),
                };
                match step {
                    ParsedStep::Write(_, value) => *value = 1_000 - *value,
                    ParsedStep::Read(_, values) => values.iter_mut().for_each(|value| *value = 1_000 - *value),
                }
            }
        }
        true
    };
    compare(renamed, same);
}

#[test]
fn split_sessions_violate_less() {
    let split = |parsed: &mut Vec<ParsedTransaction>| {
        parsed.iter_mut().enumerate().for_each(|(at, parsed)| parsed.session = format!("s{at}"));
        true
    };
    compare(split, |one, other| {
        Level::ALL.into_iter().all(|level| match level.order() {
            // Real-time order implies session order, and the other levels ignore sessions.
            Order::Free | Order::RealTime => {
                other.holds.contains(level) == one.holds.contains(level)
                    && other.violated.contains(level) == one.violated.contains(level)
            }
            Order::Session => other.holds.contains(level) || !one.holds.contains(level),
        })
    });
}

#[test]
fn unobserved_indeterminate_transactions_have_no_effect() {
    let dropped = |parsed: &mut Vec<ParsedTransaction>| {
        let values = |parsed: &ParsedTransaction| {
            let values = parsed.steps.iter().filter_map(|step| match step {
                ParsedStep::Write(_, value) => Some(*value),
                ParsedStep::Read(..) => None,
            });
            values.collect::<Vec<i64>>()
        };
        let seen: Vec<i64> = parsed
            .iter()
            .flat_map(|parsed| &parsed.steps)
            .flat_map(|step| match step {
                ParsedStep::Read(_, values) => values.clone(),
                ParsedStep::Write(..) => Vec::new(),
            })
            .collect();
        let unseen = |parsed: &ParsedTransaction| values(parsed).iter().all(|value| !seen.contains(value));
        let found = parsed.iter().position(|parsed| parsed.outcome == TransactionOutcome::Unknown && unseen(parsed));
        found.map(|at| parsed.remove(at)).is_some() && !parsed.is_empty()
    };
    compare(dropped, same);
}

#[test]
fn reading_once_more_doesnt_matter() {
    let again = |parsed: &mut Vec<ParsedTransaction>| {
        let found =
            parsed.iter_mut().filter(|parsed| parsed.outcome == TransactionOutcome::Committed).find_map(|parsed| {
                let at = parsed.steps.iter().position(|step| matches!(step, ParsedStep::Read(..)))?;
                parsed.steps.insert(at, parsed.steps[at].clone());
                Some(())
            });
        found.is_some()
    };
    compare(again, |one, other| levels(one) == levels(other));
}

#[test]
fn generated_histories_keep_their_level_and_the_order_of_levels() {
    let levels = [Level::StrictSerializable, Level::SnapshotIsolation, Level::ReadCommitted];
    for (seed, level) in (0..60u32).zip(levels.into_iter().cycle()) {
        for kind in [TransactionKind::ListAppend, TransactionKind::Register] {
            let options = Options { kind, level, transactions: 150, aborted: 0.05, ..Options::default() };
            let options = Options { indeterminate: 0.05, skew: f64::from(seed % 3) * 0.6, ..options };
            let generated = generate(Seed(u64::from(seed)), &options).expect("the options are valid");
            let report = check(&generated.history, Limits::default(), false);
            assert!(report.holds.contains(level), "{level} of {kind:?}, seed {seed}: {:?}", report.anomalies);
            for level in Level::ALL {
                let above = level.implying();
                let below = level.implied();
                assert!(
                    !report.violated.contains(level) || above.iter().all(|above| report.violated.contains(above)),
                    "{level}"
                );
                assert!(
                    !report.holds.contains(level) || below.iter().all(|below| report.holds.contains(below)),
                    "{level}"
                );
            }
        }
    }
}

#[test]
fn registers_with_commit_timestamps_match_lists() {
    for seed in 0..30 {
        let level = [Level::SnapshotIsolation, Level::ReadCommitted][seed as usize % 2];
        let checked = |kind, commits| {
            let options = Options { kind, level, commits, transactions: 60, keys: 4, clients: 5, ..Options::default() };
            let history = generate(Seed(seed), &options).expect("the options are valid").history;
            let report = check(&history, Limits::default(), false);
            for anomaly in &report.anomalies {
                assert_eq!(verify(&history, anomaly), Ok(()), "seed {seed}, {kind:?}: {anomaly:?}");
            }
            report
        };
        let lists = checked(TransactionKind::ListAppend, true);
        let registers = checked(TransactionKind::Register, true);
        assert_eq!(registers.holds.union(registers.violated), Levels::ALL, "seed {seed}");
        for level in Level::ALL {
            // A list read observes more transactions than a register read, which matters only to the views.
            let same = lists.holds.contains(level) == registers.holds.contains(level);
            let stricter = crate::views::VIEWS.contains(&level) && lists.violated.contains(level);
            assert!(same || stricter, "seed {seed}, {level}: {:?} {:?}", lists.anomalies, registers.anomalies);
        }
        let guessed = checked(TransactionKind::Register, false);
        assert!(guessed.violated.iter().all(|level| registers.violated.contains(level)), "seed {seed}");
    }
}
