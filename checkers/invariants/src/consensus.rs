//! Consensus on one value per key.
//!
//! Each proposal returns the decided value. All decisions must be equal (agreement), and the value must already have
//! been proposed (validity): the safety properties of consensus (Fischer, Lynch and Paterson, 1985). `nil` is a no-op
//! decision and needs no proposal. Termination is left to the statistics. Expected linear time.

use std::collections::HashMap;

use duress_checker_api::{AnomalyKind, Run, Settings, text};
use duress_core::history::{Outcome, Value};

use crate::describe::{abbreviate, describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, end};

pub(crate) const CONSENSUS: InvariantChecker = InvariantChecker {
    name: "consensus",
    description: "all clients decide the same value, and that value was proposed: propose v -> decided",
    check,
};

fn check(history: &Run<'_>, _: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut decided = 0;
    let mut answers = 0;
    for (key, operations) in by_key(history) {
        // The first proposal of each value.
        let mut proposed: HashMap<&Value, usize> = HashMap::new();
        let mut first: Option<(&Value, usize)> = None;
        for at in operations.iter().copied() {
            let operation = &history.operations[at];
            if operation.op.f.name() != "propose" {
                return Err(UnsupportedInput::function(operation, "propose"));
            }
            proposed.entry(&operation.op.value).or_insert(at);
        }
        for at in operations {
            let operation = &history.operations[at];
            if operation.outcome != Outcome::Ok {
                continue;
            }
            answers += 1;
            let value = operation.result.as_ref().unwrap_or(&Value::Nil);
            match proposed.get(value) {
                _ if value.is_nil() => {}
                None => findings.add_violation(
                    AnomalyKind::Unexpected,
                    format!("{} returned a value that was never proposed.", describe_op(operation)),
                    vec![at],
                ),
                Some(by) if history.operations[*by].invoked.index > end(operation) => {
                    let by = *by;
                    let message = format!(
                        "{} returned a value that was proposed only later, by {}.",
                        describe_op(operation),
                        describe_op(&history.operations[by])
                    );
                    findings.add_violation(AnomalyKind::Unexpected, message, vec![at, by]);
                }
                Some(_) => {}
            }
            match first {
                None => {
                    decided += 1;
                    first = Some((value, at));
                }
                Some((other, _)) if other == value => {}
                Some((other, by)) => {
                    let name = |value: &Value| if value.is_nil() { "nothing".to_string() } else { abbreviate(value) };
                    let message = format!(
                        "Conflicting decisions{}: {} in {}, but {} in {}.",
                        of_key(key),
                        name(other),
                        describe_op(&history.operations[by]),
                        name(value),
                        describe_op(operation)
                    );
                    findings.add_violation(AnomalyKind::named("disagreement"), message, vec![by, at]);
                }
            }
        }
    }
    if answers == 0 {
        findings.unknown_reasons.push("No value was decided.".into());
    }
    findings.metric("decided", decided);
    findings.metric("answers", answers);
    findings.valid_summary =
        format!("Agreement holds for {} in {}.", text::count(answers, "proposal"), text::count(decided, "instance"));
    Ok(findings)
}
