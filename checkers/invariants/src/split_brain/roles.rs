//! Split brain in systems whose replies carry no term, from polled roles and the node that answered.
//!
//! A poll shows a role late, so a node counts as leader only between polls that both saw it lead. A violation needs
//! three writes in real-time order, each acknowledged within such a period: by leader A, by leader B, and by A again.
//! A failover has only the first two. Unless the scenario declares shards, the writes must also share a key, because
//! a sharded system legitimately has several leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::stored_keys::{self, Key};
use duress_checker_api::{AnomalyKind, RunView, text};
use duress_core::history::observed::ROLE_POLLS;
use duress_core::history::{EventKind, Host, OperationRef, Time};

use super::shards::Shard;
use super::{SplitBrainFindings, deaths};

/// How long the result of a poll may take to reach the history.
const REPORT_DELAY: Duration = Duration::from_millis(100);
/// How late a change of role may be seen in a history that does not record its polls: the poll interval, a poll's
/// timeout, and a margin.
const MAX_POLL_DELAY: Duration = Duration::from_millis(1500);

/// A period in which a node is known to have had one role.
struct Tenure<'r> {
    node: &'r Host,
    role: &'r str,
    leads: bool,
    from: Time,
    /// The period is empty if this is not later than `from`.
    until: Time,
}

/// A write that a leader acknowledged.
#[derive(Clone, Copy)]
struct Write {
    operation: usize,
    tenure: usize,
}

/// Three writes in real-time order. The first and the last belong to one tenure, the second to another node's.
struct Conflict([Write; 3]);

/// Checks the acknowledged writes of one shard that carry no term.
pub(super) fn check(shard: &Shard<'_>, findings: &mut SplitBrainFindings) {
    let run = shard.run;
    let tenures = tenures(shard);
    if tenures.is_empty() {
        return;
    }
    let mut by_node: BTreeMap<&Host, Vec<usize>> = BTreeMap::new();
    for (index, tenure) in tenures.iter().enumerate() {
        by_node.entry(tenure.node).or_default().push(index);
    }
    let tenure_of = |operation: OperationRef<'_>| {
        let own = by_node.get(operation.node?)?;
        let started = own.partition_point(|index| tenures[*index].from <= operation.invoked_at());
        let index = own[started.checked_sub(1)?];
        (operation.completed_at()? <= tenures[index].until).then_some(index)
    };

    let mut by_key: BTreeMap<Key<'_>, Vec<Write>> = BTreeMap::new();
    let mut followers_acknowledge = false;
    for (index, operation) in run.operations().enumerate() {
        if !shard.acknowledged(operation) || operation.term.is_some() || operation.op.is_probe() {
            continue;
        }
        let Some(tenure) = tenure_of(operation) else { continue };
        findings.attributed += 1;
        let write = Write { operation: index, tenure };
        if !tenures[tenure].leads {
            followers_acknowledge = true;
        } else if shard.name.is_some() {
            by_key.entry(None).or_default().push(write);
        } else {
            let mut keys: Vec<_> = stored_keys::written(operation.op).collect();
            if keys.is_empty() {
                // An operation on a lock or a queue, for example.
                keys.push(operation.op.key);
            }
            keys.into_iter().for_each(|key| by_key.entry(key).or_default().push(write));
        }
    }

    let conflicts = by_key.values().filter_map(|writes| conflict(run, &tenures, writes));
    let Some(Conflict(writes)) = conflicts.min_by_key(|Conflict([.., last])| last.operation) else { return };
    let (summary, mut lines) = describe(run, &tenures, writes);
    // If a client follows redirects without naming the responding node, its writes are attributed to its assigned node.
    // They then appear to be acknowledged by followers.
    let names_the_node = run.operations().any(|operation| match (operation.client, operation.node) {
        (Some(client), Some(node)) => client.node != *node,
        _ => false,
    });
    if followers_acknowledge && !names_the_node {
        lines.push(
            "Followers also acknowledged writes, so requests may have been redirected. Make the client report which \
             node responded."
                .into(),
        );
        findings.suspected.push((format!("Possibly two leaders: {summary}"), lines));
        return;
    }
    if shard.name.is_none() {
        lines.push("If these nodes are meant to lead at the same time, declare `target.role.shards`.".into());
    }
    findings.violation_with_core(
        AnomalyKind::named("two_leaders"),
        writes.map(|write| write.operation).into(),
        format!("Two leaders: {summary}"),
        lines,
    );
}

