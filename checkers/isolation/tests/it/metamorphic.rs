//! Metamorphic tests: history transformations with a known effect on the levels.

use std::collections::BTreeMap;

use duress_core::seed::Seed;
use duress_isolation::generate::{Options, generate};
use duress_isolation::notation::{Note, Noted, history};
use duress_isolation::{End, Kind, Level, Levels, Limits, Order, Report, check, verify};

use crate::random::{self, text};

fn report(kind: Kind, noted: &[Noted]) -> Option<Report> {
    Some(check(&history(kind, noted).ok()?, Limits::default(), false))
}

/// The parts of a report to compare: levels and anomaly counts.
fn said(report: &Report) -> (Levels, Levels, BTreeMap<String, usize>) {
    let counts = report.anomalies.iter().map(|anomaly| (anomaly.name(), anomaly.count));
    (report.holds, report.violated, counts.collect())
}

/// Transforms many small histories and compares the reports before and after.
fn compare(change: impl Fn(&mut Vec<Noted>) -> bool, fits: impl Fn(&Report, &Report) -> bool) {
    let mut changed = 0;
    for number in 0..3_000 {
        let before = random::noted(Seed(number));
        let mut after = before.clone();
        if !change(&mut after) {
            continue;
        }
        for kind in [Kind::ListAppend, Kind::Register] {
            let (Some(one), Some(other)) = (report(kind, &before), report(kind, &after)) else { continue };
            changed += 1;
            let told = || format!("{:?}\n{}becomes {:?}\n{}", said(&one), text(&before), said(&other), text(&after));
            assert!(fits(&one, &other), "history {number} of {kind:?}: {}", told());
        }
    }
    assert!(changed > 100, "only {changed} histories could be changed");
}

fn same(one: &Report, other: &Report) -> bool {
    said(one) == said(other)
}

fn levels(report: &Report) -> (Levels, Levels) {
    (report.holds, report.violated)
}

#[test]
fn names_dont_matter() {
    let renamed = |noted: &mut Vec<Noted>| {
        for noted in noted {
            noted.session = format!("other-{}", noted.session);
            for step in &mut noted.steps {
                let (Note::Write(key, _) | Note::Read(key, _)) = step;
                *key = match key.as_str() {
                    "x" => "z".into(),
                    "z" => "x".into(),
                    other => format!("{other}{other}"),
                };
                match step {
                    Note::Write(_, value) => *value = 1_000 - *value,
                    Note::Read(_, values) => values.iter_mut().for_each(|value| *value = 1_000 - *value),
                }
            }
        }
        true
    };
    compare(renamed, same);
}

#[test]
fn split_sessions_violate_less() {
    let split = |noted: &mut Vec<Noted>| {
        noted.iter_mut().enumerate().for_each(|(at, noted)| noted.session = format!("s{at}"));
        true
    };
    compare(split, |one, other| {
        Level::ALL.into_iter().all(|level| match level.order() {
            // Real-time order implies session order, and the other levels ignore sessions.
            Order::Free | Order::RealTime => {
                other.holds.has(level) == one.holds.has(level) && other.violated.has(level) == one.violated.has(level)
            }
            Order::Session => other.holds.has(level) || !one.holds.has(level),
        })
    });
}

#[test]
fn who_may_have_happened_and_was_not_seen_doesnt_matter() {
    let dropped = |noted: &mut Vec<Noted>| {
        let values = |noted: &Noted| {
            let values = noted.steps.iter().filter_map(|step| match step {
                Note::Write(_, value) => Some(*value),
                Note::Read(..) => None,
            });
            values.collect::<Vec<i64>>()
        };
        let seen: Vec<i64> = noted
            .iter()
            .flat_map(|noted| &noted.steps)
            .flat_map(|step| match step {
                Note::Read(_, values) => values.clone(),
                Note::Write(..) => Vec::new(),
            })
            .collect();
        let unseen = |noted: &Noted| values(noted).iter().all(|value| !seen.contains(value));
        let found = noted.iter().position(|noted| noted.outcome == End::Unknown && unseen(noted));
        found.map(|at| noted.remove(at)).is_some() && !noted.is_empty()
    };
    compare(dropped, same);
}

#[test]
fn reading_once_more_doesnt_matter() {
    let again = |noted: &mut Vec<Noted>| {
        let found = noted.iter_mut().filter(|noted| noted.outcome == End::Committed).find_map(|noted| {
            let at = noted.steps.iter().position(|step| matches!(step, Note::Read(..)))?;
            noted.steps.insert(at, noted.steps[at].clone());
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
        for kind in [Kind::ListAppend, Kind::Register] {
            let options = Options { kind, level, transactions: 150, aborted: 0.05, ..Options::default() };
            let options = Options { indeterminate: 0.05, skew: f64::from(seed % 3) * 0.6, ..options };
            let generated = generate(Seed(u64::from(seed)), &options).expect("such a history can be made");
            let report = check(&generated.history, Limits::default(), false);
            assert!(report.holds.has(level), "{level} of {kind:?}, seed {seed}: {:?}", report.anomalies);
            for level in Level::ALL {
                let (above, below) = (level.implying(), level.implied());
                assert!(!report.violated.has(level) || above.iter().all(|above| report.violated.has(above)), "{level}");
                assert!(!report.holds.has(level) || below.iter().all(|below| report.holds.has(below)), "{level}");
            }
        }
    }
}

#[test]
fn commit_timestamps_tell_as_much_of_registers_as_lists_do() {
    for seed in 0..30 {
        let level = [Level::SnapshotIsolation, Level::ReadCommitted][seed as usize % 2];
        let judged = |kind, commits| {
            let options = Options { kind, level, commits, transactions: 60, keys: 4, clients: 5, ..Options::default() };
            let history = generate(Seed(seed), &options).expect("such a history can be made").history;
            let report = check(&history, Limits::default(), false);
            for anomaly in &report.anomalies {
                assert_eq!(verify(&history, anomaly), Ok(()), "seed {seed}, {kind:?}: {anomaly:?}");
            }
            report
        };
        let (lists, registers) = (judged(Kind::ListAppend, true), judged(Kind::Register, true));
        assert_eq!(registers.holds.or(registers.violated), Levels::ALL, "seed {seed}");
        for level in Level::ALL {
            // A list read observes more transactions than a register read, which matters only to the views.
            let same = lists.holds.has(level) == registers.holds.has(level);
            let stricter = crate::views::VIEWS.contains(&level) && lists.violated.has(level);
            assert!(same || stricter, "seed {seed}, {level}: {:?} {:?}", lists.anomalies, registers.anomalies);
        }
        let guessed = judged(Kind::Register, false);
        assert!(guessed.violated.iter().all(|level| registers.violated.has(level)), "seed {seed}");
    }
}
