//! Eventually consistent counters.
//!
//! Follows Maelstrom's `g-counter` and `pn-counter`: after healing, each final read must equal the sum of all
//! successful additions and some subset of the indeterminate ones. Final reads start at the first `:final?` marker.
//! Without a marker, each process's last read is final if no addition was still in progress. O(n log n), plus a cost in
//! the number of gaps between possible sums.

use duress_checker_api::operation::validate_add_result;
use duress_checker_api::{Deadline, Run, Settings, text};
use duress_collections::SortedMap;
use duress_core::history::{Function, Outcome, Phase, Process, Value};

use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, end, read_result};

pub(crate) const PN_COUNTER: InvariantChecker = InvariantChecker {
    name: "pn-counter",
    description: "Maelstrom's g-counter and pn-counter: final reads return the sum of all adds: add n, read -> count",
    check,
};

/// Above this many ranges, the possible sums are merged into one range.
const MAX_RANGES: usize = 10_000;

/// The sums that are possible, as ranges in ascending order with gaps between them.
struct PossibleSums(Vec<(i128, i128)>);

impl PossibleSums {
    /// Adds an amount that may or may not count. Returns false if the gaps between sums had to be forgotten.
    fn add_indeterminate(&mut self, amount: i128) -> bool {
        let moved = self.0.iter().map(|(low, high)| (low + amount, high + amount));
        let mut all: Vec<(i128, i128)> = self.0.iter().copied().chain(moved).collect();
        all.sort_unstable();
        let mut joined: Vec<(i128, i128)> = Vec::with_capacity(all.len());
        for (low, high) in all {
            match joined.last_mut() {
                Some(last) if low <= last.1 + 1 => last.1 = last.1.max(high),
                _ => joined.push((low, high)),
            }
        }
        let exact = joined.len() <= MAX_RANGES;
        if !exact {
            joined = vec![(joined[0].0, joined[joined.len() - 1].1)];
        }
        self.0 = joined;
        exact
    }

    fn describe(&self) -> String {
        let range = |(low, high): &(i128, i128)| if low == high { low.to_string() } else { format!("{low} to {high}") };
        text::list(&self.0.iter().map(range).collect::<Vec<_>>(), 5).replace(" and ", " or ")
    }
}

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let deadline = Deadline::after(settings.budget.time);
    let mut finals = 0;
    for (key, operations) in by_key(history) {
        let first = settings.initial.value_for(key).map_or(Some(0), Value::as_int);
        let first = first.ok_or_else(|| UnsupportedInput {
            location: "the initial state".into(),
            reason: "the value is not an integer".into(),
        })?;
        let (mut sum, mut indeterminate, mut last_add) = (i128::from(first), Vec::new(), None);
        let mut reads: Vec<(usize, i64)> = Vec::new();
        for at in operations {
            let operation = &history.operations[at];
            let sign = match &operation.op.f {
                Function::Add => 1,
                Function::Other(name) if matches!(name.as_str(), "increment" | "inc") => 1,
                Function::Other(name) if matches!(name.as_str(), "decrement" | "dec") => -1,
                Function::Read | Function::Get => {
                    if let Some(result) = read_result(history, operation) {
                        let count = if result.is_nil() { Some(0) } else { result.as_int() };
                        let count = count.ok_or_else(|| {
                            UnsupportedInput::new(
                                operation,
                                format!("the read returned {result}, which is not an integer"),
                            )
                        })?;
                        reads.push((at, count));
                    }
                    continue;
                }
                _ => return Err(UnsupportedInput::function(operation, "add, increment, decrement and read")),
            };
            let amount = match &operation.op.value {
                Value::Nil if operation.op.f != Function::Add => sign,
                Value::Int(amount) => i128::from(*amount) * sign,
                other => return Err(UnsupportedInput::new(operation, format!("{other} is not an integer"))),
            };
            if operation.outcome == Outcome::Ok {
                validate_add_result(operation).map_err(|reason| UnsupportedInput::new(operation, reason))?;
            }
            match operation.outcome {
                Outcome::Ok => sum += amount,
                Outcome::Info => indeterminate.push(amount),
                Outcome::Fail => continue,
            }
            // Indeterminate additions may take effect at any time; the possible sums cover them.
            if operation.outcome == Outcome::Ok {
                last_add = last_add.max(Some(end(operation)));
            }
        }
        let invoked = |at: usize| history.operations[at].invoked.index;
        let marked = history.phase_start(Phase::Final).is_some();
        let last: Vec<(usize, i64)> = match marked {
            true => {
                reads.into_iter().filter(|(at, _)| history.phase_at(invoked(*at) as usize) >= Phase::Final).collect()
            }
            false => {
                let mut last: SortedMap<Process, (usize, i64)> = SortedMap::new();
                let after = reads.into_iter().filter(|(at, _)| last_add.is_none_or(|last| invoked(*at) > last));
                last.extend(after.map(|read| (history.operations[read.0].process, read)));
                last.into_values().collect()
            }
        };
        finals += last.len();
        let mut possible = PossibleSums(vec![(sum, sum)]);
        let mut exact = true;
        for amount in indeterminate {
            if findings.out_of_time(deadline) {
                return Ok(findings);
            }
            exact &= possible.add_indeterminate(amount);
        }
        if !exact {
            let limit = format!("The possible sums{} exceed the limit of {MAX_RANGES} ranges", of_key(key));
            findings.unknown_reasons.push(format!("{limit}, so only their bounds were checked."));
        }
        for (at, count) in last {
            let count = i128::from(count);
            if possible.0.get(possible.0.partition_point(|(_, high)| *high < count)).is_none_or(|(low, _)| count < *low)
            {
                let description = describe_op(&history.operations[at]);
                let message = format!(
                    "A final read{} is wrong: {description}; the adds sum to {}.",
                    of_key(key),
                    possible.describe()
                );
                findings.add_violation(message, vec![at]);
            }
        }
    }
    if finals == 0 {
        findings.unknown_reasons.push("The counter was not read after the last add.".into());
    }
    if !history.foreign {
        check_every_node_was_read(history, &mut findings);
    }
    findings.metric("final_reads", finals);
    findings.valid_summary = format!(
        "{} the sum of all adds.",
        if finals == 1 { "1 final read returned".into() } else { format!("{finals} final reads returned") }
    );
    Ok(findings)
}

/// A node whose final reads all failed may hold any value.
fn check_every_node_was_read(history: &Run<'_>, findings: &mut Findings) {
    let mut read: SortedMap<&str, bool> = SortedMap::new();
    for operation in history.operations.iter().filter(|o| history.phase_at(o.invoked.index as usize) >= Phase::Final) {
        if let Some(client) = &operation.client {
            *read.entry(&client.node).or_default() |= operation.outcome == Outcome::Ok;
        }
    }
    let unread: Vec<&str> = read.iter().filter(|(_, ok)| !**ok).map(|(node, _)| *node).collect();
    if !unread.is_empty() {
        findings.unknown_reasons.push(format!("The final read failed on {}.", text::list(&unread, 9)));
    }
    if !read.is_empty() {
        findings.coverage.push(("nodes read back", read.len() - unread.len(), read.len()));
    }
}
