//! The engine against naive searches, on very many tiny histories; and its certificates against
//! the independent verifier. `DURESS_FUZZ` sets how many histories.

mod online;

use duress_checker_api::{Budget, Limit, RegisterOp};
use duress_core::history::registers::{Action, History, Operation, PENDING};
use duress_core::seed::Seed;
use duress_linearizability::engine::verify::{Flaw, verify};
use duress_linearizability::engine::{self, KeySearch, Method};
use duress_linearizability::models::register::{Register, RegisterRet};
use duress_linearizability::search::{Entry, Outcome, wgl};
use duress_synth::{Label, RegisterAnomaly, RegisterOptions, registers};

/// Generates a tiny history. Two thirds have random results. The rest come from a real register, and a third of those
/// have one corrupted result.
fn tiny(seed: Seed) -> History {
    let draw = |key: &[u64], below: u64| seed.decide(key).below(below);
    let count = 2 + draw(&[0], 8) as usize;
    let values = 1 + draw(&[1], 4);
    let pending_share = [0, 1, 3, 6][draw(&[2], 4) as usize];
    let (reads, writes) = [(4, 8), (2, 8), (5, 10), (3, 5)][draw(&[3], 4) as usize];
    let unique = draw(&[4], 6) == 0;
    let spread = 2 + draw(&[5], 8);
    // Intervals: random moments, near each other for small spreads.
    let mut moments: Vec<(u64, usize, bool)> = Vec::new();
    for i in 0..count {
        let n = i as u64;
        let start = draw(&[10, n], count as u64 * 3);
        moments.push((start * 100 + draw(&[11, n], 100), i, false));
        moments.push(((start + draw(&[12, n], spread)) * 100 + 100 + draw(&[13, n], 100), i, true));
    }
    moments.sort_unstable();
    let mut positions = vec![(0, 0); count];
    for (position, (_, i, end)) in moments.iter().enumerate() {
        *(if *end { &mut positions[*i].1 } else { &mut positions[*i].0 }) = position as u32;
    }
    let mut operations: Vec<Operation> = Vec::new();
    for (i, (invoked, returned)) in positions.iter().enumerate() {
        let n = i as u64;
        let value = |field| draw(&[field, n], values) as u32;
        let action = match draw(&[20, n], 10) {
            x if x < reads => Action::Read(if unique { draw(&[21, n], count as u64) as u32 } else { value(21) }),
            x if x < writes || unique => Action::Write(if unique { n as u32 + 1 } else { value(22) }),
            9 if draw(&[25, n], 3) == 0 => Action::Differs(value(23)),
            _ => Action::Cas { from: value(23), to: value(24) },
        };
        let pending = draw(&[26, n], 10) < pending_share;
        operations.push(Operation {
            key: 0,
            action,
            invoked: *invoked,
            returned: if pending { PENDING } else { *returned },
        });
    }
    if draw(&[6], 3) == 0 {
        answer(seed, &mut operations);
        if draw(&[7], 3) == 0 {
            let victim = draw(&[8], count as u64) as usize;
            if let Action::Read(value) = &mut operations[victim].action {
                *value = (*value + 1) % values as u32;
            }
        }
    }
    History { operations, keys: 1, initial: 0 }
}

/// Gives the operations the results that a register would have, each at some moment in its span.
fn answer(seed: Seed, operations: &mut [Operation]) {
    let mut order: Vec<(u64, usize)> = Vec::new();
    for (i, op) in operations.iter().enumerate() {
        let end = if op.returned == PENDING { op.invoked + 12 } else { op.returned };
        let moment = u64::from(op.invoked) * 64 + seed.decide(&[30, i as u64]).below(u64::from(end - op.invoked) * 64);
        order.push((moment, i));
    }
    order.sort_unstable();
    let mut current = 0;
    for (_, i) in order {
        match &mut operations[i].action {
            Action::Read(value) => *value = current,
            Action::Write(value) => current = *value,
            Action::Cas { from, to } => {
                *from = current;
                current = *to;
            }
            Action::Differs(value) if *value == current => *value += 1,
            Action::Differs(_) => {}
        }
    }
}

