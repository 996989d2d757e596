//! Decodes and searches histories of counters.

use std::hash::{Hash, Hasher};

use duress_checker_api::Deadline;
use duress_checker_api::operation::validate_add_result;
use duress_checker_api::values::ValueInterner;
use duress_core::history::{Function, KnownEffect, Operation, Value};

use super::unsupported;
use crate::models::counter::{Counter, CounterOp, CounterRet};
use crate::object::{DecodedCall, Object};
use crate::proofs::{self, ViolationProof};
use crate::search::entry::Entries;
use crate::search::{Outcome, SequentialSpec, forward, wgl};

/// A monotonic counter with lookahead: it never passes a count that is still to be read.
#[derive(Clone, Eq)]
struct MonotonicCounter<'r> {
    count: i128,
    /// The counts still to be read, ascending. Within one search, the length identifies the slice.
    unseen: &'r [i128],
}

impl PartialEq for MonotonicCounter<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.count, self.unseen.len()) == (other.count, other.unseen.len())
    }
}

impl Hash for MonotonicCounter<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        (self.count, self.unseen.len()).hash(hasher);
    }
}

impl SequentialSpec for MonotonicCounter<'_> {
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

    fn description(&self) -> &'static str {
        "linearizable counters, initially 0: add n, increment, decrement, read -> count"
    }

    fn initial(&self) -> Counter {
        Counter::default()
    }

    fn setup_ops(&self, state: &Value, _: &mut ValueInterner) -> Result<Vec<CounterOp>, String> {
        let count = state.as_int().ok_or_else(|| format!("{state} is not an integer"))?;
        Ok(vec![CounterOp::Add(count)])
    }

    fn candidate_prefixes(&self, _: &Entries<Counter>) -> Option<Vec<Vec<CounterOp>>> {
        Some(vec![vec![CounterOp::Forget]])
    }

    fn proof(&self, entries: &Entries<Counter>) -> Option<ViolationProof> {
        proofs::counter(entries)
    }

    fn search(&self, entries: &Entries<Counter>, deadline: Deadline, memory_bytes: usize, certify: bool) -> Outcome {
        let exact = || forward::search_with_fallback(self.initial(), entries, deadline, memory_bytes, certify);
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
        let monotonic = MonotonicCounter { count: 0, unseen: &unseen };
        wgl::approximate_or(monotonic.clone(), entries, (deadline, memory_bytes), || {
            match wgl::search_until(monotonic, entries, deadline, memory_bytes.min(forward::DEPTH_FIRST_BYTES)) {
                found @ Outcome::Linearizable { .. } => found,
                _ => exact(),
            }
        })
    }

    fn refines_on_read(&self) -> bool {
        true
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        _: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Counter>>,
    ) -> Result<(), String> {
        let amount = |sign: i64| match &operation.op.value {
            Value::Nil => Ok(sign),
            Value::Int(n) => n.checked_mul(sign).ok_or_else(|| format!("the amount {n} is too large")),
            other => Err(format!("{other} is not an integer")),
        };
        let amount = match (&operation.op.f, known) {
            (Function::Read | Function::Get, KnownEffect::Happened(count)) => {
                // A counter that was never updated may not exist.
                let count = if count.is_nil() { Some(0) } else { count.as_int() }
                    .ok_or_else(|| format!("{count} is not a valid count"))?;
                calls.push(DecodedCall::read_only(CounterOp::Read, CounterRet::Count(count.into())));
                return Ok(());
            }
            (Function::Read | Function::Get, _) => return Ok(()),
            (Function::Add, _) if operation.op.value == Value::Nil => return Err("the add has no amount".into()),
            (Function::Add, _) => amount(1)?,
            (Function::Other(name), _) if matches!(name.as_str(), "increment" | "inc") => amount(1)?,
            (Function::Other(name), _) if matches!(name.as_str(), "decrement" | "dec") => amount(-1)?,
            _ => return unsupported(operation, "add, increment, decrement and read"),
        };
        let done = matches!(known, KnownEffect::Happened(_)).then_some(CounterRet::Done);
        if done.is_some() {
            validate_add_result(operation).map_err(|error| error.to_string())?;
        }
        calls.push(DecodedCall::new(CounterOp::Add(amount), done));
        Ok(())
    }
}
