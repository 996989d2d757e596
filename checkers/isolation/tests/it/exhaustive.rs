//! Every history up to a size, not only those that chance finds.
//!
//! `DURESS_EXHAUSTIVE=3x2x2` takes all of up to 3 transactions with up to 2 steps each on 2 keys.

use duress_isolation::notation::{ParsedStep, ParsedTransaction, history};
use duress_isolation::{Levels, TransactionHistory, TransactionKind, TransactionOutcome};

use crate::random::text;

/// No history has more transactions, steps of one, and keys than this.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    pub(crate) transactions: usize,
    pub(crate) steps: usize,
    pub(crate) keys: usize,
}

/// A transaction without read results: (is write, key) for each step.
type Shape = Vec<(bool, usize)>;

/// The session, begin and end of each transaction.
type Times = Vec<(usize, u32, u32)>;

/// The sizes from `DURESS_EXHAUSTIVE`, or `defaults`.
pub(crate) fn sizes(defaults: &[Size]) -> Vec<Size> {
    let Ok(requested) = std::env::var("DURESS_EXHAUSTIVE") else { return defaults.to_vec() };
    let size = |text: &str| {
        let numbers: Vec<usize> = text.split('x').filter_map(|number| number.trim().parse().ok()).collect();
        let [transactions, steps, keys] = numbers[..] else { panic!("DURESS_EXHAUSTIVE is like 3x2x2, not {text}") };
        Size { transactions, steps, keys }
    };
    requested.split(',').map(size).collect()
}

fn shapes(size: Size) -> Vec<Shape> {
    let one = |shape: &Shape| {
        let shape = shape.clone();
        let step = move |kind: usize| [shape.clone(), vec![(kind.is_multiple_of(2), kind / 2)]].concat();
        (0..size.keys * 2).map(step).collect::<Vec<Shape>>()
    };
    let mut all = Vec::new();
    let mut longest: Vec<Shape> = vec![Vec::new()];
    for _ in 0..size.steps {
        longest = longest.iter().flat_map(one).collect();
        all.extend(longest.iter().cloned());
    }
    all
}

/// Timings: all concurrent; serial in separate sessions; serial in one session; and two in one session concurrent with
/// the rest.
fn times(transactions: usize) -> Vec<Times> {
    let count = transactions as u32;
    let all = 0..transactions;
    let mut times = vec![all.clone().map(|at| (at, at as u32, count + at as u32)).collect()];
    if transactions > 1 {
        times.push(all.clone().map(|at| (at, at as u32 * 2, at as u32 * 2 + 1)).collect());
        times.push(all.clone().map(|at| (0, at as u32 * 2, at as u32 * 2 + 1)).collect());
    }
    if transactions > 2 {
        let concurrent = |at: usize| (at, at as u32, count * 2 + at as u32);
        let pair = [(0, 0, count), (0, count + 1, count * 2)];
        times.push(all.map(|at| pair.get(at).copied().unwrap_or_else(|| concurrent(at))).collect());
    }
    times
}

/// Increments a mixed-radix counter. Returns `false` on wraparound.
fn count_up(numbers: &mut [usize], bounds: &[usize]) -> bool {
    for (number, bound) in numbers.iter_mut().zip(bounds) {
        *number += 1;
        if *number < *bound {
            return true;
        }
        *number = 0;
    }
    false
}

fn orders(values: &[i64]) -> Vec<Vec<i64>> {
    if values.is_empty() {
        return vec![Vec::new()];
    }
    let first = |at: usize| {
        let rest: Vec<i64> = values.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, v)| *v).collect();
        orders(&rest).into_iter().map(move |rest| [vec![values[at]], rest].concat()).collect::<Vec<_>>()
    };
    (0..values.len()).flat_map(first).collect()
}

