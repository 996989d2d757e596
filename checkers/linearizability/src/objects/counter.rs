//! Decodes and searches histories of counters.

use std::hash::{Hash, Hasher};

use duress_checker_api::Deadline;
use duress_checker_api::operation::says_added;
use duress_checker_api::values::Values;
use duress_core::history::{Function, Known, Operation, Value};

use super::cannot;
use crate::models::counter::{Counter, CounterOp, CounterRet};
use crate::object::{Call, Object};
use crate::proofs::{self, Proof};
use crate::search::entry::Entries;
use crate::search::{Outcome, SequentialSpec, forward, wgl};

/// A monotonic counter with lookahead: it never passes a count that is still to be read.
#[derive(Clone, Eq)]
struct Rising<'r> {
    count: i128,
    /// The counts still to be read, ascending. Within one search, the length identifies the slice.
    unseen: &'r [i128],
}

impl PartialEq for Rising<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.count, self.unseen.len()) == (other.count, other.unseen.len())
    }
}

impl Hash for Rising<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.count, self.unseen.len()).hash(hasher);
    }
}

impl SequentialSpec for Rising<'_> {
    type Op = CounterOp;
    type Ret = CounterRet;

    /// Called only for indeterminate adds. One that would overshoot has no effect, so the search skips it.
    fn invoke(&mut self, op: &CounterOp) -> CounterRet {
        self.is_valid_step(op, &CounterRet::Done);
        CounterRet::Done
    }

    fn is_valid_step(&mut self, op: &CounterOp, ret: &CounterRet) -> bool {
        match (*op, *ret, self.unseen) {
            (CounterOp::Add(amount), _, [next, ..]) if self.count + i128::from(amount) > *next => return false,
            (CounterOp::Add(amount), ..) => self.count += i128::from(amount),
            (CounterOp::Read, CounterRet::Count(seen), [_, rest @ ..]) if seen == self.count => self.unseen = rest,
            _ => return false,
        }
        true
    }
}

/// The counts read, ascending, or `None` if the counter ever decreases.
fn counts(entries: &Entries<Counter>) -> Option<Vec<i128>> {
    let mut counts = Vec::new();
    for entry in entries {
        match (entry.op, entry.returned) {
            (CounterOp::Add(..0), _) => return None,
            (_, Some((_, CounterRet::Count(count)))) => counts.push(count),
            _ => {}
        }
    }
    counts.sort_unstable();
    Some(counts)
}

/// One counter per key, initially zero.
#[derive(Clone, Copy)]
pub(crate) struct Counters;

impl Object for Counters {
    type Spec = Counter;

    fn name(&self) -> &'static str {
        "counter"
    }

    fn about(&self) -> &'static str {
        "linearizable counters, zero at first: add n, increment, decrement, read -> count"
    }

    fn initial(&self) -> Counter {
        Counter::default()
    }

    fn begin(&self, state: &Value, _: &mut Values) -> Result<Vec<CounterOp>, String> {
        let count = state.as_int().ok_or_else(|| format!("{state} is no whole number"))?;
        Ok(vec![CounterOp::Add(count)])
    }

    fn pasts(&self, _: &Entries<Counter>) -> Option<Vec<Vec<CounterOp>>> {
        Some(vec![vec![CounterOp::Forget]])
    }

    fn proof(&self, entries: &Entries<Counter>) -> Option<Proof> {
        proofs::counter(entries)
    }

    fn search(&self, entries: &Entries<Counter>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        let exact = || forward::either(self.initial(), entries, deadline, memory_bytes, certify);
        // The exact search would try every sum of indeterminate adds at every dead end.
        if entries.iter().all(|entry| entry.returned.is_some())
            || entries.iter().any(|entry| entry.op == CounterOp::Forget)
        {
            return exact();
        }
        if let Some(outcome) = proofs::counter(entries).and_then(|proof| proof.outcome(entries)) {
            return outcome;
        }
        let Some(unseen) = counts(entries) else { return exact() };
        // The lookahead cannot identify the failing return.
        let rising = Rising { count: 0, unseen: &unseen };
        wgl::thrifty_or(rising.clone(), entries, (deadline, memory_bytes), || {
            match wgl::search_until(rising, entries, deadline, memory_bytes.min(forward::FIRST_TRY)) {
                found @ Outcome::Linearizable { .. } => found,
                _ => exact(),
            }
        })
    }

    fn learns(&self) -> bool {
        true
    }

    fn calls(
        &self,
        operation: &Operation,
        known: Known<'_>,
        _: &mut Values,
        calls: &mut Vec<Call<Counter>>,
    ) -> Result<(), String> {
        let amount = |sign: i64| match &operation.op.value {
            Value::Nil => Ok(sign),
            Value::Int(n) => n.checked_mul(sign).ok_or_else(|| format!("{n} is too large an amount")),
            other => Err(format!("{other} is no whole number")),
        };
        let amount = match (&operation.op.f, known) {
            (Function::Read | Function::Get, Known::Happened(count)) => {
                // A counter that was never updated may not exist.
                let count = if count.is_nil() { Some(0) } else { count.as_int() }
                    .ok_or_else(|| format!("a counter can't read {count}"))?;
                calls.push(Call::look(CounterOp::Read, CounterRet::Count(count.into())));
                return Ok(());
            }
            (Function::Read | Function::Get, _) => return Ok(()),
            (Function::Add, _) if operation.op.value == Value::Nil => return Err("an add without an amount".into()),
            (Function::Add, _) => amount(1)?,
            (Function::Other(name), _) if matches!(name.as_str(), "increment" | "inc") => amount(1)?,
            (Function::Other(name), _) if matches!(name.as_str(), "decrement" | "dec") => amount(-1)?,
            _ => return cannot(operation, "add, increment, decrement and read"),
        };
        let done = matches!(known, Known::Happened(_)).then_some(CounterRet::Done);
        if done.is_some() {
            says_added(operation)?;
        }
        calls.push(Call::new(CounterOp::Add(amount), done));
        Ok(())
    }
}
