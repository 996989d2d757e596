//! Split brain in systems that have terms: by the terms in observations and in replies.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::{Run, Span, text};
use duress_core::history::{Host, Operation, Outcome, Time};

use super::shards::Shard;
use super::{Findings, acknowledged};

/// Maximum number of terms or leader pairs listed.
const SHOWN: usize = 5;

/// A reply attributed to a node and a term.
#[derive(Clone, Copy)]
struct Act<'r> {
    operation: usize,
    node: &'r Host,
    term: u64,
    invoked: usize,
    completed: usize,
    at: Time,
}

/// Write acknowledgements with a known node and term, in completion order.
fn acts<'r>(shard: &Shard<'r>) -> Vec<Act<'r>> {
    answers(shard, acknowledged)
}

/// Replies that match `kind` and have a known node and term, in completion order.
fn answers<'r>(shard: &Shard<'r>, kind: impl Fn(&Operation) -> bool) -> Vec<Act<'r>> {
    let run = shard.run;
    let act = |(operation, span): (usize, &Span)| {
        let o = &run.operations[operation];
        let (Some(node), Some(term), Some(at)) = (&o.node, o.term, o.ended()) else { return None };
        let completed = span.completed?;
        (kind(o) && shard.contains(node)).then_some(Act { operation, node, term, invoked: span.invoked, completed, at })
    };
    let mut acts: Vec<Act<'_>> = run.spans.iter().enumerate().filter_map(act).collect();
    acts.sort_by_key(|act| act.completed);
    acts
}

/// Two nodes led in the same term.
pub(super) fn same_term(shard: &Shard<'_>, findings: &mut Findings) {
    // term → node → when and how it first showed that it led
    let mut led: BTreeMap<u64, BTreeMap<&Host, (Time, &str)>> = BTreeMap::new();
    let mut note = |term, node, at: Time, how| {
        let first = led.entry(term).or_default().entry(node).or_insert((at, how));
        *first = (*first).min((at, how));
    };
    for (at, report) in shard.reports() {
        if let (true, Some(term)) = (report.leads, report.term) {
            note(term, &report.node, at, "said that it led");
        }
    }
    for act in acts(shard) {
        note(act.term, act.node, act.at, "acknowledged a write");
    }
    let shared: Vec<_> = led.iter().filter(|(_, nodes)| nodes.len() > 1).collect();
    findings.count("terms", led.len());
    findings.count("terms_with_two_leaders", shared.len());
    let Some((term, nodes)) = shared.first() else { return };
    let names: Vec<&str> = nodes.keys().map(|node| node.as_str()).collect();
    let mut lines = Vec::new();
    for (term, nodes) in shared.iter().take(SHOWN) {
        for (node, (at, how)) in *nodes {
            lines.push(format!("term {term}: {node} {how} at {at}."));
        }
    }
    if shared.len() > SHOWN {
        lines.push(format!("{} more.", text::count(shared.len() - SHOWN, "term")));
    }
    let names = text::list(&names, 9);
    findings.violation(format!("Two leaders in one term: {names} both led in term {term}."), lines);
}

/// A node's replies in one term after another node took over.
struct Late<'r> {
    acts: Vec<Act<'r>>,
    /// The first acknowledgement in a higher term by another node.
    takeover: Act<'r>,
}

/// Reports nodes that acknowledged writes after another node did so in a higher term.
///
/// The new leader's write needed a quorum that had moved to the new term, so no later request can succeed in the old
/// term.
pub(super) fn acted(shard: &Shard<'_>, findings: &mut Findings) {
    let (run, acts) = (shard.run, acts(shard));
    findings.attributed += acts.iter().filter(|act| !run.operations[act.operation].op.is_probe()).count();
    let mut stories = deposed(&acts, acts.clone());
    findings.count("writes_by_deposed_leaders", stories.iter().map(|late| late.acts.len()).sum::<usize>());
    stories.sort_by_key(|late| late.takeover.completed);
    for late in stories.iter().take(SHOWN) {
        tell(run, &acts, late, findings);
    }
    if stories.len() > SHOWN {
        let more = text::count(stories.len() - SHOWN, "deposed leader");
        findings.violation(format!("{more} more went on acknowledging writes."), Vec::new());
    }
}

