//! Eventually consistent counters.
//!
//! Follows Maelstrom's `g-counter` and `pn-counter`: after healing, each final read must equal the sum of all
//! successful additions and some subset of the indeterminate ones. Final reads start at the first `:final?` marker.
//! Without a marker, each process's last read is final if no addition was still in progress. Unlike in Maelstrom, an
//! indeterminate addition that was invoked after a read completed cannot explain it. O(n log n), plus a
//! [subset sum](super::subset_sum) for each distinct result.

use std::collections::BTreeMap;

use duress_checker_api::operation::validate_add_result;
use duress_checker_api::{AnomalyKind, Deadline, Limit, Run, Settings, text};
use duress_core::history::{Function, Outcome, Phase, Process, Value};

use super::subset_sum::{Amounts, Effort};
use crate::describe::{describe_op, of_key};
use crate::findings::Findings;
use crate::invariant::{InvariantChecker, UnsupportedInput};
use crate::operations::{by_key, end, read_result};

pub(crate) const PN_COUNTER: InvariantChecker = InvariantChecker {
    name: "pn-counter",
    description: "Maelstrom's g-counter and pn-counter: final reads return the sum of all adds: add n, read -> count",
    check,
};

/// The steps per read in the first round of the search. Each round has four times as many as the one before.
const FIRST_ROUND_STEPS: usize = 4;

/// The steps spent on describing a violation, and per read on finding further ones.
const MAX_EXPLANATION_STEPS: usize = 1 << 16;

/// With more ranges of possible sums than this, a violation does not list any.
const MAX_DESCRIBED_RANGES: usize = 100;

/// The additions and final reads of one key.
struct Counter<'h> {
    key: Option<&'h Value>,
    /// The initial value plus all successful additions.
    sum: i128,
    /// The amounts of the indeterminate additions, in invocation order.
    indeterminate: Vec<i128>,
    /// Invariant: ascending by `visible`, then by `count`.
    reads: Vec<FinalRead>,
}

struct FinalRead {
    operation: usize,
    count: i64,
    /// The number of indeterminate additions invoked before the read completed.
    visible: usize,
    /// Whether the additions can sum to `count`; `None` while that is undecided.
    possible: Option<bool>,
}

impl Counter<'_> {
    /// Tries to decide each undecided read.
    fn search(&mut self, effort: Effort) {
        for reads in self.reads.chunk_by_mut(|a, b| a.visible == b.visible) {
            let visible = &self.indeterminate[..reads[0].visible];
            // Without indeterminate additions there is no search, so the time limit does not apply.
            let is_late = || !visible.is_empty() && effort.deadline.passed();
            if reads.iter().all(|read| read.possible.is_some()) || is_late() {
                continue;
            }
            let amounts = Amounts::new(visible);
            for equal in reads.chunk_by_mut(|a, b| a.count == b.count) {
                if equal[0].possible.is_none() && !is_late() {
                    let possible = amounts.has_sum(i128::from(equal[0].count) - self.sum, effort);
                    equal.iter_mut().for_each(|read| read.possible = possible);
                }
            }
        }
    }

    /// Describes the results that a read may return.
    fn describe_sums(&self, read: &FinalRead, effort: Effort) -> String {
        let amounts = Amounts::new(&self.indeterminate[..read.visible]);
        let range = |(low, high): (i128, i128)| match (self.sum + low, self.sum + high) {
            (low, high) if low == high => low.to_string(),
            (low, high) => format!("{low} to {high}"),
        };
        if let Some(ranges) = amounts.ranges(effort).filter(|ranges| ranges.len() <= MAX_DESCRIBED_RANGES) {
            let ranges: Vec<String> = ranges.into_iter().map(range).collect();
            return format!("the adds sum to {}", text::list(&ranges, 5).replace(" and ", " or "));
        }
        let difference = i128::from(read.count) - self.sum;
        let (low, high) = amounts.bounds();
        if !(low..=high).contains(&difference) {
            return format!("the adds sum to between {} and {}", self.sum + low, self.sum + high);
        }
        let indeterminate = text::count(read.visible, "indeterminate add");
        format!("the count is {} without the {indeterminate}, and no subset of them sums to {difference}", self.sum)
    }
}