/// The first conflict among `writes`, which are in the order of their invocations.
fn conflict(run: &RunView<'_>, tenures: &[Tenure<'_>], writes: &[Write]) -> Option<Conflict> {
    // For each tenure, the write that completed first and the one that was invoked last.
    let mut extremes: BTreeMap<usize, (Write, Write)> = BTreeMap::new();
    for write in writes {
        let (first, last) = extremes.entry(write.tenure).or_insert((*write, *write));
        if run.span(write.operation).completed < run.span(first.operation).completed {
            *first = *write;
        }
        *last = *write;
    }
    let (first, middle) = writes.iter().find_map(|middle| {
        let around = |(first, last): &&(Write, Write)| {
            tenures[first.tenure].node != tenures[middle.tenure].node
                && run.precedes(first.operation, middle.operation)
                && run.precedes(middle.operation, last.operation)
        };
        extremes.values().find(around).map(|(first, _)| (*first, *middle))
    })?;
    // The closest writes make the clearest counterexample.
    let same_tenure = || writes.iter().copied().filter(|write| write.tenure == first.tenure);
    let before = same_tenure().rfind(|write| run.precedes(write.operation, middle.operation))?;
    let after = same_tenure().find(|write| run.precedes(middle.operation, write.operation))?;
    Some(Conflict([before, middle, after]))
}

fn describe(run: &RunView<'_>, tenures: &[Tenure<'_>], writes: [Write; 3]) -> (String, Vec<String>) {
    let a = &tenures[writes[0].tenure];
    let b = &tenures[writes[1].tenure];
    let from = a.from.max(b.from);
    let until = a.until.min(b.until);
    let summary = format!(
        "{} ({}) and {} ({}) both acknowledged writes as leader between {from} and {until}.",
        a.node,
        a.role.escape_debug(),
        b.node,
        b.role.escape_debug()
    );
    let line = |write: Write| {
        let operation = run.operation(write.operation);
        let node = tenures[write.tenure].node;
        let at = operation.completed_at().unwrap_or_default();
        format!("{node} acknowledged {} by {} at {at}.", operation.op, text::invoker(&operation.cloned()))
    };
    (summary, writes.map(line).into_iter().chain(text::faults(&run.without_operations(), from, until)).collect())
}

/// The periods in which the roles of the shard's nodes are known, in the order in which they start.
fn tenures<'r>(shard: &Shard<'r>) -> Vec<Tenure<'r>> {
    let run = shard.run;
    let mut tenures: Vec<Tenure<'r>> = Vec::new();
    // For each node, its current tenure and the time of its latest poll.
    let mut current: BTreeMap<&Host, (usize, Time)> = BTreeMap::new();
    let mut polled = false;
    for event in run.events {
        match &event.kind {
            EventKind::Observation(report) if shard.contains(&report.node) => {
                let Some(role) = &report.role else { continue };
                current.insert(&report.node, (tenures.len(), event.time));
                let from = event.time;
                let until = event.time;
                tenures.push(Tenure { node: &report.node, role, leads: report.leads, from, until });
            }
            EventKind::Sample(sample) if sample.what == ROLE_POLLS => {
                polled = true;
                // Polls are sequential, so this one saw the role at some moment after the previous one reported.
                if let Some((index, previous)) = current.get_mut(&sample.host) {
                    tenures[*index].until = minus(std::mem::replace(previous, event.time), REPORT_DELAY);
                }
            }
            _ => {}
        }
    }
    if polled {
        return tenures;
    }
    // Nodes that report their own roles also put terms in their replies, which the other rules use.
    if run.operations().any(|operation| operation.term.is_some())
        || shard.reports().any(|(_, report)| report.term.is_some())
    {
        return Vec::new();
    }
    let mut next_start: BTreeMap<&Host, Time> = BTreeMap::new();
    for tenure in tenures.iter_mut().rev() {
        let next = next_start.insert(tenure.node, tenure.from).unwrap_or(run.end);
        let died = deaths(run).filter(|(at, node)| *node == tenure.node && *at >= tenure.from).map(|(at, _)| at);
        tenure.until = minus(died.fold(next, Time::min), MAX_POLL_DELAY);
    }
    tenures
}

fn minus(time: Time, delay: Duration) -> Time {
    Time::from(time.duration().saturating_sub(delay))
}