/// Reports deposed leaders that served reads after another node acknowledged a write in a higher term. Skipped if
/// followers also serve reads.
pub(super) fn served(shard: &Shard<'_>, findings: &mut Findings) {
    let run = shard.run;
    let led: BTreeSet<(&Host, u64)> = shard
        .reports()
        .filter_map(|(_, report)| Some((&report.node, report.term.filter(|_| report.leads)?)))
        .chain(acts(shard).iter().map(|act| (act.node, act.term)))
        .collect();
    let reads = answers(shard, |operation| operation.outcome == Outcome::Ok && operation.op.f.reads());
    if reads.iter().any(|read| !led.contains(&(read.node, read.term))) {
        return;
    }
    let mut stories = deposed(&acts(shard), reads);
    findings.count("reads_by_deposed_leaders", stories.iter().map(|late| late.acts.len()).sum::<usize>());
    stories.sort_by_key(|late| late.takeover.completed);
    for Late { acts, takeover } in stories.iter().take(SHOWN) {
        let (Some(first), Some(last)) = (acts.first(), acts.iter().max_by_key(|act| act.completed)) else { continue };
        let summary = format!(
            "Two leaders: {} (term {}) answered {} between {:.1} and {:.1}, though {} (term {}) had acknowledged writes by then.",
            first.node,
            first.term,
            text::count(acts.len(), "read"),
            first.at,
            last.at,
            takeover.node,
            takeover.term,
        );
        let told = |act: &Act<'_>| {
            let operation = &run.operations[act.operation];
            format!("{} of {} by {} in term {}", operation.op, text::who(operation), act.node, act.term)
        };
        let mut lines = vec![
            format!("taken over by {}: {}.", takeover.at, told(takeover)),
            format!(
                "and yet, at {}: {} (asked at {}).",
                first.at,
                told(first),
                run.operations[first.operation].began()
            ),
        ];
        lines.extend(text::faults(run, takeover.at, last.at));
        findings.violation(summary, lines);
    }
    if stories.len() > SHOWN {
        let more = text::count(stories.len() - SHOWN, "deposed leader");
        findings.violation(format!("{more} more went on answering reads."), Vec::new());
    }
}

/// Groups by node and term the `candidates` that were invoked after another node acknowledged a write in a higher term.
fn deposed<'r>(acts: &[Act<'r>], deeds: Vec<Act<'r>>) -> Vec<Late<'r>> {
    // node → its acknowledgement in the highest term so far
    let mut highest: BTreeMap<&Host, Act<'_>> = BTreeMap::new();
    let mut late: BTreeMap<(&Host, u64), Late<'_>> = BTreeMap::new();
    let mut by_invocation = deeds;
    by_invocation.sort_by_key(|act| act.invoked);
    let mut arrived = acts.iter().peekable();
    for act in by_invocation {
        while let Some(earlier) = arrived.next_if(|earlier| earlier.completed < act.invoked) {
            let high = highest.entry(earlier.node).or_insert(*earlier);
            if earlier.term > high.term {
                *high = *earlier;
            }
        }
        if let Some(newer) = highest.values().find(|newer| newer.node != act.node && newer.term > act.term) {
            let late = late.entry((act.node, act.term)).or_insert(Late { acts: Vec::new(), takeover: *newer });
            late.acts.push(act);
        }
    }
    late.into_values().collect()
}

fn tell(run: &Run<'_>, acts: &[Act<'_>], late: &Late<'_>, findings: &mut Findings) {
    let by = late.takeover.node;
    // The first acknowledgement of the new leader; the one that was found may be a later one.
    let first_of = |term| acts.iter().find(|act| act.node == by && act.term > term).copied();
    let (Some(first), Some(last)) = (late.acts.first(), late.acts.iter().max_by_key(|act| act.completed)) else {
        return;
    };
    let takeover = first_of(first.term).unwrap_or(late.takeover);
    let meanwhile: Vec<Act<'_>> = acts
        .iter()
        .filter(|act| {
            act.node == by
                && act.term > first.term
                && act.completed >= takeover.completed
                && act.completed <= last.completed
        })
        .copied()
        .collect();
    let clients = |acts: &[Act<'_>]| {
        let hosts: BTreeSet<&str> = acts
            .iter()
            .filter_map(|act| run.operations[act.operation].client.as_ref())
            .map(|client| client.host.as_str())
            .collect();
        let hosts: Vec<&str> = hosts.into_iter().collect();
        if hosts.is_empty() { String::new() } else { format!(" for clients on {}", text::list(&hosts, 6)) }
    };
    let (old, old_term) = (first.node, first.term);
    let summary = format!(
        "Two leaders: {old} (term {old_term}) and {by} (term {}) both acknowledged writes between {:.1} and {:.1}: {old} {}{}, {by} {}{}.",
        takeover.term,
        takeover.at,
        last.at,
        text::count(late.acts.len(), "write"),
        clients(&late.acts),
        meanwhile.len(),
        clients(&meanwhile),
    );
    let act = |act: &Act<'_>| {
        let operation = &run.operations[act.operation];
        format!(
            "{} of {} by {} in term {} (asked at {})",
            operation.op,
            text::who(operation),
            act.node,
            act.term,
            operation.began()
        )
    };
    let mut lines = vec![format!(
        "{old} went on acknowledging for {} after {by} had taken over.",
        text::span(text::between(takeover.at, last.at))
    )];
    lines.push(format!("taken over at {}: {}.", takeover.at, act(&takeover)));
    lines.push(format!("and yet, at {}: {}.", first.at, act(first)));
    lines.extend(text::faults(run, takeover.at, last.at));
    findings.shown_by(vec![takeover.operation, first.operation], summary, lines);
}
