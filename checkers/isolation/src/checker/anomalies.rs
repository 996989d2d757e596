//! Describes an anomaly as a record for JSON output.

use duress_checker_api::AnomalyRecord;

use crate::anomaly::{Anomaly, AnomalyEvidence};
use crate::graph::DependencyKind;

/// The record of an anomaly, without its transactions.
pub(super) fn record(checker: &str, anomaly: &Anomaly, prohibited: bool) -> AnomalyRecord {
    let links = if let AnomalyEvidence::Cycle(links) = &anomaly.evidence { &links[..] } else { &[] };
    let edges = links.iter().map(|link| match link.because.kind() {
        DependencyKind::Write => "ww",
        DependencyKind::Read => "wr",
        DependencyKind::Anti => "rw",
        DependencyKind::Session => "process",
        DependencyKind::RealTime => "realtime",
        DependencyKind::Forced | DependencyKind::Via => "forced",
    });
    let mut record = AnomalyRecord::default();
    record.checker = checker.into();
    record.name = anomaly.name();
    record.count = anomaly.count as u64;
    record.violates = anomaly.level().to_string();
    record.prohibited = prohibited;
    record.cycle = edges.map(String::from).collect();
    record
}
