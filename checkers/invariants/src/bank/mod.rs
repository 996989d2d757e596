//! Bank checkers: transfers must conserve the total balance.
//!
//! Follows `jepsen.tests.bank`, a test of snapshot isolation. Every read must show the same total and the same
//! accounts, with no negative balance unless overdrafts are allowed. The expected total and accounts come from the
//! initial state (a total or balances), or else from the most common read, the earliest on a tie. Balances may be a
//! vector indexed from zero. Decimal amounts are summed exactly. Expected linear time.
//!
//! Lost or duplicated transfers conserve the total, so `bank-bounds` detects them instead. As in
//! [`counter`](crate::counters::bounds), each balance must lie within the bounds set by definite and possible
//! transfers. Even an unknown initial balance is the same for all reads, so two reads can contradict each other. O(n
//! log n) per account.

mod amounts;

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::initial::is_same;
use duress_checker_api::{Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use self::amounts::Unit;
use crate::counters::bounds::Additions;
use crate::describe::{of_key, told};
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::{by_key, shown};

pub(crate) const BANK: Judgement = Judgement {
    name: "bank",
    about: "accounts of a constant total, none below zero: transfer {:from a :to b :amount n}, read -> {account balance}",
    judge: |history, settings| judge(history, settings, false),
};

pub(crate) const BANK_OVERDRAFT: Judgement = Judgement {
    name: "bank-overdraft",
    about: "the same, where balances may be negative",
    judge: |history, settings| judge(history, settings, true),
};

pub(crate) const BANK_BOUNDS: Judgement = Judgement {
    name: "bank-bounds",
    about: "balances within what surely and possibly was transferred: no transfer is lost or counts twice",
    judge: bounds,
};

/// The transfers and reads of one account.
#[derive(Default)]
struct Account {
    moved: Additions,
    /// Reads with the balances that they show.
    shown: Vec<(usize, i128)>,
}

/// The unit in which all amounts of a history are whole.
fn unit(history: &Run<'_>, settings: &Settings) -> Unit {
    let amounts = history.operations.iter().flat_map(|operation| {
        let initial = settings.initial.of(operation.op.key.as_ref());
        operation.result.iter().chain(operation.op.value.get("amount")).chain(initial)
    });
    Unit::of(amounts)
}

fn bounds(history: &Run<'_>, settings: &Settings) -> Result<Findings, Unfit> {
    let unit = unit(history, settings);
    let mut findings = Findings::default();
    let (mut reads, mut transfers) = (0, 0);
    for (key, operations) in by_key(history) {
        let mut accounts: BTreeMap<&Value, Account> = BTreeMap::new();
        for at in operations {
            let operation = &history.operations[at];
            match (&operation.op.f, operation.outcome, &operation.result) {
                (Function::Transfer, Outcome::Fail, _) => {}
                (Function::Transfer, ..) => {
                    let field = |name| operation.op.value.get(name);
                    let (Some(from), Some(to), Some(amount)) = (field("from"), field("to"), field("amount")) else {
                        return Err(Unfit::new(operation, "it is a transfer without from, to and amount"));
                    };
                    let amount = unit.count(amount).map_err(|why| Unfit::new(operation, why))?;
                    transfers += 1;
                    if from == to {
                        // Nothing has moved.
                        continue;
                    }
                    accounts.entry(from).or_default().moved.add(operation, -amount);
                    accounts.entry(to).or_default().moved.add(operation, amount);
                }
                (Function::Read, Outcome::Ok, Some(Value::Map(balances))) => {
                    reads += 1;
                    for (account, balance) in balances {
                        let balance = unit.count(balance).map_err(|why| Unfit::new(operation, why))?;
                        accounts.entry(account).or_default().shown.push((at, balance));
                    }
                }
                (Function::Read, Outcome::Ok, _) if shown(history, operation).is_some() => {
                    return Err(Unfit::new(operation, "it is a read that gave no map"));
                }
                (Function::Read, ..) => {}
                _ => return Err(Unfit::function(operation, "transfer and read")),
            }
        }
        if settings.initial.of(key).is_some_and(|given| !matches!(given, Value::Map(_))) {
            findings.remarks.push("--initial names no account, so only the model bank can use it.".into());
        }
        let held = |account: &Value| match settings.initial.of(key) {
            Some(Value::Map(held)) => unit.count(&held.iter().find(|(name, _)| is_same(name, account))?.1).ok(),
            _ => None,
        };
        for (account, Account { moved, shown }) in accounts {
            let name = format!("{account}{}", of_key(key));
            contradiction(history, &name, &moved.ready(), held(account), &shown, &mut findings);
        }
    }
    if reads == 0 {
        findings.doubts.push("The accounts were never read.".into());
    }
    findings.figure("reads", reads);
    findings.figure("transfers", transfers);
    findings.wrong.sort_by_key(|wrong| wrong.core.iter().max().copied());
    findings.fine = format!("{} show what {} made.", text::count(reads, "read"), text::count(transfers, "transfer"));
    Ok(findings)
}

/// Reports the first read whose bounds on the initial balance conflict with `initial` or with an earlier read.
fn contradiction(
    history: &Run<'_>,
    account: &str,
    moved: &Additions,
    first: Option<i128>,
    shown: &[(usize, i128)],
    findings: &mut Findings,
) {
    // The narrowest bounds so far, each with the read that it is from.
    let (mut least, mut most) = ((first.unwrap_or(i128::MIN), None), (first.unwrap_or(i128::MAX), None));
    for (at, balance) in shown {
        let (low, high) = moved.bounds(&history.operations[*at]);
        let (from, to) = (balance - high, balance - low);
        let other = match () {
            () if from > most.0 => most.1,
            () if to < least.0 => least.1,
            () => {
                least = least.max((from, Some(*at)));
                most = most.min((to, Some(*at)));
                continue;
            }
        };
        let one =
            other.map_or("it had at first".into(), |other| format!("has in {}", told(&history.operations[other])));
        let sentence = format!(
            "No transfers explain what account {account} {one} and then in {}.",
            told(&history.operations[*at])
        );
        findings.wrong(sentence, other.into_iter().chain([*at]).collect());
        return;
    }
}

/// A read, as the operation and its balances.
type Read = (usize, BTreeMap<Value, i128>);

/// Parses balances from a map or a vector.
fn balances(value: &Value, unit: Unit) -> Result<Option<BTreeMap<Value, i128>>, String> {
    let balance = |account: Value, balance: &Value| unit.count(balance).map(|amount| (account, amount));
    Ok(Some(match value {
        Value::Map(entries) => {
            entries.iter().map(|(account, held)| balance(account.clone(), held)).collect::<Result<_, _>>()?
        }
        Value::Vector(held) => {
            (0i64..).zip(held).map(|(account, held)| balance(Value::Int(account), held)).collect::<Result<_, _>>()?
        }
        // No account is left.
        Value::Nil => BTreeMap::new(),
        _ => return Ok(None),
    }))
}

fn judge(history: &Run<'_>, settings: &Settings, overdraft: bool) -> Result<Findings, Unfit> {
    let unit = unit(history, settings);
    let mut findings = Findings::default();
    let mut count = 0;
    for (key, operations) in by_key(history) {
        let mut reads: Vec<Read> = Vec::new();
        for at in operations {
            let operation = &history.operations[at];
            match (&operation.op.f, operation.outcome, &operation.result) {
                (Function::Transfer, ..) => {}
                (Function::Read, Outcome::Ok, _) if shown(history, operation).is_none() => {}
                (Function::Read, Outcome::Ok, Some(read)) => {
                    let read = balances(read, unit).map_err(|why| Unfit::new(operation, why))?;
                    reads.push((at, read.ok_or_else(|| Unfit::new(operation, "it is a read that gave no balances"))?));
                }
                (Function::Read, ..) => {}
                _ => return Err(Unfit::function(operation, "transfer and read")),
            }
        }
        count += reads.len();
        // Reads without any account would agree with each other.
        if !reads.is_empty() && reads.iter().all(|(_, balances)| balances.is_empty()) {
            findings.doubts.push(format!("No read{} shows an account.", of_key(key)));
        }
        let given = settings.initial.of(key).filter(|value| !value.is_nil()).map(|value| match unit.count(value) {
            Ok(total) => Ok((total, None)),
            Err(_) => match balances(value, unit) {
                Ok(Some(held)) => Ok((total(&held), Some(held.into_keys().collect()))),
                _ => Err(Unfit {
                    place: "the initial state".into(),
                    why: format!("{value} is neither a total nor balances"),
                }),
            },
        });
        one(history, key, &reads, given.transpose()?, unit, overdraft, &mut findings);
    }
    if count == 0 {
        findings.doubts.push("The accounts were never read.".into());
    }
    findings.figure("reads", count);
    findings.wrong.sort_by_key(|wrong| wrong.core.iter().max().copied());
    findings.fine = format!("{} show the same total.", text::count(count, "read"));
    Ok(findings)
}

fn total(balances: &BTreeMap<Value, i128>) -> i128 {
    balances.values().sum()
}

/// Checks the reads of one key. `given` holds the initial total, and the accounts if known.
fn one(
    history: &Run<'_>,
    key: Option<&Value>,
    reads: &[Read],
    given: Option<(i128, Option<BTreeSet<Value>>)>,
    unit: Unit,
    overdraft: bool,
    findings: &mut Findings,
) {
    let totals: Vec<i128> = reads.iter().map(|(_, balances)| total(balances)).collect();
    let accounts: Vec<BTreeSet<&Value>> = reads.iter().map(|(_, balances)| balances.keys().collect()).collect();
    let (Some(expected), Some(known)) = (usual(&totals), usual(&accounts)) else { return };
    let (usual_total, of) = (totals[expected], of_key(key));
    let right = given.as_ref().map_or(usual_total, |(total, _)| *total);
    let right_accounts: BTreeSet<&Value> = match &given {
        // Use the history's spelling of each account name.
        Some((_, Some(given))) => {
            let all: BTreeSet<&Value> = accounts.iter().flatten().copied().collect();
            let shown = |name: &Value| all.iter().copied().find(|account| is_same(account, name));
            given.iter().map(|name| shown(name).unwrap_or(name)).collect()
        }
        _ => accounts[known].clone(),
    };
    for (number, (at, balances)) in reads.iter().enumerate() {
        let said = told(&history.operations[*at]);
        if accounts[number] != right_accounts {
            let than = if accounts[known] == right_accounts {
                like(history, reads, known)
            } else {
                "there were at first".into()
            };
            findings.wrong(format!("A read{of} shows other accounts than {than}: {said}."), vec![*at, reads[known].0]);
        } else if totals[number] != right && given.is_some() {
            findings.wrong(
                format!(
                    "The total{of} is {} in {said}, and was {} at first.",
                    unit.show(totals[number]),
                    unit.show(right)
                ),
                vec![*at],
            );
        } else if totals[number] != right {
            let (sum, right, most) = (unit.show(totals[number]), unit.show(right), like(history, reads, expected));
            let sentence = format!("The total{of} is {sum} in {said}, and {right} in {most}.");
            findings.wrong(sentence, vec![*at, reads[expected].0]);
        }
        let negative = balances.iter().find(|(_, balance)| **balance < 0);
        if let (false, Some((account, balance))) = (overdraft, negative) {
            findings.wrong(format!("Account {account}{of} has {} in {said}.", unit.show(*balance)), vec![*at]);
        }
    }
}

/// The index of the most frequent item, the earliest on a tie.
fn usual<T: Ord>(all: &[T]) -> Option<usize> {
    let mut often: BTreeMap<&T, (usize, usize)> = BTreeMap::new();
    for (at, one) in all.iter().enumerate() {
        often.entry(one).or_insert((0, at)).0 += 1;
    }
    often.into_values().max_by_key(|(times, first)| (*times, std::cmp::Reverse(*first))).map(|(_, first)| first)
}

fn like(history: &Run<'_>, reads: &[Read], first: usize) -> String {
    format!("most others, first in {}", told(&history.operations[reads[first].0]))
}
