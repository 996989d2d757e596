//! Checks a typed history against a [`Model`].

use std::fmt;

use duress_checker_api::{Budget, Deadline, Limit};

use super::adapter::{Adapter, Spec};
use super::model::Model;
use crate::checker::calls::TypedCalls;
use crate::checker::shrink::{self, Core};
use crate::object::{Object, ObjectPartition};
use crate::pipeline::{self, PartitionLimits, PartitionVerdict};
use crate::search::Entry;

/// One operation of a concurrent history. Leave out operations that definitely had no effect.
///
/// Times may be on any scale. Intervals are closed: an operation that is invoked at the instant at which another
/// returns is concurrent with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<I, O> {
    /// The operation and its arguments.
    pub input: I,
    /// The time of the invocation.
    pub invoked: u64,
    /// The time of the return, not before `invoked`, and the result. `None` if the operation is indeterminate.
    pub returned: Option<(u64, O)>,
}

impl<I, O> Call<I, O> {
    /// An operation that returned `output`.
    pub fn ok(invoked: u64, returned: u64, input: I, output: O) -> Self {
        Call { input, invoked, returned: Some((returned, output)) }
    }

    /// An indeterminate operation, such as one that timed out. It takes effect at any time from `invoked` on, or never.
    pub fn info(invoked: u64, input: I) -> Self {
        Call { input, invoked, returned: None }
    }
}

/// The result of [`check`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Verdict {
    /// The history is linearizable. An empty history is.
    Valid,
    /// The history is not linearizable.
    Invalid(Counterexample),
    /// The budget ran out before every partition was decided, and no violation was found.
    Unknown(Limit),
}

/// Calls that have no linearization. `Display` lists them.
///
/// They are the calls of one partition up to its first failure, without the [read-only](Model::is_read_only) calls
/// that the failure does not need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The [partition](Model::partition) of the calls.
    pub partition: Option<String>,
    /// The calls, as indices into the history, in order of invocation.
    pub calls: Vec<usize>,
    /// The index of the call at whose return every order fails.
    pub failed_at: usize,
    lines: Vec<String>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let on = self.partition.as_ref().map_or(String::new(), |name| format!(" on {name}"));
        write!(f, "No order of these calls{on} explains the result of call {}:", self.failed_at)?;
        self.lines.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

/// Checks whether a history is linearizable with respect to a model. The calls may be listed in any order.
///
/// # Panics
///
/// If a call returns before it is invoked.
pub fn check<M: Model>(model: &M, history: &[Call<M::Input, M::Output>], budget: &Budget) -> Verdict {
    let deadline = Deadline::after(budget.time);
    let memory = budget.memory_bytes;
    let object = Adapter { name: "model", model, decoders: None };
    let parts = object.split(entries(model, history));
    let completed =
        |part: &ObjectPartition<Spec<'_, M>>| part.entries.iter().filter(|entry| entry.returned.is_some()).count();
    let sizes: Vec<_> = parts.iter().map(|part| (part.entries.len(), completed(part))).collect();
    let search = |at: usize, limits: PartitionLimits| {
        let outcome = object.search(&parts[at].entries, limits.deadline, limits.memory, false);
        (PartitionVerdict::from_outcome(outcome, false, |_| None), false)
    };
    let answers = pipeline::search_all(&search, &sizes, PartitionLimits { deadline, memory, certify: false });
    let mut verdict = Verdict::Valid;
    for (ObjectPartition { entries, sources, .. }, (answer, _)) in parts.iter().zip(answers) {
        match answer {
            PartitionVerdict::Valid => {}
            PartitionVerdict::Unknown { limit, .. } => verdict = Verdict::Unknown(limit),
            PartitionVerdict::Invalid { stuck: Some(stuck), .. } => {
                let all =
                    Core { calls: (0..entries.len()).collect(), blocking: Some(stuck), rule: None, minimal: true };
                let core = shrink::minimize(&TypedCalls::new(&object, entries), all, deadline, memory, false);
                let calls: Vec<usize> = core.calls.iter().map(|at| sources[*at] as usize).collect();
                return Verdict::Invalid(Counterexample {
                    partition: model.partition(&entries[stuck].op),
                    failed_at: sources[core.blocking.unwrap_or(stuck)] as usize,
                    lines: calls.iter().map(|at| line(model, *at, &history[*at])).collect(),
                    calls,
                });
            }
            _ => unreachable!("the other answers need a monitor, certification or an unknown initial state"),
        }
    }
    verdict
}

/// The calls in order of invocation. Times become distinct positions from 1 on, as the shrinker requires.
fn entries<'m, M: Model>(model: &'m M, history: &[Call<M::Input, M::Output>]) -> ObjectPartition<Spec<'m, M>> {
    let mut events = Vec::with_capacity(history.len() * 2);
    for (at, call) in history.iter().enumerate() {
        match call.returned {
            Some((end, _)) => {
                assert!(call.invoked <= end, "call {at} returns at {end}, before its invocation at {}", call.invoked);
                events.push((end, true, at));
            }
            None if model.is_read_only(&call.input) => continue,
            None => {}
        }
        events.push((call.invoked, false, at));
    }
    events.sort_unstable();
    let mut entries = Vec::<Entry<_, _>>::new();
    let mut sources = Vec::new();
    let mut entry_of = vec![0; history.len()];
    for (position, (_, is_return, at)) in (1..).zip(events) {
        let Call { input, returned, .. } = &history[at];
        if is_return {
            entries[entry_of[at]].returned = returned.as_ref().map(|(_, output)| (position, output.clone()));
        } else {
            entry_of[at] = entries.len();
            entries.push(Entry {
                op: input.clone(),
                invoked: position,
                returned: None,
                passive: model.is_read_only(input),
            });
            sources.push(at as u32);
        }
    }
    ObjectPartition { key: None, entries, sources }
}

fn line<M: Model>(model: &M, at: usize, call: &Call<M::Input, M::Output>) -> String {
    let (end, output) = call.returned.as_ref().map(|(end, output)| (end.to_string(), output)).unzip();
    format!("call {at} ({}..{}): {}", call.invoked, end.unwrap_or_default(), model.describe(&call.input, output))
}
