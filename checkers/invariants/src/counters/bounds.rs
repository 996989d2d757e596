//! Checks that each counter read lies between the definite and the possible additions.
//!
//! Extends Jepsen's `checker/counter` to negative amounts. An addition is definite if it succeeded before the read was
//! invoked, and possible if it was invoked before the read completed and did not fail. The lower bound sums definite
//! positive and possible negative amounts; the upper bound is symmetric. O(n log n).

use duress_checker_api::operation::validate_add_result;
use duress_checker_api::{AnomalyKind, Initial, Run, Settings, text};
use duress_core::history::{Function, Operation, Outcome, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, end, read_result};

pub(crate) const COUNTER_BOUNDS: InvariantChecker = InvariantChecker {
    name: "counter-bounds",
    description: "Jepsen's counter: reads lie within the possible sums: add n, increment, decrement, read",
    check,
};

/// Prefix sums of amounts by history index.
#[derive(Default)]
struct Sums(Vec<(u64, i128)>);

/// Additions, split into definite and possible, and by sign.
#[derive(Default)]
pub(crate) struct Additions([Sums; 4]);

impl Additions {
    /// Records an addition that did not fail.
    pub(crate) fn add(&mut self, operation: &Operation, amount: i128) {
        let Additions([sure_up, sure_down, maybe_up, maybe_down]) = self;
        let (sure, maybe) = if amount > 0 { (sure_up, maybe_up) } else { (sure_down, maybe_down) };
        maybe.add(operation.invoked.index, amount);
        if operation.outcome == Outcome::Ok {
            sure.add(end(operation), amount);
        }
    }

    /// Computes the prefix sums. Call before `bounds`.
    pub(crate) fn finish(self) -> Additions {
        Additions(self.0.map(Sums::finish))
    }

    /// The lowest and highest values that a read may return.
    pub(crate) fn bounds(&self, read: &Operation) -> (i128, i128) {
        let Additions([sure_up, sure_down, maybe_up, maybe_down]) = self;
        let from = read.invoked.index;
        let to = end(read);
        (sure_up.before(from) + maybe_down.before(to), maybe_up.before(to) + sure_down.before(from))
    }
}

impl Sums {
    fn add(&mut self, at: u64, amount: i128) {
        self.0.push((at, amount));
    }

    /// Sorts the entries and replaces amounts with running totals.
    fn finish(mut self) -> Sums {
        self.0.sort_unstable_by_key(|(at, _)| *at);
        let mut sum = 0;
        for (_, amount) in &mut self.0 {
            sum += *amount;
            *amount = sum;
        }
        self
    }

    /// The sum of the amounts before `position`.
    fn before(&self, position: u64) -> i128 {
        let n = self.0.partition_point(|(at, _)| *at < position);
        n.checked_sub(1).map_or(0, |last| self.0[last].1)
    }
}

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let mut reads = 0;
    let mut adds = 0;
    if settings.initial == Initial::Any {
        let reason = "the bounds of a counter require a known initial value".to_string();
        return Err(UnsupportedInput { location: "the initial state".into(), reason });
    }
    for (key, operations) in by_key(history) {
        let initial = settings.initial.value_for(key).map_or(Some(0), Value::as_int).map(i128::from);
        let initial = initial.ok_or_else(|| UnsupportedInput {
            location: "the initial state".into(),
            reason: "the value is not an integer".into(),
        })?;
        let mut additions = Additions::default();
        let mut read = Vec::new();
        for at in operations {
            let operation = &history.operations[at];
            let amount = |sign: i128| match &operation.op.value {
                Value::Nil if operation.op.f != Function::Add => Ok(sign),
                Value::Int(n) => Ok(i128::from(*n) * sign),
                other => Err(UnsupportedInput::new(operation, format!("{other} is not an integer"))),
            };
            let amount = match &operation.op.f {
                Function::Read | Function::Get => {
                    if let Some(result) = read_result(history, operation) {
                        let count = if result.is_nil() { Some(0) } else { result.as_int() };
                        read.push((
                            at,
                            count.ok_or_else(|| {
                                UnsupportedInput::new(
                                    operation,
                                    format!("the read returned {result}, which is not an integer"),
                                )
                            })?,
                        ));
                    }
                    continue;
                }
                Function::Add => amount(1)?,
                Function::Other(name) if matches!(name.as_str(), "increment" | "inc") => amount(1)?,
                Function::Other(name) if matches!(name.as_str(), "decrement" | "dec") => amount(-1)?,
                _ => return Err(UnsupportedInput::function(operation, "add, increment, decrement and read")),
            };
            if operation.outcome == Outcome::Fail {
                continue;
            }
            validate_add_result(operation).map_err(|reason| UnsupportedInput::new(operation, reason.to_string()))?;
            adds += 1;
            additions.add(operation, amount);
        }
        let additions = additions.finish();
        reads += read.len();
        for (at, count) in read {
            let operation = &history.operations[at];
            let (low, high) = additions.bounds(operation);
            let low = low + initial;
            let high = high + initial;
            if i128::from(count) < low || i128::from(count) > high {
                let which = if i128::from(count) < low { "too low" } else { "too high" };
                let kind = AnomalyKind::Named(which.replace(' ', "_").into());
                let description = describe_op(operation);
                findings.add_violation(
                    kind,
                    format!("A read{} is {which}: {description}; expected {low} to {high}.", of_key(key)),
                    vec![at],
                );
            }
        }
    }
    if reads == 0 {
        findings.unknown_reasons.push("The counter was never read.".into());
    }
    findings.metric("reads", reads);
    findings.metric("adds", adds);
    findings.valid_summary = format!("{} within bounds.", text::count(reads, "read"));
    Ok(findings)
}