/// Decides the reads in rounds of growing effort, so that a hard read cannot hide an easy violation.
fn check_reads(history: &Run<'_>, counters: &mut [Counter<'_>], mut effort: Effort, findings: &mut Findings) {
    let undecided = loop {
        counters.iter_mut().for_each(|counter| counter.search(effort));
        let reads = || counters.iter().flat_map(|counter| &counter.reads);
        let undecided = reads().filter(|read| read.possible.is_none()).count();
        let invalid = reads().any(|read| read.possible == Some(false));
        if undecided == 0 || effort.deadline.passed() || (invalid && effort.steps >= MAX_EXPLANATION_STEPS) {
            break undecided;
        }
        effort.steps = effort.steps.saturating_mul(4);
    };
    effort.steps = MAX_EXPLANATION_STEPS;
    let mut first_undecided = None;
    for counter in counters.iter() {
        let mut reads: Vec<&FinalRead> = counter.reads.iter().collect();
        reads.sort_by_key(|read| read.operation);
        for read in reads {
            let description = || describe_op(&history.operations[read.operation]);
            match read.possible {
                Some(false) => {
                    let mut message = format!("A final read{} is wrong: {}", of_key(counter.key), description());
                    if findings.shows_more() {
                        message = format!("{message}; {}.", counter.describe_sums(read, effort));
                    }
                    findings.add_violation(AnomalyKind::WRONG_STATE, message, vec![read.operation]);
                }
                None if first_undecided.is_none() => {
                    let adds = text::count(read.visible, "indeterminate add");
                    first_undecided = Some(format!("{} depends on {adds}", description()));
                }
                _ => {}
            }
        }
    }
    if let Some(first) = first_undecided {
        let progress = format!("{} undecided; {first}", text::count(undecided, "final read"));
        match findings.violations.is_empty() {
            true => findings.give_up(Limit::Time, &progress),
            false => findings.remarks.push(format!("{progress}.")),
        }
    }
}

fn check(history: &Run<'_>, settings: &Settings) -> Result<Findings, UnsupportedInput> {
    let mut findings = Findings::default();
    let deadline = Deadline::after(settings.budget.time);
    let mut counters = Vec::new();
    for (key, operations) in by_key(history) {
        let first = settings.initial.value_for(key).map_or(Some(0), Value::as_int);
        let first = first.ok_or_else(|| UnsupportedInput {
            location: "the initial state".into(),
            reason: "the value is not an integer".into(),
        })?;
        let mut sum = i128::from(first);
        let mut indeterminate = Vec::new();
        let mut last_add = None;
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
                validate_add_result(operation)
                    .map_err(|reason| UnsupportedInput::new(operation, reason.to_string()))?;
            }
            match operation.outcome {
                Outcome::Ok => sum += amount,
                Outcome::Info => indeterminate.push((operation.invoked.index, amount)),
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
                // A run repeats the read of a node that lags, so only each node's last read counts.
                let mut last: BTreeMap<Result<&str, usize>, (usize, i64)> = BTreeMap::new();
                let node = |at: usize| history.operations[at].client.as_ref().filter(|_| !history.foreign);
                let finals =
                    reads.into_iter().filter(|(at, _)| history.phase_at(invoked(*at) as usize) >= Phase::Final);
                last.extend(finals.map(|read| (node(read.0).map(|client| client.node.as_str()).ok_or(read.0), read)));
                last.into_values().collect()
            }
            false => {
                let mut last: BTreeMap<Process, (usize, i64)> = BTreeMap::new();
                let after = reads.into_iter().filter(|(at, _)| last_add.is_none_or(|last| invoked(*at) > last));
                last.extend(after.map(|read| (history.operations[read.0].process, read)));
                last.into_values().collect()
            }
        };
        indeterminate.sort_by_key(|(invoked, _)| *invoked);
        let final_read = |(operation, count): (usize, i64)| {
            let visible = indeterminate.partition_point(|(invoked, _)| *invoked < end(&history.operations[operation]));
            FinalRead { operation, count, visible, possible: None }
        };
        let mut reads: Vec<FinalRead> = last.into_iter().map(final_read).collect();
        reads.sort_by_key(|read| (read.visible, read.count));
        let indeterminate = indeterminate.into_iter().map(|(_, amount)| amount).collect();
        counters.push(Counter { key, sum, indeterminate, reads });
    }
    let effort = Effort { steps: FIRST_ROUND_STEPS, memory_bytes: settings.budget.memory_bytes, deadline };
    check_reads(history, &mut counters, effort, &mut findings);
    let finals = counters.iter().map(|counter| counter.reads.len()).sum();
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
    let mut read: BTreeMap<&str, bool> = BTreeMap::new();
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
