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
mod nil_balances;

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::initial::is_same;
use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::{Function, Outcome, Value};

use self::amounts::Unit;
use crate::counters::bounds::Additions;
use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, read_result};

pub(crate) const BANK: InvariantChecker = InvariantChecker {
    name: "bank",
    description: "the total is constant and no balance is negative: transfer {:from a :to b :amount n}, read -> \
         {account balance}",
    check: |history, settings| check(history, settings, false),
};

pub(crate) const BANK_OVERDRAFT: InvariantChecker = InvariantChecker {
    name: "bank-overdraft",
    description: "like bank, but balances may be negative",
    check: |history, settings| check(history, settings, true),
};

pub(crate) const BANK_BOUNDS: InvariantChecker = InvariantChecker {
    name: "bank-bounds",
    description: "balances match the transfers: none is lost or applied twice",
    check: bounds,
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
        let initial = settings.initial.value_for(operation.op.key.as_ref());
        operation.result.iter().chain(operation.op.value.get("amount")).chain(initial)
    });
    Unit::for_amounts(amounts)
}

fn bounds(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let unit = unit(history, settings);
    let mut findings = Findings::default();
    let incomplete = nil_balances::check(history, &mut findings);
    let mut reads = 0;
    let mut transfers = 0;
    for (key, operations) in by_key(history) {
        let mut accounts: BTreeMap<&Value, Account> = BTreeMap::new();
        for at in operations {
            let operation = &history.operations[at];
            match (&operation.op.f, operation.outcome, &operation.result) {
                (Function::Transfer, Outcome::Fail, _) => {}
                (Function::Transfer, ..) => {
                    let field = |name| operation.op.value.get(name);
                    let (Some(from), Some(to), Some(amount)) = (field("from"), field("to"), field("amount")) else {
                        return Err(UnsupportedInput::new(operation, "a transfer needs from, to and amount"));
                    };
                    let amount = unit.count(amount).map_err(|reason| UnsupportedInput::new(operation, reason))?;
                    transfers += 1;
                    if from == to {
                        // Nothing has moved.
                        continue;
                    }
                    accounts.entry(from).or_default().moved.add(operation, -amount);
                    accounts.entry(to).or_default().moved.add(operation, amount);
                }
                (Function::Read, ..) if incomplete.contains(&at) => reads += 1,
                (Function::Read, Outcome::Ok, Some(Value::Map(balances))) => {
                    reads += 1;
                    for (account, balance) in balances {
                        let balance =
                            balance_of(balance, unit).map_err(|reason| UnsupportedInput::new(operation, reason))?;
                        accounts.entry(account).or_default().shown.push((at, balance));
                    }
                }
                (Function::Read, Outcome::Ok, _) if read_result(history, operation).is_some() => {
                    return Err(UnsupportedInput::new(operation, "the read did not return a map"));
                }
                (Function::Read, ..) => {}
                _ => return Err(UnsupportedInput::function(operation, "transfer and read")),
            }
        }
        if settings.initial.value_for(key).is_some_and(|given| !matches!(given, Value::Map(_))) {
            findings.remarks.push("--initial has no per-account balances, so only the bank model can use it.".into());
        }
        let held = |account: &Value| match settings.initial.value_for(key) {
            Some(Value::Map(held)) => unit.count(&held.iter().find(|(name, _)| is_same(name, account))?.1).ok(),
            _ => None,
        };
        for (account, Account { moved, shown }) in accounts {
            let name = format!("{account}{}", of_key(key));
            check_account(history, &name, &moved.finish(), held(account), &shown, &mut findings);
        }
    }
    if reads == 0 {
        findings.unknown_reasons.push("The accounts were never read.".into());
    }
    findings.metric("reads", reads);
    findings.metric("transfers", transfers);
    findings.violations.sort_by_key(|wrong| wrong.core.iter().max().copied());
    findings.valid_summary = format!(
        "Balances in {} are consistent with {}.",
        text::count(reads, "read"),
        text::count(transfers, "transfer")
    );
    Ok(findings)
}

/// Reports the first read whose bounds on the initial balance conflict with `initial` or with an earlier read.
fn check_account(
    history: &Run<'_>,
    account: &str,
    moved: &Additions,
    initial: Option<i128>,
    shown: &[(usize, i128)],
    findings: &mut Findings,
) {
    // The narrowest bounds so far, each with the read that it is from.
    let mut lower = (initial.unwrap_or(i128::MIN), None);
    let mut upper = (initial.unwrap_or(i128::MAX), None);
    for (at, balance) in shown {
        let (low, high) = moved.bounds(&history.operations[*at]);
        let from = balance - high;
        let to = balance - low;
        let other = match () {
            () if from > upper.0 => upper.1,
            () if to < lower.0 => lower.1,
            () => {
                lower = lower.max((from, Some(*at)));
                upper = upper.min((to, Some(*at)));
                continue;
            }
        };
        let baseline = other.map_or("the initial state".into(), |other| describe_op(&history.operations[other]));
        let message = format!(
            "No combination of transfers explains the balance of account {account} between {baseline} and {}.",
            describe_op(&history.operations[*at])
        );
        findings.add_violation(AnomalyKind::named("wrong_balance"), message, other.into_iter().chain([*at]).collect());
        return;
    }
}

/// A read, as the operation and its balances.
type Read = (usize, BTreeMap<Value, i128>);

