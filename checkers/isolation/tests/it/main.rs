//! Soundness and completeness of the checker against the definitions, on small histories.

mod exhaustive;
mod explanations;
mod key_orders;
mod metamorphic;
mod oracle;
mod random;
mod requests;
mod views;

use duress_isolation::notation::{history, parse};
use duress_isolation::{
    Level, Levels, Limits, PLANTED, Phenomenon, TransactionHistory, TransactionKind, check, check_levels, in_time,
    replay, verify,
};

/// Checks a history, verifies the evidence and compares the levels with the oracle. Returns the undecided levels, or
/// the disagreement.
fn agree(history: &TransactionHistory) -> Result<Levels, String> {
    let report = check(history, Limits::default(), true);
    for anomaly in &report.anomalies {
        let name = anomaly.name();
        verify(history, anomaly).map_err(|refuted| format!("{name} is refuted: {refuted:?} {anomaly:?}"))?;
    }
    if let Some(order) = &report.order {
        let refuted = |refuted| format!("the serial order is refuted: {refuted:?} {order:?}");
        replay(history, order).map_err(refuted)?;
        if report.holds.contains(Level::StrictSerializable) {
            in_time(history, order).map_err(refuted)?;
        }
    }
    // The cheaper check of a single weak level must agree.
    for level in [Level::ReadCommitted, Level::SessionReadAtomic, Level::Causal] {
        let alone = check_levels(history, Levels::single(level), Limits::default(), false);
        if alone.holds.contains(level) != report.holds.contains(level)
            || alone.violated.contains(level) != report.violated.contains(level)
        {
            return Err(format!("{level} by itself: {alone:?}"));
        }
    }
    let truth = oracle::levels(history);
    let mut open = Levels::default();
    for level in Level::ALL {
        let holds = report.holds.contains(level);
        let violated = report.violated.contains(level);
        if holds && violated {
            return Err(format!("{level} holds and is violated"));
        }
        // Results must be closed under implication.
        let above = level.implying().iter().find(|above| violated && !report.violated.contains(*above));
        let below = level.implied().iter().find(|below| holds && !report.holds.contains(*below));
        if let Some(other) = above.or(below) {
            return Err(format!("the results for {level} and {other} are inconsistent"));
        }
        if !holds && !violated {
            open = open.union(Levels::single(level));
        } else if holds != truth.contains(level) {
            let names: Vec<String> = report.anomalies.iter().map(|anomaly| anomaly.name()).collect();
            return Err(format!("{level} holds: the engine says {holds}, the definition {}: {names:?}", !holds));
        }
    }
    Ok(open)
}

#[test]
fn planted_anomalies_violate_their_declared_level() {
    for planted in PLANTED {
        for (kind, violated) in
            [(TransactionKind::ListAppend, Some(planted.violates.0)), (TransactionKind::Register, planted.violates.1)]
        {
            let history = history(kind, &parse(planted.transactions).unwrap()).unwrap();
            assert_eq!(agree(&history), Ok(Levels::default()), "{} of {kind:?}", planted.name);
            let weakest = check(&history, Limits::default(), false).violated.weakest();
            if let Some(level) = violated {
                assert!(weakest.contains(&level), "{} of {kind:?} violates {weakest:?}", planted.name);
            }
        }
    }
}

/// A transaction that reads only its own appends precedes all other writers of the list.
#[test]
fn reading_own_appends_reveals_prior_state() {
    let transactions = "a 4-21: y+20 x=[]
                        b 32-113: x+1 x=[1]
                        c 66-83: x+10 y=[]
                        c 166-183: y+30 x=[]";
    let history = history(TransactionKind::ListAppend, &parse(transactions).unwrap()).unwrap();
    assert_eq!(agree(&history), Ok(Levels::default()));
    assert!(check(&history, Limits::default(), false).violated.contains(Level::SnapshotIsolation));
}

/// Real time can close a cycle with two anti-dependencies even if no cycle has just one.
#[test]
fn snapshots_must_not_turn_back_in_real_time() {
    let transactions = "a 0-10: x+1
                        b 1-9: x=[1] y=[]
                        c 2-3: y+1
                        d 4-5: x=[]";
    for kind in [TransactionKind::ListAppend, TransactionKind::Register] {
        let history = history(kind, &parse(transactions).unwrap()).unwrap();
        assert_eq!(agree(&history), Ok(Levels::default()));
        let weakest = check(&history, Limits::default(), false).violated.weakest();
        assert_eq!(weakest, [Level::StrongSnapshotIsolation], "{kind:?}");
    }
}

#[test]
fn a_stronger_level_is_violated_wherever_a_weaker_one_is() {
    for level in Level::ALL {
        for weaker in level.implied().iter() {
            assert!(weaker.implying().contains(level), "{level} implies {weaker}");
            assert!(level.rank() >= weaker.rank(), "{level} is listed before {weaker}");
        }
    }
    for phenomenon in Phenomenon::ALL {
        assert!(!phenomenon.description().is_empty());
    }
}

#[test]
fn random_list_histories_match_oracle() {
    random::compare(TransactionKind::ListAppend, agree);
}

#[test]
fn random_register_histories_match_oracle() {
    random::compare(TransactionKind::Register, agree);
}

/// Sizes that run in a few seconds.
const DEFAULT_SIZES: [exhaustive::Size; 3] = [
    exhaustive::Size { transactions: 2, steps: 2, keys: 2 },
    exhaustive::Size { transactions: 3, steps: 1, keys: 2 },
    exhaustive::Size { transactions: 2, steps: 3, keys: 1 },
];

#[test]
fn all_tiny_list_histories_match_oracle() {
    let tried: usize = exhaustive::sizes(&DEFAULT_SIZES)
        .into_iter()
        .map(|size| exhaustive::compare(TransactionKind::ListAppend, size, agree))
        .sum();
    println!("{tried} histories");
    assert!(tried > 1_000);
}

#[test]
fn all_tiny_register_histories_match_oracle() {
    let tried: usize = exhaustive::sizes(&DEFAULT_SIZES)
        .into_iter()
        .map(|size| exhaustive::compare(TransactionKind::Register, size, agree))
        .sum();
    println!("{tried} histories");
    assert!(tried > 1_000);
}