/// Tries every order of every subset that has all operations that returned. Remembers nothing but
/// dead ends (the operations left and the value).
fn naive(operations: &[Operation], current: u32, left: u32, dead: &mut Vec<(u32, u32)>) -> bool {
    let all = || (0..operations.len()).filter(move |i| left & (1 << i) != 0);
    let Some(first_return) = all().map(|i| operations[i].returned).filter(|at| *at != PENDING).min() else {
        return true;
    };
    if dead.contains(&(current, left)) {
        return false;
    }
    for i in all().filter(|i| operations[*i].invoked < first_return) {
        let after = match operations[i].action {
            Action::Read(value) if value == current => current,
            Action::Differs(value) if value != current => current,
            Action::Write(value) => value,
            Action::Cas { from, to } if from == current => to,
            _ => continue,
        };
        if naive(operations, after, left & !(1 << i), dead) {
            return true;
        }
    }
    dead.push((current, left));
    false
}

fn is_linearizable(operations: &[Operation]) -> bool {
    naive(operations, 0, (1 << operations.len()) - 1, &mut Vec::new())
}

/// The prefix up to a return, with in-flight operations marked pending.
fn prefix(history: &History, last: u32) -> Vec<Operation> {
    let before = history.operations.iter().filter(|op| op.invoked < last);
    let cut = before.map(|op| Operation { returned: if op.returned > last { PENDING } else { op.returned }, ..*op });
    cut.filter(|op| op.returned != PENDING || matches!(op.action, Action::Write(_) | Action::Cas { .. })).collect()
}

/// The failing operation, if the history is not linearizable.
fn stuck(answer: &engine::KeyAnswer) -> Option<usize> {
    match answer.outcome {
        Outcome::Linearizable { .. } => None,
        Outcome::NotLinearizable { stuck } => Some(stuck),
        Outcome::Unknown { .. } => panic!("{answer:?}"),
    }
}

fn histories() -> u64 {
    std::env::var("DURESS_FUZZ").ok().and_then(|n| n.parse().ok()).unwrap_or(200_000)
}

#[test]
fn the_engine_agrees_with_the_naive_search() {
    let mut by_method = std::collections::BTreeMap::new();
    let first = std::env::var("DURESS_FUZZ_FROM").ok().and_then(|n| n.parse().ok()).unwrap_or(0);
    for seed in first..first + histories() {
        let history = tiny(Seed(seed));
        let expected = is_linearizable(&history.operations);
        let answer = &engine::check(&history, &Budget::default(), true)[0];
        *by_method.entry((answer.method, expected)).or_insert(0u64) += 1;
        match &answer.outcome {
            Outcome::Linearizable { order } => {
                assert!(expected, "seed {seed}: there is no order: {answer:?} {history:#?}");
                assert_eq!(verify(&history, 0, order), Ok(()), "seed {seed}: {answer:?} {history:#?}");
            }
            Outcome::NotLinearizable { stuck } => {
                assert!(!expected, "seed {seed}: there is an order: {answer:?} {history:#?}");
                let end = history.operations[*stuck].returned;
                assert!(!is_linearizable(&prefix(&history, end)), "seed {seed}: {answer:?} {history:#?}");
                if answer.method != Method::Refutation {
                    assert!(is_linearizable(&prefix(&history, end - 1)), "seed {seed}: {answer:?} {history:#?}");
                }
            }
            Outcome::Unknown { .. } => panic!("seed {seed}: {answer:?} {history:#?}"),
        }
        let quick = &engine::check(&history, &Budget::default(), false)[0];
        assert_eq!(stuck(quick), stuck(answer), "seed {seed}: {quick:?} {history:#?}");
        *by_method.entry((quick.method, expected)).or_insert(0u64) += u64::from(quick.method != answer.method);
    }
    println!("{by_method:?}");
    for method in [Method::Zones, Method::Dive, Method::Configurations] {
        assert!(by_method.get(&(method, true)).is_some_and(|n| *n > histories() / 100), "{by_method:?}");
    }
    for method in [Method::Refutation, Method::Configurations] {
        assert!(by_method.get(&(method, false)).is_some_and(|n| *n > histories() / 100), "{by_method:?}");
    }
}

type RegisterEntry = Entry<RegisterOp<u32>, RegisterRet<u32>>;

fn entries(history: &History) -> Vec<RegisterEntry> {
    let entry = |op: &Operation| {
        let (register_op, ret) = match op.action {
            Action::Read(value) => (RegisterOp::Read, RegisterRet::Value(value)),
            Action::Write(value) => (RegisterOp::Write(value), RegisterRet::Done),
            Action::Cas { from, to } => (RegisterOp::Cas { from, to }, RegisterRet::Done),
            Action::Differs(from) => (RegisterOp::Cas { from, to: 0 }, RegisterRet::Mismatch),
        };
        let passive = matches!(op.action, Action::Read(_) | Action::Differs(_));
        let returned = (op.returned != PENDING).then_some((u64::from(op.returned), ret));
        Entry { op: register_op, invoked: op.invoked.into(), returned, passive }
    };
    let known = |op: &&Operation| op.returned != PENDING || !matches!(op.action, Action::Differs(_));
    history.operations.iter().filter(known).map(entry).collect()
}

