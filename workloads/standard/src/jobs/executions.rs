//! Collects what a history shows about each job.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::Run;
use duress_core::history::{Function, Host, Outcome, Phase, Value};

use super::PENDING;

/// The operations that concern one job, as indices.
#[derive(Default)]
pub(super) struct Job {
    pub(super) submissions: Vec<usize>,
    /// The first acknowledged submission.
    pub(super) acknowledged: Option<usize>,
    /// For each execution, the first read that shows it.
    pub(super) sightings: Vec<usize>,
    /// Whether a read shows the job although no submission can have taken effect by then.
    pub(super) is_unexpected: bool,
}

/// The jobs of one key.
#[derive(Default)]
pub(super) struct Queue<'r> {
    pub(super) jobs: BTreeMap<&'r Value, Job>,
    /// The last successful final read of each node, with its elements.
    pub(super) final_reads: BTreeMap<Option<&'r Host>, (usize, &'r [Value])>,
    /// The nodes whose last final read failed, so that their last successful one may predate the recovery limit.
    failing: BTreeSet<Option<&'r Host>>,
    /// The last successful final list of pending jobs.
    pub(super) pending: BTreeSet<&'r Value>,
}

impl Queue<'_> {
    /// Whether some node was read to the end of the final phase.
    pub(super) fn is_read_back(&self) -> bool {
        self.final_reads.keys().any(|node| !self.failing.contains(node))
    }
}

/// The queue of each key. An error is the index of an unsupported operation.
pub(super) fn collect<'r>(run: &'r Run<'_>) -> Result<BTreeMap<Option<&'r Value>, Queue<'r>>, usize> {
    let mut queues: BTreeMap<_, Queue<'r>> = BTreeMap::new();
    let operations = run.operations.iter().enumerate();
    for (at, operation) in operations.clone().filter(|(_, operation)| operation.op.f == Function::Add) {
        let job = queues.entry(operation.op.key.as_ref()).or_default().jobs.entry(&operation.op.value).or_default();
        job.submissions.push(at);
        job.acknowledged = job.acknowledged.or((operation.outcome == Outcome::Ok).then_some(at));
    }
    for (at, operation) in operations.filter(|(_, operation)| operation.op.f != Function::Add) {
        let is_read = operation.op.f == Function::Read;
        if !is_read && operation.op.name() != PENDING {
            return Err(at);
        }
        let queue = queues.entry(operation.op.key.as_ref()).or_default();
        let is_final = run.phase_at(run.spans[at].invoked) >= Phase::Final;
        let node = operation.client.as_ref().map(|client| &client.node);
        if operation.outcome != Outcome::Ok {
            queue.failing.extend((is_read && is_final).then_some(node));
            continue;
        }
        let elements = match &operation.result {
            None | Some(Value::Nil) => &[],
            Some(list) => list.as_elements().ok_or(at)?,
        };
        if !is_read {
            queue.pending = elements.iter().collect();
            continue;
        }
        if is_final {
            queue.failing.remove(&node);
            queue.final_reads.insert(node, (at, elements));
        }
        let mut counts: BTreeMap<&Value, usize> = BTreeMap::new();
        for element in elements {
            let job = queue.jobs.entry(element).or_default();
            let count = counts.entry(element).or_default();
            *count += 1;
            if *count > job.sightings.len() {
                let is_possible =
                    |one: &usize| run.operations[*one].outcome != Outcome::Fail && !run.precedes(at, *one);
                job.is_unexpected |= !job.submissions.iter().any(is_possible);
                job.sightings.push(at);
            }
        }
    }
    Ok(queues)
}
