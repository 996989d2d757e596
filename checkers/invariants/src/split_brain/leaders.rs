//! Split brain in systems that have terms: by the terms in observations and in replies.

use duress_checker_api::{Run, Span, text};
use duress_collections::{SharedSort, SortedMap, SortedSet};
use duress_core::history::{Host, Operation, Outcome, Time};

use super::SplitBrainFindings;
use super::shards::Shard;
use crate::describe::period;

/// Maximum number of terms or leader pairs listed.
const MAX_LISTED: usize = 5;

/// A reply attributed to a node and a term.
#[derive(Clone, Copy)]
struct TermAck<'r> {
    operation: usize,
    node: &'r Host,
    term: u64,
    invoked: usize,
    completed: usize,
    at: Time,
}

/// Write acknowledgements with a known node and term, in completion order.
fn acks<'r>(shard: &Shard<'r>) -> Vec<TermAck<'r>> {
    replies(shard, |operation| shard.acknowledged(operation))
}

/// Replies that match `kind` and have a known node and term, in completion order.
fn replies<'r>(shard: &Shard<'r>, kind: impl Fn(&Operation) -> bool) -> Vec<TermAck<'r>> {
    let run = shard.run;
    let ack = |(operation, span): (usize, &Span)| {
        let o = &run.operations[operation];
        let (Some(node), Some(term), Some(at)) = (&o.node, o.term, o.completed_at()) else { return None };
        let completed = span.completed?;
        (kind(o) && shard.contains(node)).then_some(TermAck {
            operation,
            node,
            term,
            invoked: span.invoked,
            completed,
            at,
        })
    };
    let mut acks: Vec<TermAck<'_>> = run.spans.iter().enumerate().filter_map(ack).collect();
    acks.sort_by_number(|ack| ack.completed as u64);
    acks
}

/// Two nodes led in the same term.
pub(super) fn check_same_term(shard: &Shard<'_>, findings: &mut SplitBrainFindings) {
    // term → node → when and how it first showed that it led
    let mut led: SortedMap<u64, SortedMap<&Host, (Time, &str)>> = SortedMap::new();
    let mut note = |term, node, at: Time, evidence| {
        let first = led.entry(term).or_default().entry(node).or_insert((at, evidence));
        *first = (*first).min((at, evidence));
    };
    for (at, report) in shard.reports() {
        if let (true, Some(term)) = (report.leads, report.term) {
            note(term, &report.node, at, "reported itself leader");
        }
    }
    for ack in acks(shard) {
        note(ack.term, ack.node, ack.at, "acknowledged a write");
    }
    let shared: Vec<_> = led.iter().filter(|(_, nodes)| nodes.len() > 1).collect();
    findings.count("terms", led.len());
    findings.count("terms_with_two_leaders", shared.len());
    let Some((term, nodes)) = shared.first() else { return };
    let names: Vec<&str> = nodes.keys().map(|node| node.as_str()).collect();
    let mut lines = Vec::new();
    for (term, nodes) in shared.iter().take(MAX_LISTED) {
        for (node, (at, evidence)) in *nodes {
            lines.push(format!("term {term}: {node} {evidence} at {at}."));
        }
    }
    if shared.len() > MAX_LISTED {
        lines.push(format!("{} more.", text::count(shared.len() - MAX_LISTED, "term")));
    }
    let names = text::list(&names, 9);
    let time = nodes.values().map(|(at, _)| *at).max();
    findings.violation(time, format!("Two leaders in one term: {names} were both leader in term {term}."), lines);
}

/// A node's replies in one term after another node took over.
struct DeposedLeader<'r> {
    acks: Vec<TermAck<'r>>,
    /// The first acknowledgement in a higher term by another node.
    takeover: TermAck<'r>,
}

/// Reports nodes that acknowledged writes after another node did so in a higher term.
///
/// The new leader's write needed a quorum that had moved to the new term, so no later request can succeed in the old
/// term.
pub(super) fn check_deposed_writes(shard: &Shard<'_>, findings: &mut SplitBrainFindings) {
    let (run, acks) = (shard.run, acks(shard));
    findings.attributed += acks.iter().filter(|ack| !run.operations[ack.operation].op.is_probe()).count();
    let mut stale_leaders = deposed(&acks, acks.clone());
    findings.count("writes_by_deposed_leaders", stale_leaders.iter().map(|late| late.acks.len()).sum::<usize>());
    stale_leaders.shared_sort_by_key(|late| late.takeover.completed);
    for late in stale_leaders.iter().take(MAX_LISTED) {
        report_deposed(run, &acks, late, findings);
    }
    if stale_leaders.len() > MAX_LISTED {
        let more = text::count(stale_leaders.len() - MAX_LISTED, "other deposed leader");
        findings.violation(None, format!("Writes were also acknowledged by {more}."), Vec::new());
    }
}