#[test]
fn the_engine_agrees_with_the_general_search() {
    for seed in 0..histories() / 20 {
        let entries = entries(&tiny(Seed(seed)));
        let oracle = wgl::search(Register(0), &entries, &Budget::default());
        let found = engine::search(0, &entries, &Budget::default());
        let same = match (&oracle, &found) {
            (Outcome::Linearizable { .. }, Outcome::Linearizable { .. }) => true,
            // Direct refutation reports the first impossible value, which may come after the first failure.
            (Outcome::NotLinearizable { stuck: a }, Outcome::NotLinearizable { stuck: b }) => {
                entries[*a].returned.as_ref().map(|r| r.0) <= entries[*b].returned.as_ref().map(|r| r.0)
            }
            _ => false,
        };
        assert!(same, "seed {seed}: {oracle:?} {found:?} {entries:#?}");
    }
}

#[test]
fn verdicts_match_generated_labels() {
    let mut labels = std::collections::BTreeMap::new();
    for seed in 0..600 {
        let draw = |field, below| Seed(seed).decide(&[field]).below(below);
        let options = RegisterOptions {
            operations: 20 + draw(0, 300) as u32,
            clients: 1 + draw(1, 8) as u32,
            keys: 1 + draw(2, 4) as u32,
            values: [None, Some(3), Some(5)][draw(3, 3) as usize],
            cas: [0.0, 0.3][draw(4, 2) as usize],
            indeterminate: [0.0, 0.02, 0.1][draw(5, 3) as usize],
            failed: [0.0, 0.1][draw(6, 2) as usize],
            anomaly: [
                None,
                Some(RegisterAnomaly::StaleRead),
                Some(RegisterAnomaly::LostWrite),
                Some(RegisterAnomaly::Phantom),
            ][draw(7, 4) as usize],
        };
        let generated = registers(Seed(seed), &options);
        assert_eq!(generated, registers(Seed(seed), &options), "a history is a function of the seed");
        let answers = engine::check(&generated.history, &Budget::default(), true);
        for (key, answer) in answers.iter().enumerate() {
            if let Outcome::Linearizable { order } = &answer.outcome {
                assert_eq!(verify(&generated.history, key as u32, order), Ok(()), "seed {seed}: {options:?}");
            }
        }
        assert!(answers.iter().all(|a| !matches!(a.outcome, Outcome::Unknown { .. })), "seed {seed}: {options:?}");
        let valid = answers.iter().all(|a| matches!(a.outcome, Outcome::Linearizable { .. }));
        match generated.label {
            Label::Valid => assert!(valid, "seed {seed}: {options:?} {answers:?}"),
            Label::Invalid => assert!(!valid, "seed {seed}: {options:?}"),
            Label::Perhaps => {}
        }
        *labels.entry((format!("{:?}", options.anomaly), valid)).or_insert(0) += 1;
    }
    for anomaly in [RegisterAnomaly::StaleRead, RegisterAnomaly::LostWrite, RegisterAnomaly::Phantom] {
        assert!(labels.get(&(format!("{:?}", Some(anomaly)), false)).is_some_and(|n| *n > 20), "{labels:?}");
    }
}

/// Writes in progress all at once, then reads that see some of them, one after the other.
fn concurrent_writes(writes: u32, reads: &[u32]) -> History {
    let mut operations: Vec<Operation> = (0..writes)
        .map(|i| Operation { key: 0, action: Action::Write(i + 1), invoked: i, returned: 100_000 + i })
        .collect();
    for (i, value) in reads.iter().enumerate() {
        let invoked = writes + 2 * i as u32;
        operations.push(Operation { key: 0, action: Action::Read(*value), invoked, returned: invoked + 1 });
    }
    // A mismatch disables the zones method.
    operations.push(Operation { key: 0, action: Action::Differs(u32::MAX), invoked: 200_000, returned: 200_001 });
    History { operations, keys: 1, initial: 0 }
}

