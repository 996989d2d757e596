//! The online checker agrees with the naive search after every event, and its memory does not grow with the history.

use duress_checker_api::{Budget, RegisterOp};
use duress_core::history::registers::{Action, History, Operation, PENDING};
use duress_core::seed::Seed;
use duress_linearizability::engine::online::{Online, State, Violation};
use duress_synth::{RegisterAnomaly, RegisterOptions, registers};

/// How an operation without a return ends.
#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    /// The operation never completes.
    Never,
    /// The operation becomes indeterminate at this event.
    Info(u32),
    /// The operation fails at this event.
    Fail(u32),
}

fn invocation(action: Action) -> Option<RegisterOp<u32>> {
    match action {
        Action::Read(_) => Some(RegisterOp::Read),
        Action::Write(to) => Some(RegisterOp::Write(to)),
        Action::Cas { from, to } => Some(RegisterOp::Cas { from, to }),
        Action::Differs(_) => None,
    }
}

fn read_result(action: Action) -> Option<u32> {
    match action {
        Action::Read(value) => Some(value),
        _ => None,
    }
}

/// Whether the prefix up to an event is linearizable.
fn is_prefix_linearizable(history: &History, ends: &[End], now: u32) -> bool {
    let alive = history.operations.iter().zip(ends).filter(|(_, end)| !matches!(end, End::Fail(at) if *at <= now));
    let operations = alive.map(|(operation, _)| *operation).collect();
    super::is_linearizable(&super::prefix(&History { operations, ..*history }, now))
}

#[test]
fn every_prefix_agrees_with_naive_search() {
    let mut violations = 0;
    for seed in 0..super::histories() / 4 {
        let mut history = super::tiny(Seed(seed));
        history.operations.retain(|operation| !matches!(operation.action, Action::Differs(_)));
        let draw = |field, n: usize, below| Seed(seed).decide(&[field, n as u64]).below(below) as u32;
        let mut ends = Vec::new();
        // (position, operation, is completion)
        let mut events: Vec<(u32, usize, bool)> = Vec::new();
        for (n, operation) in history.operations.iter_mut().enumerate() {
            // Leave room for completions between the positions.
            operation.invoked *= 16;
            let later = operation.invoked + 1 + draw(100, n, 80) / 16 * 16 + n as u32;
            let end = match draw(101, n, 3) {
                0 => End::Never,
                1 => End::Info(later),
                _ => End::Fail(later),
            };
            ends.push(if operation.returned == PENDING { end } else { End::Never });
            events.push((operation.invoked, n, false));
            if operation.returned != PENDING {
                operation.returned *= 16;
                events.push((operation.returned, n, true));
            } else if let End::Info(at) | End::Fail(at) = end {
                events.push((at, n, true));
            }
        }
        events.sort_unstable();
        let mut online = Online::new(0, Budget::default());
        let mut violated = None;
        for (position, n, is_end) in events {
            let Operation { action, returned, .. } = history.operations[n];
            let found = match (is_end, ends[n]) {
                (false, _) => {
                    online.invoke(n as u64, 0, invocation(action).expect("mismatches were filtered out"));
                    None
                }
                (true, End::Info(_)) => {
                    online.info(n as u64);
                    None
                }
                (true, End::Fail(_)) => online.fail(n as u64),
                (true, End::Never) => {
                    assert_ne!(returned, PENDING);
                    online.ok(n as u64, read_result(action))
                }
            };
            violated = violated.or(found);
            let expected = is_prefix_linearizable(&history, &ends, position);
            assert_eq!(violated.is_none(), expected, "seed {seed} at {position}: {ends:?} {history:#?}");
            let state = violated.map_or(State::Valid, State::Invalid);
            assert_eq!(online.state(0), state, "seed {seed} at {position}: {ends:?} {history:#?}");
        }
        violations += u64::from(violated.is_some());
    }
    assert!(violations > super::histories() / 40 && violations < super::histories() / 5, "{violations}");
}

/// Feeds a generated history. Returns the first violation, the peak memory and the checker.
fn feed(history: &History) -> (Option<Violation>, usize, Online) {
    let mut events: Vec<(u32, usize)> = Vec::new();
    for (n, operation) in history.operations.iter().enumerate() {
        events.push((operation.invoked, n));
        events.extend(Some((operation.returned, n)).filter(|_| operation.returned != PENDING));
    }
    events.sort_unstable();
    let mut online = Online::new(0, Budget::default());
    let mut violation = None;
    let mut peak = 0;
    for (at, (position, n)) in events.into_iter().enumerate() {
        let Operation { key, action, invoked, returned } = history.operations[n];
        if position == invoked {
            online.invoke(n as u64, key, invocation(action).expect("the generator produces no mismatches"));
            if returned == PENDING {
                online.info(n as u64);
            }
        } else {
            violation = violation.or(online.ok(n as u64, read_result(action)));
        }
        if at % 1000 == 0 {
            peak = peak.max(online.bytes());
        }
    }
    (violation, peak, online)
}

#[test]
fn memory_is_independent_of_history_length() {
    for values in [None, Some(5)] {
        let peak = [20_000, 200_000].map(|operations| {
            let options = RegisterOptions { operations, values, keys: 3, clients: 8, ..RegisterOptions::default() };
            let (violation, peak, online) = feed(&registers(Seed(7), &options).history);
            assert_eq!((violation, online.undecided().count(), online.unchecked()), (None, 0, 0), "{values:?}");
            peak
        });
        assert!(peak[1] < 1 << 20 && peak[1] < peak[0] * 2, "{values:?}: {peak:?} bytes");
    }
}

#[test]
fn reports_first_violation_immediately() {
    for seed in 0..50 {
        let anomaly = Some(RegisterAnomaly::StaleRead);
        let options = RegisterOptions {
            values: None,
            cas: 0.0,
            keys: 4,
            operations: 2_000,
            anomaly,
            ..RegisterOptions::default()
        };
        let generated = registers(Seed(seed), &options);
        let Some(planted) = generated.planted else { continue };
        let (violation, _, online) = feed(&generated.history);
        let expected = Violation { key: generated.history.operations[planted].key, operation: planted as u64 };
        assert_eq!(violation, Some(expected), "seed {seed}");
        assert_eq!(online.state(expected.key), State::Invalid(expected), "seed {seed}");
    }
}

#[test]
fn excess_concurrency_is_undecided_until_key_is_retired() {
    let mut online = Online::new(0, Budget { memory_bytes: 100_000, ..Budget::default() });
    for process in 0..300 {
        online.invoke(process, 1, RegisterOp::Write(process as u32 % 4));
    }
    assert_eq!(online.state(1), State::Undecided);
    assert_eq!(online.undecided().collect::<Vec<_>>(), [1]);
    online.retire(1);
    assert_eq!(online.state(1), State::Valid);
}

#[test]
fn read_spanning_too_many_events_is_unchecked() {
    let mut online = Online::new(0, Budget::default());
    online.invoke(1_000, 2, RegisterOp::Read);
    for n in 0..20_000 {
        online.invoke(1_001, 2, RegisterOp::Write(n));
        assert_eq!(online.ok(1_001, None), None);
    }
    assert_eq!(online.ok(1_000, Some(u32::MAX)), None);
    assert_eq!(online.unchecked(), 1);
}
