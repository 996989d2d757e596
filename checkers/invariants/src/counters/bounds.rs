//! Checks that each counter read lies between the definite and the possible additions.
//!
//! Extends Jepsen's `checker/counter` to negative amounts. An addition is definite if it succeeded before the read was
//! invoked, and possible if it was invoked before the read completed and did not fail. The lower bound sums definite
//! positive and possible negative amounts; the upper bound is symmetric. O(n log n).

use duress_checker_api::operation::says_added;
use duress_checker_api::{Initial, Run, Settings, text};
use duress_core::history::{Function, Operation, Outcome, Value};

use crate::describe::{of_key, told};
use crate::findings::Findings;
use crate::invariant::{Judgement, Unfit};
use crate::operations::{by_key, end, shown};

pub(crate) const COUNTER_BOUNDS: Judgement = Judgement {
    name: "counter-bounds",
    about: "Jepsen's counter: reads within what surely and possibly was added: add n, increment, decrement, read",
    judge,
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
    pub(crate) fn ready(self) -> Additions {
        Additions(self.0.map(Sums::ready))
    }

    /// The lowest and highest values that a read may return.
    pub(crate) fn bounds(&self, read: &Operation) -> (i128, i128) {
        let Additions([sure_up, sure_down, maybe_up, maybe_down]) = self;
        let (from, to) = (read.invoked.index, end(read));
        (sure_up.before(from) + maybe_down.before(to), maybe_up.before(to) + sure_down.before(from))
    }
}

impl Sums {
    fn add(&mut self, at: u64, amount: i128) {
        self.0.push((at, amount));
    }

    /// Sorts the entries and replaces amounts with running totals.
    fn ready(mut self) -> Sums {
        self.0.sort_unstable_by_key(|(at, _)| *at);
        let mut sum = 0;
        for (_, amount) in &mut self.0 {
            sum += *amount;
            *amount = sum;
        }
        self
    }

    /// The sum of the amounts before `position`.
    fn before(&self, place: u64) -> i128 {
        let n = self.0.partition_point(|(at, _)| *at < place);
        n.checked_sub(1).map_or(0, |last| self.0[last].1)
    }
}

fn judge(history: &Run<'_>, settings: &Settings) -> Result<Findings, Unfit> {
    let mut findings = Findings::default();
    let (mut reads, mut adds) = (0, 0);
    if settings.initial == Initial::Any {
        let why = "a counter that may have begun anywhere has no bounds".to_string();
        return Err(Unfit { place: "the initial state".into(), why });
    }
    for (key, operations) in by_key(history) {
        let first = settings.initial.of(key).map_or(Some(0), Value::as_int).map(i128::from);
        let first =
            first.ok_or_else(|| Unfit { place: "the initial state".into(), why: "it is no whole number".into() })?;
        let mut additions = Additions::default();
        let mut read = Vec::new();
        for at in operations {
            let operation = &history.operations[at];
            let amount = |sign: i128| match &operation.op.value {
                Value::Nil if operation.op.f != Function::Add => Ok(sign),
                Value::Int(n) => Ok(i128::from(*n) * sign),
                other => Err(Unfit::new(operation, format!("{other} is no whole number"))),
            };
            let amount = match &operation.op.f {
                Function::Read | Function::Get => {
                    if let Some(result) = shown(history, operation) {
                        let count = if result.is_nil() { Some(0) } else { result.as_int() };
                        read.push((
                            at,
                            count.ok_or_else(|| Unfit::new(operation, format!("it read {result}, no whole number")))?,
                        ));
                    }
                    continue;
                }
                Function::Add => amount(1)?,
                Function::Other(name) if matches!(name.as_str(), "increment" | "inc") => amount(1)?,
                Function::Other(name) if matches!(name.as_str(), "decrement" | "dec") => amount(-1)?,
                _ => return Err(Unfit::function(operation, "add, increment, decrement and read")),
            };
            if operation.outcome == Outcome::Fail {
                continue;
            }
            says_added(operation).map_err(|why| Unfit::new(operation, why))?;
            adds += 1;
            additions.add(operation, amount);
        }
        let additions = additions.ready();
        reads += read.len();
        for (at, count) in read {
            let operation = &history.operations[at];
            let (low, high) = additions.bounds(operation);
            let (low, high) = (low + first, high + first);
            if i128::from(count) < low || i128::from(count) > high {
                let which = if i128::from(count) < low { "too low" } else { "too high" };
                let said = told(operation);
                findings.wrong(
                    format!("A read{} is {which}: {said}, which must lie between {low} and {high}.", of_key(key)),
                    vec![at],
                );
            }
        }
    }
    if reads == 0 {
        findings.doubts.push("The counter was never read.".into());
    }
    findings.figure("reads", reads);
    findings.figure("adds", adds);
    findings.fine = format!("{} within bounds.", text::count(reads, "read"));
    Ok(findings)
}