#[test]
fn handles_concurrency_beyond_one_mask_word() {
    for (writes, method) in [
        (60, Method::Configurations),
        (100, Method::Configurations),
        (200, Method::Configurations),
        (300, Method::Configurations),
        (1_100, Method::WingGongLowe),
    ] {
        // The general search takes too long for more.
        let reads: &[u32] = if method == Method::WingGongLowe { &[1] } else { &[writes, 3, 50] };
        let history = concurrent_writes(writes, reads);
        let answer = &engine::check(&history, &Budget::default(), true)[0];
        assert_eq!(answer.method, method, "{writes}");
        let Outcome::Linearizable { order } = &answer.outcome else { panic!("{writes}: {answer:?}") };
        assert_eq!(verify(&history, 0, order), Ok(()), "{writes}");
        if method == Method::Configurations {
            let history = concurrent_writes(writes, &[writes, 3, writes]);
            let outcome = &engine::check(&history, &Budget::default(), true)[0].outcome;
            assert_eq!(*outcome, Outcome::NotLinearizable { stuck: writes as usize + 2 }, "{writes}");
        }
    }
}

#[test]
fn a_budget_that_runs_out_is_unknown() {
    // Pairs of writes and reads, all at once: the search has to visit every subset.
    let mut operations = Vec::new();
    for i in 0..24 {
        operations.push(Operation {
            key: 0,
            action: Action::Cas { from: i % 4, to: (i + 1) % 4 },
            invoked: i,
            returned: 1000 + i,
        });
        operations.push(Operation { key: 0, action: Action::Write(i % 5), invoked: 100 + i, returned: 2000 + i });
        operations.push(Operation { key: 0, action: Action::Write(i % 3), invoked: 200 + i, returned: PENDING });
    }
    operations.push(Operation { key: 0, action: Action::Read(4), invoked: 900, returned: 950 });
    // Certification forces the forward search.
    let history = History { operations, keys: 1, initial: 0 };
    let none = Budget { time: std::time::Duration::ZERO, ..Budget::default() };
    let answer = &engine::check(&history, &none, true)[0];
    assert!(matches!(answer.outcome, Outcome::Unknown { limit: Limit::Time, .. }), "{answer:?}");
    let small = Budget { memory_bytes: 100_000, ..Budget::default() };
    let answer = &engine::check(&history, &small, true)[0];
    assert!(matches!(answer.outcome, Outcome::Unknown { limit: Limit::Memory, .. }), "{answer:?}");
}

#[test]
fn resumes_after_budget_exhaustion() {
    let options = RegisterOptions { operations: 400, clients: 12, indeterminate: 0.05, ..RegisterOptions::default() };
    for seed in 0..20 {
        let anomaly = [None, Some(RegisterAnomaly::StaleRead)][seed as usize % 2];
        let history = registers(Seed(seed), &RegisterOptions { anomaly, ..options.clone() }).history;
        let whole = &engine::check(&history, &Budget::default(), true)[0];
        let mut search = KeySearch::new(&history, 0, true);
        let mut memory_bytes = 1;
        let mut rounds = 0;
        let mut furthest = 0;
        let answer = loop {
            let budget = Budget { memory_bytes, ..Budget::default() };
            let answer = search.resume(&budget).clone();
            let Outcome::Unknown { valid_up_to, limit } = answer.outcome else { break answer };
            assert_eq!(limit, Limit::Memory);
            assert!(valid_up_to >= furthest, "seed {seed}");
            furthest = valid_up_to;
            memory_bytes += memory_bytes / 4 + 1_000;
            rounds += 1;
        };
        assert!(rounds > 1, "seed {seed}: the memory limit was never reached");
        assert_eq!(&answer, whole, "seed {seed}");
    }
}

/// Certification forces the forward search, which serves as the reference.
#[test]
fn depth_first_agrees_under_high_concurrency() {
    let mut depth_first = 0;
    for seed in 0..60 {
        let anomaly = [None, Some(RegisterAnomaly::StaleRead)][seed as usize % 2];
        let indeterminate = [0.03, 0.06, 0.1][seed as usize % 3];
        let options = RegisterOptions {
            operations: 200,
            clients: 24,
            values: Some(5),
            indeterminate,
            anomaly,
            ..RegisterOptions::default()
        };
        let history = registers(Seed(seed), &options).history;
        let [forward, either] =
            [true, false].map(|certify| engine::check(&history, &Budget::default(), certify).remove(0));
        assert_eq!(stuck(&forward), stuck(&either), "seed {seed}");
        depth_first += u32::from(either.method == Method::Dive);
    }
    assert!(depth_first > 30, "{depth_first}");
}

