//! The levels below snapshot isolation: known cases, and random histories that separate these levels.

use std::collections::BTreeSet;
use std::time::Instant;

use duress_core::history::{Outcome, transactions};
use duress_core::seed::Seed;
use duress_isolation::Level::{self, *};
use duress_isolation::notation::{ParsedStep, ParsedTransaction, history, parse};
use duress_isolation::{
    Levels, Limits, Phenomenon, TransactionHistory, TransactionKind, TransactionOutcome, check, read_numbers,
};

use crate::oracle;
use crate::random::{self, text};

/// The levels that [`TransactionHistory::verify_level`] decides.
pub(crate) const VIEWS: [Level; 5] =
    [MonotonicAtomicView, ReadAtomic, SessionMonotonicAtomicView, SessionReadAtomic, Causal];

/// [`crate::agree`], and the same comparison for the fast path and the verifier.
fn agree(history: &TransactionHistory) -> Result<Levels, String> {
    let truth = oracle::levels(history);
    for level in VIEWS.into_iter().chain([ReadCommitted, CursorStability]) {
        if history.satisfies(level, None) != truth.contains(level) {
            return Err(format!("{level}: the fast path disagrees with the definition, {}", truth.contains(level)));
        }
    }
    // The verifier of the views takes read committed for granted.
    for level in VIEWS.into_iter().filter(|_| truth.contains(ReadCommitted)) {
        let verified = history.verify_level(level, None);
        if (verified == Ok(true)) != truth.contains(level) {
            return Err(format!("{level}: the verifier disagrees with the definition: {verified:?}"));
        }
    }
    crate::agree(history)
}

/// A history with one line per transaction, all concurrent and each in a session of its own.
fn concurrent(kind: TransactionKind, transactions: &[&str]) -> TransactionHistory {
    let line = |(at, steps)| format!("s{at} {at}-{}: {steps}\n", 100 + at);
    history(kind, &parse(&transactions.iter().enumerate().map(line).collect::<String>()).unwrap()).unwrap()
}

#[test]
fn every_element_of_a_list_is_observed() {
    let cases: [(&[&str], Level); 7] = [
        (&["x+1 y+1", "x+2", "x=[1 2] y=[]"], MonotonicAtomicView),
        (&["x+1 y+1", "x+2", "y=[] x=[1 2]"], ReadAtomic),
        (&["x+1 y+1", "x+2 x=[1 2] y=[]"], MonotonicAtomicView),
        (&["x+1 y+1", "y=[] x+2 x=[1 2]"], ReadAtomic),
        (&["y+0", "x+1 y+1", "x+2", "x=[1 2] y=[0]"], MonotonicAtomicView),
        (&["x+1 y+1", "x+2", "x=[1 2] z+1", "z=[1] y=[]"], Causal),
        (&["x+1 y+1", "x+2 x=[1 2] z+1", "z=[1] y=[]"], Causal),
    ];
    for (transactions, level) in cases {
        let history = concurrent(TransactionKind::ListAppend, transactions);
        assert_eq!(agree(&history), Ok(Levels::default()), "{transactions:?}");
        let violated = check(&history, Limits::default(), false).violated;
        assert_eq!(VIEWS.into_iter().find(|view| violated.contains(*view)), Some(level), "{transactions:?}");
    }
}

#[test]
fn overwriting_each_others_register_writes_is_g0() {
    let cases: [(&[&str], bool); 7] = [
        (&["a+1 b=[2] b+1", "b+2 a=[1] a+2"], true),
        (&["a+1 c=[3] c+1", "b+2 a=[1] a+2", "c+3 b=[2] b+3"], true),
        // The overwritten version need not be the last one read, nor read before the first write.
        (&["a+1 b=[2] b=[3] b+1", "b+2 a=[1] a+2", "b+3"], true),
        (&["a+1 b+0 b=[2] b+1", "b+2 a=[1] a+2"], true),
        // Circular information flow without a write cycle.
        (&["a+1 b=[2]", "b+2 a=[1] a+2"], false),
        // A read after the write may be stale, and an intermediate version has no place in the order.
        (&["a+1 b+1 b=[2]", "b+2 a=[1] a+2"], false),
        (&["a+1 b=[2] b+1", "b+2 a=[1] a+2 b+3"], false),
    ];
    for (transactions, g0) in cases {
        let history = concurrent(TransactionKind::Register, transactions);
        assert_eq!(agree(&history), Ok(Levels::default()), "{transactions:?}");
        let report = check(&history, Limits::default(), false);
        assert_eq!(report.anomalies.iter().any(|anomaly| anomaly.phenomenon == Phenomenon::G0), g0, "{transactions:?}");
        assert_eq!(report.violated.contains(ReadUncommitted), g0, "{transactions:?}");
    }
}

