//! `pn-counter` with many indeterminate additions.

use std::time::Duration;

use duress_checker_api::{Budget, Report, Run, Settings, Verdict};
use duress_core::history::{Outcome, Value};
use duress_invariants::named;

use super::random::{Draws, OpSpec, Tally, draws, history};

#[derive(Clone, Copy)]
enum Step {
    TimedOutAdd(i64),
    Read(i64),
}

/// Checks a sequential history. Each timed-out add starts a new process, so a read before one is final too.
fn check_steps(steps: &[Step], budget: Budget) -> Report {
    let history = history(&draws(0, 0), steps.len() as u64, 1, |n, _| match steps[n as usize] {
        Step::TimedOutAdd(amount) => OpSpec::new("add", Value::Int(amount), Outcome::Info, Value::Nil),
        Step::Read(count) => OpSpec::new("read", Value::Nil, Outcome::Ok, Value::Int(count)),
    });
    named("pn-counter").unwrap().check(&Run::imported(&history), &Settings { budget, ..Settings::default() })
}

fn adds_then_read(amounts: &[i64], count: i64) -> Vec<Step> {
    amounts.iter().copied().map(Step::TimedOutAdd).chain([Step::Read(count)]).collect()
}

/// Amounts of one of the shapes that the search treats differently.
fn amounts(draws: &Draws, shape: u64, count: u64) -> Vec<i64> {
    let amount = |n: u64| {
        let below = |bound: u64| draws.below(&[1, n], bound) as i64;
        let magnitude = match shape {
            0 => below(6),
            1 => below(1000),
            2 => below(1 << 40),
            3 => [7, 14, 1_000_003][below(3) as usize],
            4 => below(1 << 30) * 1000 + i64::from(n < 3),
            5 => (1 << 40) + below(20),
            6 => below(200) * 6,
            7 => below(1 << 24),
            _ => i64::MAX - below(3),
        };
        if draws.below(&[2, n], 3) == 0 { -magnitude } else { magnitude }
    };
    (0..count).map(amount).collect()
}

fn random_subset_sum(draws: &Draws, amounts: &[i64]) -> i128 {
    (0..).zip(amounts).filter(|(n, _)| draws.below(&[3, *n], 2) == 0).map(|(_, amount)| i128::from(*amount)).sum()
}

#[test]
fn pn_counter_matches_oracle() {
    let mut tally = Tally::default();
    for n in 0..3000 {
        let draws = draws(54, n);
        let amounts = amounts(&draws, n % 9, 1 + draws.below(&[4], 13));
        let error = [0, 0, 1, -1, 6, 1000][draws.below(&[5], 6) as usize];
        let Ok(count) = i64::try_from(random_subset_sum(&draws, &amounts) + error) else { continue };
        let mut sums = vec![0];
        for amount in &amounts {
            sums.extend(sums.clone().into_iter().map(|sum| sum + i128::from(*amount)));
        }
        let expected = if sums.contains(&count.into()) { Verdict::Valid } else { Verdict::Invalid };
        // Little memory rules out the bit set and shrinks the tables.
        for memory_bytes in [0, 1 << 11, 1 << 16, 1 << 30] {
            let report = check_steps(&adds_then_read(&amounts, count), Budget { memory_bytes, ..Budget::default() });
            assert_eq!(report.verdict, expected, "{count} from {amounts:?} in {memory_bytes} bytes");
        }
        tally.record(expected);
    }
    tally.assert_both_seen();
}

#[test]
fn pn_counter_decides_more_adds_than_can_be_enumerated() {
    let draws = draws(55, 0);
    // (shape, adds, an error that no subset explains)
    let cases = [(0, 5000, 1 << 20), (2, 28, 1), (3, 1000, 1), (4, 300, 500), (5, 100, 1 << 39), (6, 1000, 3)];
    for (shape, adds, error) in cases.into_iter().chain([(7, 1000, 1 << 40)]) {
        let amounts = amounts(&draws, shape, adds);
        let sum = random_subset_sum(&draws, &amounts) as i64;
        for (count, expected) in [(sum, Verdict::Valid), (sum + error, Verdict::Invalid)] {
            let report = check_steps(&adds_then_read(&amounts, count), Budget::default());
            assert_eq!(report.verdict, expected, "shape {shape}: {}", report.summary);
        }
    }
}

#[test]
fn a_later_add_does_not_explain_a_final_read() {
    let verdict = |steps: &[Step]| check_steps(steps, Budget::default()).verdict;
    assert_eq!(verdict(&[Step::TimedOutAdd(2), Step::Read(5), Step::TimedOutAdd(3)]), Verdict::Invalid);
    assert_eq!(verdict(&[Step::TimedOutAdd(2), Step::TimedOutAdd(3), Step::Read(5)]), Verdict::Valid);
}

#[test]
fn a_hard_read_is_unknown_and_hides_no_violation() {
    let draws = draws(56, 0);
    let amounts: Vec<i64> = (0..62).map(|n| draws.below(&[n], 1 << 62) as i64 * [1, -1][n as usize % 2]).collect();
    let mut steps = adds_then_read(&amounts, 1);
    let report = check_steps(&steps, Budget { time: Duration::from_millis(50), ..Budget::default() });
    assert_eq!(report.verdict, Verdict::Unknown);
    assert!(report.summary.contains("62 indeterminate adds"), "{}", report.summary);

    steps.splice(0..0, [Step::TimedOutAdd(2), Step::Read(1)]);
    let report = check_steps(&steps, Budget::default());
    assert_eq!((report.verdict, report.core), (Verdict::Invalid, vec![1]));
}
