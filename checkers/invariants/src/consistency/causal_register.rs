//! Jepsen's causal register: sites access a register in turn, and each must see all earlier operations.
//!
//! Follows `jepsen.tests.causal`. The successful operations of each key are checked in completion order. The register
//! starts at 0 (or at `--initial n`), which `read-init` must return until the first write. Each write increments the
//! value, and each read returns the last write. A read of nil is a lost write unless the history's convention discards
//! it. `:link` is ignored. Linear time.

use duress_checker_api::{AnomalyKind, Run, Settings};
use duress_core::history::{Function, NilRead, Outcome, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, end};

pub(crate) const CAUSAL_REGISTER: InvariantChecker = InvariantChecker {
    name: "causal-register",
    description: "Jepsen's causal register, initially 0: read-init, write 1, read, write 2, read, in that order",
    check,
};

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut reads = 0;
    for (key, mut operations) in by_key(history) {
        operations.sort_by_key(|at| end(&history.operations[*at]));
        let initial = settings.initial.value_for(key).map_or(Some(0), Value::as_int);
        let initial = initial.ok_or_else(|| UnsupportedInput {
            location: "the initial state".into(),
            reason: "the value is not an integer".into(),
        })?;
        let mut current = initial;
        let mut last = None;
        for at in operations {
            let operation = &history.operations[at];
            let is_read = match &operation.op.f {
                Function::Write => false,
                function if function.name() == "read-init" || *function == Function::Read => true,
                _ => return Err(UnsupportedInput::function(operation, "read-init, read and write")),
            };
            if operation.outcome != Outcome::Ok {
                continue;
            }
            let value = if is_read { operation.result.as_ref().unwrap_or(&Value::Nil) } else { &operation.op.value };
            let core = || last.into_iter().chain([at]).collect();
            match (is_read, value.as_int()) {
                // Before the first write, the register may not exist yet.
                (true, _) if value.is_nil() && (last.is_none() || history.conventions.nil_read == NilRead::Unknown) => {
                }
                (true, _) if value.is_nil() => {
                    let message =
                        format!("A read{} returned nil instead of {current}: {}.", of_key(key), describe_op(operation));
                    findings.add_violation(AnomalyKind::named("wrong_read"), message, core());
                }
                (true, Some(read)) => {
                    reads += 1;
                    if read != current {
                        let message = format!(
                            "A read{} returned {read} instead of {current}: {}.",
                            of_key(key),
                            describe_op(operation)
                        );
                        findings.add_violation(AnomalyKind::named("wrong_read"), message, core());
                    }
                }
                (false, Some(written)) if Some(written) == current.checked_add(1) => {
                    (current, last) = (written, Some(at))
                }
                (false, Some(written)) => {
                    let message = format!(
                        "{written} was written{}, but the next value should be {}: {}.",
                        of_key(key),
                        i128::from(current) + 1,
                        describe_op(operation)
                    );
                    findings.add_violation(AnomalyKind::named("out_of_order"), message, core());
                }
                (_, None) => return Err(UnsupportedInput::new(operation, format!("{value} is not an integer"))),
            }
        }
    }
    if reads == 0 {
        findings.unknown_reasons.push("No read succeeded.".into());
    }
    findings.metric("reads", reads);
    findings.valid_summary =
        format!("{} the latest write.", if reads == 1 { "1 read saw".into() } else { format!("{reads} reads saw") });
    Ok(findings)
}
