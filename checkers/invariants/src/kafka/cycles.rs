//! Finds circular information flow: cycles of write-read dependencies (G1c), also through real-time order.
//!
//! Write-write dependencies are left out, as in Jepsen without `:ww-deps`: Kafka doesn't isolate writes, so cycles with
//! them (G0, and G1c through them) are normal.

use duress_checker_api::{Run, text};
use duress_core::history::Outcome;

use super::Anomalies;
use super::logs::Logs;
use super::parse::KafkaOperation;
use crate::describe::describe_op;
use crate::operations::end;

/// How many operations of a cycle are described.
const MAX_SHOWN: usize = 6;

pub(super) fn check(history: &Run<'_>, steps: &[KafkaOperation<'_>], logs: &Logs<'_>, anomalies: &mut Anomalies) {
    let operations = &history.operations;
    let senders = |(at, step): (usize, &KafkaOperation<'_>)| {
        step.polled.iter().filter_map(|message| logs.sender(message)).filter(|sender| *sender != at).collect()
    };
    let mut predecessors: Vec<Vec<usize>> = steps.iter().enumerate().map(senders).collect();
    let mut report = |name, summary: &str, cycle: Vec<usize>| {
        let cycle: Vec<usize> = cycle.into_iter().filter(|node| *node < operations.len()).collect();
        let shown: Vec<String> = cycle.iter().map(|at| describe_op(&operations[*at])).collect();
        anomalies.invalid(name, &cycle, || format!("{summary}: {}.", text::list(&shown, MAX_SHOWN)));
    };
    if let Some(cycle) = find_cycle(&predecessors) {
        return report("G1c", "Transactions polled each other's messages in a cycle", cycle);
    }

    // One extra node per successful completion, in a chain, keeps the real-time order linear in size.
    let succeeded = operations.iter().enumerate().filter(|(_, operation)| operation.outcome == Outcome::Ok);
    let mut completions: Vec<(u64, usize)> = succeeded.map(|(at, operation)| (end(operation), at)).collect();
    completions.sort_unstable();
    let last_of = |count: usize| count.checked_sub(1).map(|rank| operations.len() + rank);
    for (operation, before) in operations.iter().zip(&mut predecessors) {
        before.extend(last_of(completions.partition_point(|(end, _)| *end < operation.invoked.index)));
    }
    let chain = completions.iter().enumerate().map(|(rank, (_, at))| last_of(rank).into_iter().chain([*at]).collect());
    predecessors.extend(chain);
    if let Some(cycle) = find_cycle(&predecessors) {
        report("G1c-realtime", "A message was polled before it could have been sent", cycle);
    }
}

/// Some cycle of a graph, by depth-first search without recursion.
fn find_cycle(edges: &[Vec<usize>]) -> Option<Vec<usize>> {
    let mut followed = vec![0; edges.len()];
    let mut on_path = vec![false; edges.len()];
    let mut path = Vec::new();
    for root in 0..edges.len() {
        path.push(root);
        while let Some(&node) = path.last() {
            let next = edges[node].get(followed[node]).copied();
            on_path[node] = next.is_some();
            followed[node] += 1;
            match next {
                Some(next) if on_path[next] => return Some(path.into_iter().skip_while(|on| *on != next).collect()),
                Some(next) => path.push(next),
                None => _ = path.pop(),
            }
        }
    }
    None
}
