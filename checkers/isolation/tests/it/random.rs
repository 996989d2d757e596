//! Small random histories: mostly plausible, occasionally corrupt.

use std::collections::BTreeMap;

use duress_core::seed::Seed;
use duress_isolation::notation::{ParsedStep, ParsedTransaction, history};
use duress_isolation::{Levels, TransactionHistory, TransactionKind, TransactionOutcome};

/// The number of histories to compare. `DURESS_HISTORIES` overrides it.
fn count() -> u64 {
    std::env::var("DURESS_HISTORIES").ok().and_then(|count| count.parse().ok()).unwrap_or(20_000)
}

/// A history as text, as [`duress_isolation::notation`] reads it.
pub(crate) fn text(noted: &[ParsedTransaction]) -> String {
    let step = |step: &ParsedStep| match step {
        ParsedStep::Write(key, value) => format!("{key}+{value}"),
        ParsedStep::Read(key, values) => {
            let values: Vec<String> = values.iter().map(i64::to_string).collect();
            format!("{key}=[{}]", values.join(" "))
        }
    };
    let line = |noted: &ParsedTransaction| {
        let end = match noted.outcome {
            TransactionOutcome::Committed => "",
            TransactionOutcome::Aborted => "!",
            TransactionOutcome::Unknown => "?",
        };
        let steps: Vec<String> = noted.steps.iter().map(step).collect();
        format!("{} {}-{}{end}: {}\n", noted.session, noted.begin, noted.end, steps.join(" "))
    };
    noted.iter().map(line).collect()
}

pub(crate) fn noted(seed: Seed) -> Vec<ParsedTransaction> {
    let mut draws = 0;
    let mut below = |bound: u64| {
        draws += 1;
        seed.decide(&[draws]).below(bound)
    };
    let transactions = 2 + below(4);
    let keys = 1 + below(3);
    let max_steps = 1 + below(4);
    let names = ["x", "y", "z"];
    let sessions = 1 + below(transactions);
    let odd = below(8) == 0;
    let mut all: Vec<ParsedTransaction> = Vec::new();
    // key → values in some order
    let mut orders: Vec<Vec<i64>> = vec![Vec::new(); 3];
    let mut free = vec![0u32; sessions as usize];
    for number in 0..transactions {
        let session = below(sessions) as usize;
        let begin = free[session] + below(3) as u32 * 2;
        let end = begin + 1 + below(4) as u32 * 2;
        free[session] = end + 1;
        let outcome = match below(if odd { 6 } else { 40 }) {
            0 => TransactionOutcome::Aborted,
            1 => TransactionOutcome::Unknown,
            _ => TransactionOutcome::Committed,
        };
        let mut steps = Vec::new();
        for at in 0..1 + below(max_steps) {
            let key = below(keys) as usize;
            if below(2) == 0 {
                let value = (number * 10 + at) as i64;
                let last = orders[key].len();
                let back = if below(4) == 0 { below(3) as usize } else { 0 };
                orders[key].insert(last.saturating_sub(back), value);
                steps.push(ParsedStep::Write(names[key].into(), value));
            } else {
                steps.push(ParsedStep::Read(names[key].into(), Vec::new()));
            }
        }
        all.push(ParsedTransaction { session: format!("s{session}"), begin, end, outcome, steps });
    }
    // Scale the times so that all are distinct.
    let wrong = below(60) == 0;
    for (at, noted) in all.iter_mut().enumerate() {
        noted.begin = noted.begin * 16 + at as u32 * 2;
        noted.end = noted.end * 16 + at as u32 * 2 + 1;
        let mut own: Vec<(String, i64)> = Vec::new();
        for step in &mut noted.steps {
            match step {
                ParsedStep::Write(key, value) => own.push((key.clone(), *value)),
                ParsedStep::Read(key, values) => {
                    let order = &orders[names.iter().position(|name| name == key).unwrap()];
                    let last = own.iter().rev().find(|(other, _)| other == key).map(|(_, value)| *value);
                    let length = match last {
                        Some(last) if below(30) != 0 => order.iter().position(|value| *value == last).unwrap() + 1,
                        _ => below(order.len() as u64 + 1) as usize,
                    };
                    *values = order[..length].to_vec();
                    if wrong && !values.is_empty() {
                        let index = below(values.len() as u64) as usize;
                        match below(3) {
                            0 => values.swap(0, index),
                            1 => values[index] = 99,
                            _ => drop(values.remove(index)),
                        }
                    }
                }
            }
        }
    }
    all.sort_by_key(|noted| noted.begin);
    all
}

/// Compares the checker with the oracle on random histories.
pub(crate) fn compare(kind: TransactionKind, agree: impl Fn(&TransactionHistory) -> Result<Levels, String>) {
    let mut tried = 0;
    let mut open = 0;
    // One history for each kind of disagreement, the shortest.
    let mut wrong: BTreeMap<String, String> = BTreeMap::new();
    for number in 0..count() {
        let noted = noted(Seed(number));
        let Ok(history) = history(kind, &noted) else { continue };
        tried += 1;
        match agree(&history) {
            Ok(left) => open += usize::from(!left.is_empty()),
            Err(error) => {
                let category: String = error.chars().take(60).collect();
                let message = format!("history {number}: {error}\n{}", text(&noted));
                let known = wrong.entry(category).or_insert_with(|| message.clone());
                if message.len() < known.len() {
                    *known = message;
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.into_values().take(12).collect::<Vec<_>>().join("\n"));
    assert!(tried * 10 > count() * 9, "only {tried} histories were well-formed");
    assert!(open * 1000 <= tried as usize, "of {open} of {tried} histories some levels were left open");
}
