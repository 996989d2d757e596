//! Waives the anomalies that lie in a single read, by checking the history as if that read had returned nothing.

use std::collections::{BTreeMap, BTreeSet};

use duress_checker_api::isolation::Order;
use duress_checker_api::isolation::Phenomenon::{self, *};
use duress_checker_api::isolation::rules::Anomalies;

use crate::history::{NONE, StepOp, TransactionHistory, TransactionOutcome};

const WAIVABLE: [Phenomenon; 6] = [Internal, GarbageRead, G1a, G1b, DuplicateElements, NonRepeatableRead];

/// Blanks each read whose anomalies are all allowed, and returns one note per anomaly that occurred.
pub(super) fn blank_reads(history: &mut TransactionHistory, allowed: Anomalies) -> Vec<String> {
    let is_allowed = |phenomenon: &Phenomenon| allowed.contains(*phenomenon, Order::Free);
    if !WAIVABLE.iter().any(is_allowed) {
        return Vec::new();
    }
    let intermediate = history.intermediate_versions();
    let mut counts: BTreeMap<Phenomenon, usize> = BTreeMap::new();
    for reader in 0..history.len() as u32 {
        // Per key: the transaction's last write, and the version that its first remaining read ended with.
        let mut written = BTreeMap::new();
        let mut seen = BTreeMap::new();
        for at in 0..history.steps(reader).len() {
            let step = history.steps(reader)[at];
            let versions = match &step.what {
                StepOp::Write(version) => {
                    written.insert(step.key, *version);
                    continue;
                }
                StepOp::Unseen => continue,
                StepOp::Read(NONE) => &[],
                StepOp::Read(version) => std::slice::from_ref(version),
                StepOp::List { from, length } => history.list(*from, *length),
            };
            let last = versions.last().copied().unwrap_or(NONE);
            let own = written.get(&step.key);
            let is_own = history.writer.get(last as usize) == Some(&reader);
            let mut writers = versions.iter().map(|version| history.writer[*version as usize] as usize);
            let is_aborted = |writer: usize| {
                history.transactions.get(writer).is_some_and(|it| it.end == TransactionOutcome::Aborted)
            };
            let shown = [
                own.map_or(is_own, |own| *own != last),
                writers.clone().any(|writer| writer == NONE as usize),
                writers.any(is_aborted),
                own.is_none() && !is_own && intermediate.get(last as usize) == Some(&true),
                versions.iter().collect::<BTreeSet<_>>().len() < versions.len(),
                own.is_none() && !is_own && seen.get(&step.key).is_some_and(|seen| *seen != last),
            ];
            let shown: Vec<Phenomenon> =
                WAIVABLE.into_iter().zip(shown).filter_map(|(it, is)| is.then_some(it)).collect();
            if shown.is_empty() || !shown.iter().all(is_allowed) {
                seen.entry(step.key).or_insert(last);
                continue;
            }
            shown.into_iter().for_each(|phenomenon| *counts.entry(phenomenon).or_default() += 1);
            history.steps_mut(reader)[at].what = StepOp::Unseen;
        }
    }
    let note = |(phenomenon, count): (Phenomenon, usize)| {
        let reads = if count == 1 { "1 read was".to_string() } else { format!("{count} reads were") };
        format!("Allowed: {}. {reads} excluded from the check.", phenomenon.name())
    };
    counts.into_iter().map(note).collect()
}