/// A read-committed history: transactions commit in turn, and each read returns some earlier committed state.
/// One read in `freshness` is stale.
fn stale_reads(seed: Seed, transactions: u64, sessions: u64, freshness: u64) -> Vec<ParsedTransaction> {
    let mut draws = 0;
    let mut below = |bound: u64| {
        draws += 1;
        seed.decide(&[draws]).below(bound)
    };
    // Per key: its committed states, oldest first.
    let mut states = vec![vec![Vec::new()]; 3];
    let mut all = Vec::new();
    for number in 0..transactions as u32 {
        let mut own: Vec<Vec<i64>> = vec![Vec::new(); 3];
        let mut steps = Vec::new();
        for at in 0..1 + below(4) {
            let key = below(3) as usize;
            let name = ["x", "y", "z"][key].to_string();
            if below(2) == 0 {
                let value = i64::from(number) * 10 + at as i64;
                own[key].push(value);
                steps.push(ParsedStep::Write(name, value));
                continue;
            }
            let age = if own[key].is_empty() && below(freshness) == 0 { 1 + below(2) as usize } else { 0 };
            let state = &states[key][(states[key].len() - 1).saturating_sub(age)];
            steps.push(ParsedStep::Read(name, [&state[..], &own[key]].concat()));
        }
        for (states, own) in states.iter_mut().zip(own).filter(|(_, own)| !own.is_empty()) {
            states.push([&states[states.len() - 1][..], &own].concat());
        }
        let session = format!("s{}", below(sessions));
        let outcome = TransactionOutcome::Committed;
        all.push(ParsedTransaction { session, begin: number * 2, end: number * 2 + 1, outcome, steps });
    }
    all
}

#[test]
fn stale_reads_are_checked_by_definition() {
    for kind in [TransactionKind::ListAppend, TransactionKind::Register] {
        let mut weakest = BTreeSet::new();
        for seed in 0..1_000 {
            let noted = stale_reads(Seed(seed), 3 + seed % 3, 6, 2);
            let history = history(kind, &noted).unwrap();
            assert_eq!(agree(&history), Ok(Levels::default()), "{kind:?}\n{}", text(&noted));
            weakest.insert(VIEWS.into_iter().find(|level| !history.satisfies(*level, None)));
        }
        let expected = [None, Some(MonotonicAtomicView), Some(ReadAtomic), Some(SessionReadAtomic), Some(Causal)];
        assert!(expected.iter().all(|level| weakest.contains(level)), "{kind:?} reaches only {weakest:?}");
    }
}

#[test]
fn the_fast_path_and_the_verifier_agree_on_arbitrary_histories() {
    for noted in (0..1_000).map(|seed| random::noted(Seed(seed))) {
        for kind in [TransactionKind::ListAppend, TransactionKind::Register] {
            assert_eq!(agree(&history(kind, &noted).unwrap()).err(), None, "{kind:?}\n{}", text(&noted));
        }
    }
}

/// Too large for the oracle: more sessions than one vector clock holds, and hundreds of writes per key.
#[test]
fn the_verifier_agrees_on_long_histories() {
    for kind in [TransactionKind::ListAppend, TransactionKind::Register] {
        let mut verdicts = BTreeSet::new();
        for seed in 0..12 {
            let history = history(kind, &stale_reads(Seed(seed), 300, [5, 40][seed as usize % 2], 150)).unwrap();
            let holds = history.satisfies(Causal, None);
            assert_eq!(history.verify_level(Causal, None).is_ok(), holds, "{kind:?}, seed {seed}");
            verdicts.insert(holds);
        }
        assert_eq!(verdicts.len(), 2, "{kind:?}");
    }
}

#[test]
fn nothing_is_decided_after_the_deadline() {
    let history = concurrent(TransactionKind::ListAppend, &["x+1 y+1", "x=[1] y=[1]"]);
    for level in VIEWS {
        assert!(history.satisfies(level, None) && !history.satisfies(level, Some(Instant::now())), "{level}");
        assert_eq!(history.verify_level(level, Some(Instant::now())), Ok(false), "{level}");
    }
}

#[test]
fn versions_are_numbered_alike_for_any_spread_of_values() {
    let spreads: [fn(u32, u32) -> u32; 4] =
        [|_, n| 1 + n, |key, n| 1 + n * 4 + key, |key, n| 1 + n * 4 + key / 2, |key, n| u32::MAX - key - n * 1_000_000];
    for spread in spreads {
        let mut numbers = transactions::History { keys: (1..=4).collect(), ..Default::default() };
        // The last round only reads, so its values have no writer.
        for (round, key) in (0..9).flat_map(|round| (0..4).map(move |key| (round, key))) {
            let first = numbers.steps.len() as u32;
            let value = spread(key, round);
            let completed = transactions::OPEN;
            let outcome = Outcome::Ok;
            numbers.transactions.push(transactions::Transaction {
                process: 0,
                first,
                invoked: first,
                completed,
                outcome,
            });
            let steps = [transactions::StepAction::Write(value), transactions::StepAction::Read(value)];
            numbers
                .steps
                .extend(steps[usize::from(round == 8)..].iter().map(|what| transactions::Step { key, what: *what }));
        }
        let history = read_numbers(&numbers, TransactionKind::Register).unwrap().history;
        let writers: Vec<u32> = (0..32).chain([duress_isolation::NONE; 4]).collect();
        assert_eq!((history.writer, history.timed), (writers, false));
    }
}
