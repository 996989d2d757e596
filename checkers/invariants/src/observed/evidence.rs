//! Decides whether an invariant has evidence from every node, also after the node's last restart.

use std::collections::BTreeSet;

use duress_checker_api::{Run, text};
use duress_core::history::admin::non_members;
use duress_core::history::{Host, Phase, Time};

use super::record::{Compared, Entry, Node, Record, Records};
use super::rule::{Condition, Covers, Rule};

/// The evidence that an invariant lacks. Each item is a clause.
#[derive(Default)]
pub(super) struct Gaps {
    /// The polls that some node did not answer.
    pub(super) unanswered: Vec<String>,
    /// The records and comparisons that the rule needs.
    pub(super) missing: Vec<String>,
    /// The nodes and entries that gave no record, and need not.
    pub(super) excused: Vec<String>,
}

/// Finds the gaps of a rule. `selected` are the records that it applies to.
pub(super) fn gaps(
    run: &Run<'_>,
    all: &Records<'_>,
    rule: &Rule,
    selected: &[&Record<'_>],
    compared: &Compared<'_>,
) -> Gaps {
    let mut gaps = Gaps::default();
    let removed = non_members(run.events);
    let (gone, running): (Vec<_>, Vec<_>) =
        all.nodes.values().partition(|node| removed.contains(node.name) || stays_down(run, node));
    let names = rule.names();
    let values = text::list(&rule.names(), usize::MAX);

    for entry in all.entries.iter().filter(|entry| rule.fits(&entry.values)) {
        let name = &entry.name;
        if entry.is_polled {
            let silent: Vec<_> = running.iter().filter(|node| !answered_at_end(run, all, entry, node)).collect();
            let named = silent.iter().map(|node| (node.name, all.of(node).any(|record| record.entry == entry.name)));
            gaps.unanswered
                .extend(describe(named, "at the end").map(|nodes| format!("`{name}` got no reply from {nodes}")));
        }
        if !all.records.iter().any(|record| record.entry == entry.name && record.has(&names)) {
            // A rare event may never be logged, but a poll should show its values.
            let list = if entry.is_polled || selected.is_empty() { &mut gaps.missing } else { &mut gaps.excused };
            list.push(format!("`{name}` gave no record with {values}"));
        }
    }

    if selected.is_empty() {
        let filter = if rule.filter.is_empty() { "" } else { " that `where` selects" };
        gaps.missing.insert(0, format!("no node reported {values}{filter}"));
        return gaps;
    }
    let has_peer =
        |node: &Node<'_>| all.nodes.values().any(|other| other.name != node.name && other.shard == node.shard);
    let is_agreement = matches!(rule.condition, Condition::Agree { .. });
    if compared.is_empty() && !(is_agreement && all.nodes.len() == 1) {
        gaps.missing.push(
            if is_agreement { "it never compared two nodes" } else { "no node gave two values to compare" }.into(),
        );
        return gaps;
    }

    let filter: Vec<&str> = rule.filter.iter().map(|(name, _)| name.as_str()).collect();
    let is_covered = |node: &&&Node<'_>| {
        let mut last = all.of(node).filter(|record| record.incarnation.number == node.incarnations.len());
        match &filter[..] {
            [] if is_agreement && !has_peer(node) => last.any(|record| record.has(&names)),
            [] => compared.contains(&(node.name, node.incarnations.len())),
            // The rule may rightly select none of a node's records.
            filter => last.any(|record| record.has(filter)),
        }
    };
    let reporting: BTreeSet<&Host> = compared.iter().map(|(node, _)| *node).collect();
    let uncovered = running.iter().filter(|node| !is_covered(node));
    let named = uncovered.map(|node| (node.name, reporting.contains(node.name) && node.incarnations.len() > 1));
    let list = if rule.covers == Covers::All { &mut gaps.missing } else { &mut gaps.excused };
    list.extend(
        describe(named, "after the last restart").map(|nodes| format!("no comparable record came from {nodes}")),
    );
    let gone = gone.iter().filter(|node| !is_covered(node)).map(|node| (node.name, false));
    gaps.excused.extend(describe(gone, "").map(|nodes| format!("{nodes} stopped without a last record")));
    gaps
}

/// Whether the node's last incarnation exited, as one does that refuses damaged data.
fn stays_down(run: &Run<'_>, node: &Node<'_>) -> bool {
    let mut exits = run.faults.iter().filter(|fault| matches!(fault.kind.as_str(), "exit" | "halt"));
    exits.any(|exit| exit.hosts.contains(node.name) && exit.start >= Some(node.last_start))
}

/// Whether a node answered a poll in the final phase. Without one, any answer of its last incarnation counts.
fn answered_at_end(run: &Run<'_>, all: &Records<'_>, entry: &Entry, node: &Node<'_>) -> bool {
    let since = run.phase_start(Phase::Final).unwrap_or(Time(0)).max(node.last_start);
    all.of(node).any(|record| record.entry == entry.name && record.time >= since)
}

/// Lists nodes. Those that are flagged had evidence earlier, and get the qualifier.
fn describe<'h>(nodes: impl Iterator<Item = (&'h Host, bool)>, qualifier: &str) -> Option<String> {
    let (late, never): (Vec<_>, Vec<_>) = nodes.partition(|(_, had_evidence)| *had_evidence);
    let list = |nodes: &[(&Host, bool)]| {
        (!nodes.is_empty()).then(|| text::list(&nodes.iter().map(|(node, _)| node).collect::<Vec<_>>(), usize::MAX))
    };
    let lists: Vec<String> =
        list(&never).into_iter().chain(list(&late).map(|late| format!("{late} {qualifier}"))).collect();
    (!lists.is_empty()).then(|| lists.join(", or from "))
}