/// Reports deposed leaders that served reads after another node acknowledged a write in a higher term. Skipped if
/// followers also serve reads.
pub(super) fn check_deposed_reads(shard: &Shard<'_>, findings: &mut SplitBrainFindings) {
    let run = shard.run;
    let led: SortedSet<(&Host, u64)> = shard
        .reports()
        .filter_map(|(_, report)| Some((&report.node, report.term.filter(|_| report.leads)?)))
        .chain(acks(shard).iter().map(|ack| (ack.node, ack.term)))
        .collect();
    let reads = replies(shard, |operation| operation.outcome == Outcome::Ok && operation.op.f.is_read());
    if reads.iter().any(|read| !led.contains(&(read.node, read.term))) {
        return;
    }
    let mut stale_leaders = deposed(&acks(shard), reads);
    findings.count("reads_by_deposed_leaders", stale_leaders.iter().map(|late| late.acks.len()).sum::<usize>());
    stale_leaders.shared_sort_by_key(|late| late.takeover.completed);
    for DeposedLeader { acks, takeover } in stale_leaders.iter().take(MAX_LISTED) {
        let (Some(first), Some(last)) = (acks.first(), acks.iter().max_by_key(|ack| ack.completed)) else { continue };
        let summary = format!(
            "Two leaders: {} (term {}) served {} {}, after {} (term {}) had acknowledged writes.",
            first.node,
            first.term,
            text::count(acks.len(), "read"),
            period(first.at, last.at),
            takeover.node,
            takeover.term,
        );
        let describe = |ack: &TermAck<'_>| {
            let operation = &run.operations[ack.operation];
            format!("{} by {}, served by {} in term {}", operation.op, text::invoker(operation), ack.node, ack.term)
        };
        let mut lines = vec![
            format!("new leader at {}: {}.", takeover.at, describe(takeover)),
            format!(
                "old leader at {}: {} (invoked at {}).",
                first.at,
                describe(first),
                run.operations[first.operation].invoked_at()
            ),
        ];
        lines.extend(text::faults(run, takeover.at, last.at));
        findings.violation(Some(first.at), summary, lines);
    }
    if stale_leaders.len() > MAX_LISTED {
        let more = text::count(stale_leaders.len() - MAX_LISTED, "other deposed leader");
        findings.violation(None, format!("Reads were also served by {more}."), Vec::new());
    }
}

/// Groups by node and term the `candidates` that were invoked after another node acknowledged a write in a higher term.
fn deposed<'r>(acks: &[TermAck<'r>], candidates: Vec<TermAck<'r>>) -> Vec<DeposedLeader<'r>> {
    // node → its acknowledgement in the highest term so far
    let mut highest: SortedMap<&Host, TermAck<'_>> = SortedMap::new();
    let mut late: SortedMap<(&Host, u64), DeposedLeader<'_>> = SortedMap::new();
    let mut by_invocation = candidates;
    by_invocation.sort_by_number(|ack| ack.invoked as u64);
    let mut arrived = acks.iter().peekable();
    for ack in by_invocation {
        while let Some(earlier) = arrived.next_if(|earlier| earlier.completed < ack.invoked) {
            let high = highest.entry(earlier.node).or_insert(*earlier);
            if earlier.term > high.term {
                *high = *earlier;
            }
        }
        if let Some(newer) = highest.values().find(|newer| newer.node != ack.node && newer.term > ack.term) {
            let late = late.entry((ack.node, ack.term)).or_insert(DeposedLeader { acks: Vec::new(), takeover: *newer });
            late.acks.push(ack);
        }
    }
    late.into_values().collect()
}

fn report_deposed(run: &Run<'_>, acks: &[TermAck<'_>], late: &DeposedLeader<'_>, findings: &mut SplitBrainFindings) {
    let by = late.takeover.node;
    // The first acknowledgement of the new leader; the one that was found may be a later one.
    let first_of = |term| acks.iter().find(|ack| ack.node == by && ack.term > term).copied();
    let (Some(first), Some(last)) = (late.acks.first(), late.acks.iter().max_by_key(|ack| ack.completed)) else {
        return;
    };
    let takeover = first_of(first.term).unwrap_or(late.takeover);
    let meanwhile: Vec<TermAck<'_>> = acks
        .iter()
        .filter(|ack| {
            ack.node == by
                && ack.term > first.term
                && ack.completed >= takeover.completed
                && ack.completed <= last.completed
        })
        .copied()
        .collect();
    let clients = |acks: &[TermAck<'_>]| {
        let hosts: SortedSet<&str> = acks
            .iter()
            .filter_map(|ack| run.operations[ack.operation].client.as_ref())
            .map(|client| client.host.as_str())
            .collect();
        let hosts: Vec<&str> = hosts.into_iter().collect();
        if hosts.is_empty() { String::new() } else { format!(" for clients on {}", text::list(&hosts, 6)) }
    };
    let (old, old_term) = (first.node, first.term);
    let summary = format!(
        "Two leaders: {old} (term {old_term}) and {by} (term {}) both acknowledged writes {}: \
         {old} acknowledged {}{}, and {by} acknowledged {}{}.",
        takeover.term,
        period(takeover.at, last.at),
        text::count(late.acks.len(), "write"),
        clients(&late.acks),
        meanwhile.len(),
        clients(&meanwhile),
    );
    let ack = |ack: &TermAck<'_>| {
        let operation = &run.operations[ack.operation];
        format!(
            "{} by {}, acknowledged by {} in term {} (invoked at {})",
            operation.op,
            text::invoker(operation),
            ack.node,
            ack.term,
            operation.invoked_at()
        )
    };
    let mut lines = vec![format!(
        "{old} continued to acknowledge writes for {} after {by} took over.",
        text::span(text::between(takeover.at, last.at))
    )];
    lines.push(format!("new leader at {}: {}.", takeover.at, ack(&takeover)));
    lines.push(format!("old leader at {}: {}.", first.at, ack(first)));
    lines.extend(text::faults(run, takeover.at, last.at));
    findings.violation_with_core(vec![takeover.operation, first.operation], summary, lines);
}
