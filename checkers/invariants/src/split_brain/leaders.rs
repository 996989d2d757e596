//! Split brain in systems that have terms: by the terms in observations and in replies.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{AnomalyKind, RunView, text};
use duress_core::history::{Host, OperationRef, Time};

use super::SplitBrainFindings;
use super::shards::Shard;
use super::terms::{TermAck, Terms};
use crate::describe::period;

/// Maximum number of terms or leader pairs listed.
const MAX_LISTED: usize = 5;

/// Checks the observations and replies of one shard that carry a term.
pub(super) fn check(shard: &Shard<'_>, findings: &mut SplitBrainFindings) {
    let terms = Terms::new(shard);
    findings.attributed += terms.writes;
    check_same_term(shard, &terms.firsts, findings);
    check_deposed_writes(shard, &terms, findings);
    check_deposed_reads(shard, &terms, findings);
}

/// The successful replies that match `kind` and have a known node and term, in invocation order.
fn replies<'r>(shard: &Shard<'r>, kind: impl Fn(OperationRef<'_>) -> bool) -> impl Iterator<Item = TermAck<'r>> {
    let replies = shard.run.confirmed().filter(move |(_, operation)| kind(*operation));
    replies.filter_map(|(at, _)| TermAck::new(shard.run, at)).filter(|ack| shard.contains(ack.node))
}

/// Two nodes led in the same term.
fn check_same_term(shard: &Shard<'_>, firsts: &[TermAck<'_>], findings: &mut SplitBrainFindings) {
    // term → node → when and how it first showed that it led
    let mut led: BTreeMap<u64, BTreeMap<&Host, (Time, &str)>> = BTreeMap::new();
    let mut note = |term, node, at: Time, evidence| {
        let first = led.entry(term).or_default().entry(node).or_insert((at, evidence));
        *first = (*first).min((at, evidence));
    };
    for (at, report) in shard.reports() {
        if let (true, Some(term)) = (report.leads, report.term) {
            note(term, &report.node, at, "reported itself leader");
        }
    }
    for ack in firsts {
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
    findings.violation(
        AnomalyKind::named("two_leaders"),
        time,
        format!("Two leaders in one term: {names} were both leader in term {term}."),
        lines,
    );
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
fn check_deposed_writes(shard: &Shard<'_>, terms: &Terms<'_>, findings: &mut SplitBrainFindings) {
    let mut acks = Vec::new();
    if terms.has_late_write {
        acks.extend(replies(shard, |operation| shard.acknowledged(operation)));
    }
    let mut stale_leaders = deposed(&terms.firsts, acks.iter().copied());
    findings.count("writes_by_deposed_leaders", stale_leaders.iter().map(|late| late.acks.len()).sum::<usize>());
    stale_leaders.sort_by_key(|late| late.takeover.completed);
    for late in stale_leaders.iter().take(MAX_LISTED) {
        acks.sort_by_key(|ack| ack.completed);
        report_deposed(shard.run, &acks, late, findings);
    }
    if stale_leaders.len() > MAX_LISTED {
        let more = text::count(stale_leaders.len() - MAX_LISTED, "other deposed leader");
        findings.violation(
            AnomalyKind::named("deposed_leader_writes"),
            None,
            format!("Writes were also acknowledged by {more}."),
            Vec::new(),
        );
    }
}

/// Reports deposed leaders that served reads after another node acknowledged a write in a higher term. Skipped if
/// followers also serve reads.
fn check_deposed_reads(shard: &Shard<'_>, terms: &Terms<'_>, findings: &mut SplitBrainFindings) {
    let run = shard.run;
    let led: BTreeSet<(&Host, u64)> = shard
        .reports()
        .filter_map(|(_, report)| Some((&report.node, report.term.filter(|_| report.leads)?)))
        .chain(terms.firsts.iter().map(|ack| (ack.node, ack.term)))
        .collect();
    if !terms.readers.iter().all(|reader| led.contains(reader)) {
        return;
    }
    let reads = terms.has_late_read.then(|| replies(shard, |operation| operation.op.f.is_read()));
    let mut stale_leaders = deposed(&terms.firsts, reads.into_iter().flatten());
    findings.count("reads_by_deposed_leaders", stale_leaders.iter().map(|late| late.acks.len()).sum::<usize>());
    stale_leaders.sort_by_key(|late| late.takeover.completed);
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
            let operation = run.operation(ack.operation);
            format!(
                "{} by {}, served by {} in term {}",
                operation.op,
                text::invoker(&operation.cloned()),
                ack.node,
                ack.term
            )
        };
        let mut lines = vec![
            format!("new leader at {}: {}.", takeover.at, describe(takeover)),
            format!(
                "old leader at {}: {} (invoked at {}).",
                first.at,
                describe(first),
                run.operation(first.operation).invoked_at()
            ),
        ];
        lines.extend(text::faults(&run.without_operations(), takeover.at, last.at));
        findings.violation(AnomalyKind::named("deposed_leader_reads"), Some(first.at), summary, lines);
    }
    if stale_leaders.len() > MAX_LISTED {
        let more = text::count(stale_leaders.len() - MAX_LISTED, "other deposed leader");
        findings.violation(
            AnomalyKind::named("deposed_leader_reads"),
            None,
            format!("Reads were also served by {more}."),
            Vec::new(),
        );
    }
}

/// Groups by node and term the `candidates` that were invoked after another node acknowledged a write in a higher term.
fn deposed<'r>(acks: &[TermAck<'r>], candidates: impl Iterator<Item = TermAck<'r>>) -> Vec<DeposedLeader<'r>> {
    // node → its acknowledgement in the highest term so far
    let mut highest: BTreeMap<&Host, TermAck<'_>> = BTreeMap::new();
    let mut late: BTreeMap<(&Host, u64), DeposedLeader<'_>> = BTreeMap::new();
    let mut arrived = acks.iter().peekable();
    let mut latest_term = 0;
    for ack in candidates {
        while let Some(earlier) = arrived.next_if(|earlier| earlier.completed < ack.invoked) {
            latest_term = latest_term.max(earlier.term);
            let high = highest.entry(earlier.node).or_insert(*earlier);
            if earlier.term > high.term {
                *high = *earlier;
            }
        }
        if ack.term < latest_term
            && let Some(newer) = highest.values().find(|newer| newer.term > ack.term && newer.node != ack.node)
        {
            let late = late.entry((ack.node, ack.term)).or_insert(DeposedLeader { acks: Vec::new(), takeover: *newer });
            late.acks.push(ack);
        }
    }
    late.into_values().collect()
}

fn report_deposed(
    run: &RunView<'_>,
    acks: &[TermAck<'_>],
    late: &DeposedLeader<'_>,
    findings: &mut SplitBrainFindings,
) {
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
        let hosts: BTreeSet<&str> = acks
            .iter()
            .filter_map(|ack| run.operation(ack.operation).client)
            .map(|client| client.host.as_str())
            .collect();
        let hosts: Vec<&str> = hosts.into_iter().collect();
        if hosts.is_empty() { String::new() } else { format!(" for clients on {}", text::list(&hosts, 6)) }
    };
    let old = first.node;
    let old_term = first.term;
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
        let operation = run.operation(ack.operation);
        format!(
            "{} by {}, acknowledged by {} in term {} (invoked at {})",
            operation.op,
            text::invoker(&operation.cloned()),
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
    lines.extend(text::faults(&run.without_operations(), takeover.at, last.at));
    findings.violation_with_core(
        AnomalyKind::named("deposed_leader_writes"),
        vec![takeover.operation, first.operation],
        summary,
        lines,
    );
}
