//! Detects diverging logs by their digests.

use std::collections::BTreeMap;

use duress_checker_api::AnomalyKind;
use duress_core::history::{Host, Time};

use super::SplitBrainFindings;
use super::shards::Shard;

/// Maximum number of digests listed for the first diverging index.
const MAX_LISTED: usize = 6;

/// Reports different digests at one index, from two nodes or from a node that rewrote committed entries. Ignores index
/// zero, the empty log.
pub(super) fn diverged(shard: &Shard<'_>, findings: &mut SplitBrainFindings) {
    // index → digest → time and node of the first report
    let mut digests: BTreeMap<u64, BTreeMap<u64, (Time, &Host)>> = BTreeMap::new();
    for (at, report) in shard.reports() {
        if let (Some(index), Some(digest)) = (report.index.filter(|index| *index > 0), report.digest) {
            digests.entry(index).or_default().entry(digest).or_insert((at, &report.node));
        }
    }
    findings.count("compared_indices", digests.len());
    let diverged: Vec<_> = digests.iter().filter(|(_, reported)| reported.len() > 1).collect();
    findings.count("diverged_indices", diverged.len());
    let Some((index, reported)) = diverged.first() else { return };
    let mut reported: Vec<(Time, &Host, u64)> =
        reported.iter().map(|(digest, (at, node))| (*at, *node, *digest)).collect();
    reported.sort();
    let first = reported[0];
    let second = reported[1];
    let summary = if first.1 == second.1 {
        format!("{} changed its committed log at or before index {index}.", first.1)
    } else {
        format!("The committed logs of {} and {} diverge at or before index {index}.", first.1, second.1)
    };
    let mut lines: Vec<String> = reported
        .iter()
        .take(MAX_LISTED)
        .map(|(at, node, digest)| format!("{node} at {at}: digest {digest:016x} at index {index}."))
        .collect();
    if diverged.len() > 1 {
        let last = diverged.last().map_or(*index, |(index, _)| index);
        lines.push(format!("Further indices with different digests: {}, up to index {last}.", diverged.len() - 1));
    }
    findings.violation(AnomalyKind::named("diverged_logs"), Some(second.0), summary, lines);
}
