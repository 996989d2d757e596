//! Checks that at most one conditional insert per key succeeds.
//!
//! Follows Jepsen's `adya/g2`: two transactions each insert a row if the key has none. If both succeed, they form an
//! anti-dependency cycle (G2 in Adya, *Weak Consistency*, 1999), which serializability forbids. An insert is `[key
//! [a-id nil]]` or `[key [nil b-id]]`. Expected linear time.

use std::collections::BTreeMap;

use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::{Outcome, Value};

use crate::describe::describe_op;
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};

pub(crate) const G2: InvariantChecker = InvariantChecker {
    name: "g2",
    description: "Jepsen's G2: at most one conditional insert per key succeeds: insert [key [a b]]",
    check,
};

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut keys: BTreeMap<&Value, Vec<usize>> = BTreeMap::new();
    for (at, operation) in history.operations.iter().enumerate() {
        if operation.op.f.name() != "insert" {
            return Err(UnsupportedInput::function(operation, "insert"));
        }
        let key = match (&operation.op.key, operation.op.value.as_sequence()) {
            (Some(key), _) | (None, Some([key, _])) => key,
            _ => return Err(UnsupportedInput::new(operation, format!("{} is not [key [a b]]", operation.op.value))),
        };
        let inserted = keys.entry(key).or_default();
        inserted.extend((operation.outcome == Outcome::Ok).then_some(at));
    }
    let legal = keys.values().filter(|inserts| inserts.len() == 1).count();
    for (key, inserts) in &keys {
        if let [first, second, ..] = inserts[..] {
            let a = describe_op(&history.operations[first]);
            let b = describe_op(&history.operations[second]);
            let n = text::count(inserts.len(), "insert");
            findings.add_violation(
                AnomalyKind::named("g2"),
                format!("{n} of key {key} succeeded, and neither saw the other: {a} and {b}."),
                vec![first, second],
            );
        }
    }
    if legal == 0 && findings.violations.is_empty() {
        findings.unknown_reasons.push("No insert succeeded.".into());
    }
    findings.metric("key-count", keys.len());
    findings.metric("legal-count", legal);
    findings.metric("illegal-count", findings.violations.len());
    findings.valid_summary = format!("{}, each with at most one successful insert.", text::count(keys.len(), "key"));
    Ok(findings)
}
