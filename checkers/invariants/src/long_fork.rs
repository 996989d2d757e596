//! Long forks: two reads that saw two writes in opposite orders.
//!
//! Follows `jepsen.tests.long-fork`. Parallel snapshot isolation allows this anomaly and snapshot isolation does not
//! (Sovran et al., *Transactional storage for geo-replicated systems*, SOSP 2011). Each key is written at most once, in
//! its own transaction; a read atomically returns a group of keys. The reads of a group must be totally ordered by
//! inclusion. A value that was never written is also a violation. If distinct groups share a key, the verdict is
//! unknown. O(n log n) in the elements read.

use std::collections::{BTreeMap, HashMap};

use duress_checker_api::{AnomalyKind, Initial, Run, Settings, text};
use duress_core::history::{Function, Operation, Outcome, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{self, by_key};

pub(crate) const LONG_FORK: InvariantChecker = InvariantChecker {
    name: "long-fork",
    description: "no two reads see two writes in opposite orders: write [[:w k v]], read [[:r k v] ...], each key written once",
    check,
};

/// A micro-operation: (is write, key, value).
type Step<'h> = (bool, &'h Value, &'h Value);

fn steps<'h>(operation: &'h Operation, value: &'h Value) -> Result<Vec<Step<'h>>, UnsupportedInput> {
    let step = |micro: &'h Value| match micro.as_sequence() {
        Some([Value::Keyword(kind) | Value::Text(kind), key, value]) => match kind.as_str() {
            "r" | "read" => Some((false, key, value)),
            "w" | "write" => Some((true, key, value)),
            _ => None,
        },
        _ => None,
    };
    let micro = value.as_sequence();
    let micro = micro
        .ok_or_else(|| UnsupportedInput::new(operation, format!("{value} is not a list of [:r k v] and [:w k v]")))?;
    let unknown =
        |micro| UnsupportedInput::new(operation, format!("{micro} is neither [:r key value] nor [:w key value]"));
    micro.iter().map(|micro| step(micro).ok_or_else(|| unknown(micro))).collect()
}

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut count = 0;
    for (key, operations) in by_key(history) {
        // The write of each key, and each read's key-value pairs.
        let mut writes: HashMap<&Value, (usize, &Value)> = HashMap::new();
        let mut reads: Vec<(usize, Vec<(&Value, &Value)>)> = Vec::new();
        let first = settings.initial.value_for(key).cloned().map_or(Initial::Usual, Initial::Given);
        let is_initial =
            |register: &Value, value: &Value| first.value_for(Some(register)).unwrap_or(&Value::Nil) == value;
        for at in operations {
            let operation = &history.operations[at];
            if !matches!(operation.op.f, Function::Read | Function::Write | Function::Txn) {
                return Err(UnsupportedInput::function(operation, "read, write and txn"));
            }
            let requested = steps(operation, &operation.op.value)?;
            if requested.iter().any(|(writes, ..)| *writes) {
                let &[(true, written, value)] = &requested[..] else {
                    return Err(UnsupportedInput::new(operation, "a write transaction must contain exactly one write"));
                };
                if operation.outcome == Outcome::Fail {
                    continue;
                }
                if is_initial(written, value) {
                    return Err(UnsupportedInput::new(
                        operation,
                        format!("it writes {value}, the initial value of {written}"),
                    ));
                }
                if let Some((earlier, _)) = writes.insert(written, (at, value)) {
                    let location = history.operations[earlier].invoked.location();
                    let reason =
                        format!("it writes {written}, which {location} also writes; each key may be written only once");
                    return Err(UnsupportedInput::new(operation, reason));
                }
            } else if let (Outcome::Ok, Some(result)) = (operation.outcome, &operation.result) {
                let mut read: Vec<(&Value, &Value)> =
                    steps(operation, result)?.into_iter().map(|(_, key, value)| (key, value)).collect();
                read.sort_unstable();
                reads.push((at, read));
            }
        }
        count += reads.len();
        for (at, read) in &reads {
            let unexpected = read.iter().find(|(key, value)| {
                let written = writes.get(*key).filter(|(_, written)| written == value);
                !is_initial(key, value)
                    && written.is_none_or(|(add, _)| {
                        history.operations[*add].invoked.index > operations::end(&history.operations[*at])
                    })
            });
            if let Some((register, value)) = unexpected {
                let description = describe_op(&history.operations[*at]);
                findings.add_violation(
                    AnomalyKind::Unexpected,
                    format!("No operation wrote {value} to {register}{}, which {description} returned.", of_key(key)),
                    vec![*at],
                );
            }
        }
        forks(history, key, &reads, &writes, &is_initial, &mut findings);
    }
    if count == 0 {
        findings.unknown_reasons.push("No read succeeded.".into());
    }
    findings.metric("reads", count);
    findings.valid_summary = format!(
        "{} {} on an order of the writes.",
        text::count(count, "read"),
        text::pluralize(count, "agrees", "agree")
    );
    Ok(findings)
}

fn forks(
    history: &Run<'_>,
    key: Option<&Value>,
    reads: &[(usize, Vec<(&Value, &Value)>)],
    writes: &HashMap<&Value, (usize, &Value)>,
    is_initial: &dyn Fn(&Value, &Value) -> bool,
    findings: &mut Findings,
) {
    // key group → its reads, each with the keys that it saw written
    let mut groups: BTreeMap<Vec<&Value>, Vec<(Vec<&Value>, usize)>> = BTreeMap::new();
    for (at, read) in reads {
        let keys = read.iter().map(|(key, _)| *key).collect();
        let seen = read.iter().filter(|(key, value)| !is_initial(key, value)).map(|(key, _)| *key).collect();
        groups.entry(keys).or_default().push((seen, *at));
    }
    let mut owner: HashMap<&Value, usize> = HashMap::new();
    for (number, keys) in groups.keys().enumerate() {
        if let Some(shared) = keys.iter().find(|key| owner.insert(key, number).is_some_and(|other| other != number)) {
            findings.unknown_reasons.push(format!("Reads of different groups of keys share {shared}{}.", of_key(key)));
            break;
        }
    }
    for reads in groups.values_mut() {
        // Sorted by size, each read must contain the previous one.
        reads.sort_by_key(|(seen, at)| (seen.len(), *at));
        for pair in reads.windows(2) {
            let (few, first) = &pair[0];
            let (many, second) = &pair[1];
            let Some(only) = few.iter().find(|key| many.binary_search(key).is_err()) else { continue };
            let Some(other) = many.iter().find(|key| few.binary_search(key).is_err()) else { continue };
            let a = describe_op(&history.operations[*first]);
            let b = describe_op(&history.operations[*second]);
            let lines = vec![format!("{a} saw {only} but not {other}"), format!("{b} saw {other} but not {only}")];
            let adds = [only, other].into_iter().filter_map(|key| Some(writes.get(*key)?.0));
            let core = [*first, *second].into_iter().chain(adds).collect();
            findings.add_explained_violation(
                AnomalyKind::named("long_fork"),
                format!("A long fork{}: two reads saw {only} and {other} in opposite orders.", of_key(key)),
                lines,
                core,
            );
        }
    }
}