/// The balance of an account. Nil that is [no violation](nil_balances) is an account that does not exist yet.
fn balance_of(balance: &Value, unit: Unit) -> Result<i128, String> {
    if balance.is_nil() { Ok(0) } else { unit.count(balance) }
}

/// Parses balances from a map or a vector.
fn balances(value: &Value, unit: Unit) -> Result<Option<BTreeMap<Value, i128>>, String> {
    let balance = |account: Value, balance: &Value| balance_of(balance, unit).map(|amount| (account, amount));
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

fn check(history: &Run<'_>, settings: &Settings, overdraft: bool) -> Result<Findings, UnsupportedInput> {
    let unit = unit(history, settings);
    let mut findings = Findings::default();
    let incomplete = nil_balances::check(history, &mut findings);
    let mut count = 0;
    for (key, operations) in by_key(history) {
        let mut reads: Vec<Read> = Vec::new();
        for at in operations {
            let operation = &history.operations[at];
            match (&operation.op.f, operation.outcome, &operation.result) {
                (Function::Transfer, ..) => {}
                (Function::Read, ..) if incomplete.contains(&at) => count += 1,
                (Function::Read, Outcome::Ok, _) if read_result(history, operation).is_none() => {}
                (Function::Read, Outcome::Ok, Some(read)) => {
                    let read = balances(read, unit).map_err(|reason| UnsupportedInput::new(operation, reason))?;
                    reads.push((
                        at,
                        read.ok_or_else(|| UnsupportedInput::new(operation, "the read returned no balances"))?,
                    ));
                }
                (Function::Read, ..) => {}
                _ => return Err(UnsupportedInput::function(operation, "transfer and read")),
            }
        }
        count += reads.len();
        // Reads without any account would agree with each other.
        if !reads.is_empty() && reads.iter().all(|(_, balances)| balances.is_empty()) {
            findings.unknown_reasons.push(format!("No read{} returned an account.", of_key(key)));
        }
        let given =
            settings.initial.value_for(key).filter(|value| !value.is_nil()).map(|value| match unit.count(value) {
                Ok(total) => Ok((total, None)),
                Err(_) => match balances(value, unit) {
                    Ok(Some(held)) => Ok((total(&held), Some(held.keys().cloned().collect()))),
                    _ => Err(UnsupportedInput {
                        location: "the initial state".into(),
                        reason: format!("{value} is neither a total nor balances"),
                    }),
                },
            });
        check_key(history, key, &reads, given.transpose()?, unit, overdraft, &mut findings);
    }
    if count == 0 {
        findings.unknown_reasons.push("The accounts were never read.".into());
    }
    findings.metric("reads", count);
    findings.violations.sort_by_key(|wrong| wrong.core.iter().max().copied());
    findings.valid_summary = format!("The total is constant across {}.", text::count(count, "read"));
    Ok(findings)
}

fn total(balances: &BTreeMap<Value, i128>) -> i128 {
    balances.values().sum()
}

/// Checks the reads of one key. `given` holds the initial total, and the accounts if known.
fn check_key(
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
    let (Some(expected), Some(known)) = (most_common(&totals), most_common(&accounts)) else { return };
    let common_total = totals[expected];
    let key_suffix = of_key(key);
    let right = given.as_ref().map_or(common_total, |(total, _)| *total);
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
        let description = describe_op(&history.operations[*at]);
        if accounts[number] != right_accounts {
            let than = if accounts[known] == right_accounts {
                describe_majority(history, reads, known)
            } else {
                "the initial state".into()
            };
            findings.add_violation(
                AnomalyKind::named("wrong_accounts"),
                format!("A read{key_suffix} returned different accounts than {than}: {description}."),
                vec![*at, reads[known].0],
            );
        } else if totals[number] != right && given.is_some() {
            findings.add_violation(
                AnomalyKind::named("wrong_total"),
                format!(
                    "The total{key_suffix} is {} in {description}, but was initially {}.",
                    unit.show(totals[number]),
                    unit.show(right)
                ),
                vec![*at],
            );
        } else if totals[number] != right {
            let sum = unit.show(totals[number]);
            let right = unit.show(right);
            let majority = describe_majority(history, reads, expected);
            let message = format!("The total{key_suffix} is {sum} in {description}, but {right} in {majority}.");
            findings.add_violation(AnomalyKind::named("wrong_total"), message, vec![*at, reads[expected].0]);
        }
        let negative = balances.iter().find(|(_, balance)| **balance < 0);
        if let (false, Some((account, balance))) = (overdraft, negative) {
            findings.add_violation(
                AnomalyKind::named("negative_balance"),
                format!(
                    "Account {account}{key_suffix} has a negative balance of {} in {description}.",
                    unit.show(*balance)
                ),
                vec![*at],
            );
        }
    }
}

/// The index of the most frequent item, the earliest on a tie.
fn most_common<T: Ord>(all: &[T]) -> Option<usize> {
    let mut counts: BTreeMap<&T, (usize, usize)> = BTreeMap::new();
    for (at, item) in all.iter().enumerate() {
        counts.entry(item).or_insert((0, at)).0 += 1;
    }
    counts.into_values().max_by_key(|(times, first)| (*times, std::cmp::Reverse(*first))).map(|(_, first)| first)
}

fn describe_majority(history: &Run<'_>, reads: &[Read], first: usize) -> String {
    format!("most other reads, such as {}", describe_op(&history.operations[reads[first].0]))
}