/// The histories are long enough to discard choice points and to start windows among in-flight operations.
#[test]
fn heuristics_agree_with_forward_search() {
    let mut depth_first = 0;
    let mut invalid = 0;
    for seed in 0..histories() / 20 {
        let draw = |key, below: usize| Seed(seed).decide(&[key]).below(below as u64) as usize;
        let clients = 2 + draw(0, 6) as u32;
        let values = [Some(3), Some(8), Some(40), None][draw(1, 4)];
        let indeterminate = [0.0, 0.0, 0.02][draw(2, 3)];
        let options = RegisterOptions { operations: 300, clients, values, indeterminate, ..RegisterOptions::default() };
        let mut history = registers(Seed(seed), &options).history;
        for damage in 1..=draw(3, 4) as u64 {
            let victim = 150 + draw(10 * damage, 150);
            let (Action::Read(value) | Action::Write(value) | Action::Cas { to: value, .. } | Action::Differs(value)) =
                history.operations[victim - draw(10 * damage + 1, 20)].action;
            history.operations[victim].action =
                [Action::Read, Action::Write, Action::Differs][draw(10 * damage + 2, 3)](value);
        }
        let [exact, quick] =
            [true, false].map(|certify| engine::check(&history, &Budget::default(), certify).remove(0));
        assert_eq!(stuck(&quick), stuck(&exact), "seed {seed}");
        depth_first += u64::from(quick.method == Method::Dive);
        invalid += u64::from(quick.method == Method::Window);
    }
    assert!(depth_first.min(invalid) > histories() / 100, "{depth_first} decided depth-first, {invalid} invalid");
}

/// With twenty clients, the forward search takes a hundred times as long.
#[test]
fn contended_register_avoids_full_search() {
    let options = RegisterOptions { operations: 20_000, clients: 20, values: Some(5), ..RegisterOptions::default() };
    let mut history = registers(Seed(1), &options).history;
    assert_eq!(engine::check(&history, &Budget::default(), false)[0].method, Method::Dive);
    // A violation long after the concurrent section needs no full search either.
    let end = 2 * history.operations.len() as u32;
    let alone = (0..400).map(|at| Action::Write(at % 2)).chain([Action::Read(0)]).zip((end..).step_by(2));
    history.operations.extend(alone.map(|(action, at)| Operation { key: 0, action, invoked: at, returned: at + 1 }));
    let answer = &engine::check(&history, &Budget::default(), false)[0];
    assert_eq!((stuck(answer), answer.method), (Some(history.operations.len() - 1), Method::Window));
}

#[test]
fn result_is_independent_of_thread_count() {
    let options = RegisterOptions {
        operations: 5_000,
        keys: 20,
        anomaly: Some(RegisterAnomaly::StaleRead),
        ..RegisterOptions::default()
    };
    let history = registers(Seed(1), &options).history;
    let with = |threads| {
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().expect("the thread pool starts");
        pool.install(|| engine::check(&history, &Budget::default(), true))
    };
    assert_eq!(with(1), with(4));
}

#[test]
fn verifier_rejects_invalid_orders() {
    let op = |action, invoked, returned| Operation { key: 0, action, invoked, returned };
    let operations = vec![op(Action::Write(1), 0, 1), op(Action::Read(1), 2, 3), op(Action::Write(2), 4, PENDING)];
    let history = History { operations, keys: 1, initial: 0 };
    assert_eq!(verify(&history, 0, &[0, 1]), Ok(()));
    assert_eq!(verify(&history, 0, &[0, 1, 2]), Ok(()));
    assert_eq!(verify(&history, 0, &[0]), Err(Flaw::Missing(1)));
    assert_eq!(verify(&history, 0, &[0, 0, 1]), Err(Flaw::Stray(0)));
    assert_eq!(verify(&history, 0, &[0, 1, 7]), Err(Flaw::Stray(7)));
    assert_eq!(verify(&history, 0, &[1, 0]), Err(Flaw::Result(1)));
    assert_eq!(verify(&history, 0, &[2, 0, 1]), Err(Flaw::Late(0)));
}

/// Tracking every combination of the timed-out operations would exceed the budget.
#[test]
fn a_long_history_with_many_timeouts_needs_little_memory() {
    let options = RegisterOptions { operations: 30_000, clients: 10, indeterminate: 0.1, ..RegisterOptions::default() };
    let budget = Budget { memory_bytes: 4 << 20, ..Budget::default() };
    let answer = engine::check(&registers(Seed(1), &options).history, &budget, false).remove(0);
    assert_eq!(answer.outcome, Outcome::Linearizable { order: Vec::new() });
}