/// Visits every history with the given shapes: all write orders and all read results.
fn each_outcome(kind: TransactionKind, shapes: &[&Shape], keys: usize, visit: &mut dyn FnMut(&[Vec<ParsedStep>])) {
    let names = ["x", "y", "z"];
    // The values written to each key. A value is the number of its step.
    let mut written: Vec<Vec<i64>> = vec![Vec::new(); keys];
    let mut reads = Vec::new();
    for (number, (writes, key)) in (0..).zip(shapes.iter().copied().flatten()) {
        match writes {
            true => written[*key].push(number),
            false => reads.push(*key),
        }
    }
    // Registers do not reveal the write order.
    let each =
        |values: &Vec<i64>| if kind == TransactionKind::ListAppend { orders(values) } else { vec![values.clone()] };
    let known: Vec<Vec<Vec<i64>>> = written.iter().map(each).collect();
    let bounds: Vec<usize> = known.iter().map(Vec::len).collect();
    let found: Vec<usize> = reads.iter().map(|key| written[*key].len() + 1).collect();
    let mut chosen = vec![0; keys];
    loop {
        let mut lengths = vec![0; reads.len()];
        loop {
            let order = |key: usize| &known[key][chosen[key]];
            // The order of unread appends is unobservable.
            let unread = |key: usize| {
                let longest = reads.iter().zip(&lengths).filter(|(read, _)| **read == key).map(|(_, length)| *length);
                &order(key)[longest.max().unwrap_or(0)..]
            };
            if kind == TransactionKind::Register || (0..keys).all(|key| unread(key).is_sorted()) {
                let mut number = 0;
                let mut read = 0;
                let mut step = |(writes, key): &(bool, usize)| {
                    number += 1;
                    if *writes {
                        return ParsedStep::Write(names[*key].into(), number - 1);
                    }
                    read += 1;
                    ParsedStep::Read(names[*key].into(), order(*key)[..lengths[read - 1]].to_vec())
                };
                let steps: Vec<Vec<ParsedStep>> =
                    shapes.iter().map(|shape| shape.iter().map(&mut step).collect()).collect();
                visit(&steps);
            }
            if !count_up(&mut lengths, &found) {
                break;
            }
        }
        if !count_up(&mut chosen, &bounds) {
            return;
        }
    }
}

/// Compares the checker with the oracle on every history up to `size`. Returns their number.
pub(crate) fn compare(
    kind: TransactionKind,
    size: Size,
    agree: impl Fn(&TransactionHistory) -> Result<Levels, String>,
) -> usize {
    let shapes = shapes(size);
    let mut tried = 0;
    for transactions in 1..=size.transactions {
        let bounds = vec![shapes.len(); transactions];
        let mut chosen = vec![0; transactions];
        loop {
            let some: Vec<&Shape> = chosen.iter().map(|at| &shapes[*at]).collect();
            // Skip histories that differ only in key names.
            let mut keys = some.iter().copied().flatten().map(|(_, key)| *key);
            let mut next = 0;
            let mut is_canonical = true;
            while let Some(key) = keys.next().filter(|_| is_canonical) {
                is_canonical = key <= next;
                next = next.max(key + 1);
            }
            if is_canonical {
                for (timing, times) in times(transactions).into_iter().enumerate() {
                    // Skip permutations of concurrent transactions.
                    if timing == 0 && !chosen.is_sorted() {
                        continue;
                    }
                    each_outcome(kind, &some, size.keys, &mut |steps| {
                        let parsed: Vec<ParsedTransaction> = steps
                            .iter()
                            .zip(&times)
                            .map(|(steps, (session, begin, end))| ParsedTransaction {
                                session: format!("s{session}"),
                                begin: *begin,
                                end: *end,
                                outcome: TransactionOutcome::Committed,
                                steps: steps.clone(),
                            })
                            .collect();
                        let history = history(kind, &parsed).expect("each value is written once");
                        tried += 1;
                        match agree(&history) {
                            Ok(open) => assert!(open.is_empty(), "{open:?} are left open:\n{}", text(&parsed)),
                            Err(error) => panic!("{error}\n{}", text(&parsed)),
                        }
                    });
                }
            }
            if !count_up(&mut chosen, &bounds) {
                break;
            }
        }
    }
    tried
}
