//! The identity of the violation in a report.

use std::collections::BTreeMap;

use duress_core::history::Time;

use super::Report;
use crate::anomaly::AnomalyKind;
use crate::evidence::{CausalLink, Violation};
use crate::verdict::{Class, Verdict};

/// The parts of a [`Violation`] that a checker states.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ViolationDetails {
    /// Without any, the signatures are the kinds of the anomalies that the checker counted.
    signatures: Vec<String>,
    /// A sentence for some of the signatures.
    summaries: BTreeMap<String, String>,
    time: Option<Time>,
    pub(crate) links: Vec<CausalLink>,
}

impl Report {
    /// States the [signature](Violation::signature) of the violation.
    pub fn with_signature(self, signature: String) -> Report {
        self.with_signatures(vec![signature])
    }

    /// States the signatures of several distinct failures, the most severe first.
    pub fn with_signatures(mut self, signatures: Vec<String>) -> Report {
        self.violation.signatures = signatures;
        self
    }

    /// States the kind of the violation, which gives its signature.
    pub fn with_kind(self, kind: AnomalyKind) -> Report {
        self.with_signature(kind.signature())
    }

    /// States the kind of every anomaly that makes the run invalid, each with a sentence. The first is the main one. A
    /// kind that is left out here can hide behind a known finding.
    pub fn with_kinds(mut self, anomalies: impl IntoIterator<Item = (AnomalyKind, String)>) -> Report {
        let ViolationDetails { signatures, summaries, .. } = &mut self.violation;
        signatures.clear();
        summaries.clear();
        for (kind, summary) in anomalies {
            let signature = kind.signature();
            if !signatures.contains(&signature) {
                signatures.push(signature.clone());
                summaries.insert(signature, summary);
            }
        }
        self
    }

    /// States that two anomalies of the run are one incident.
    pub fn with_link(mut self, link: CausalLink) -> Report {
        if !self.violation.links.contains(&link) {
            self.violation.links.push(link);
        }
        self
    }

    /// States the [time](Violation::time) of the violation. The default is the end of the last operation in the core.
    pub fn at(mut self, time: Option<Time>) -> Report {
        self.violation.time = self.violation.time.or(time);
        self
    }

    /// Withdraws the anomalies of some kinds. If no other remains, the verdict is unknown, with this summary.
    pub(crate) fn without_kinds(self, kinds: &[AnomalyKind], summary: String) -> Report {
        let mut signatures = self.signatures();
        signatures.retain(|signature| kinds.iter().all(|kind| kind.signature() != *signature));
        if !signatures.is_empty() {
            return self.with_signatures(signatures);
        }
        Report { evidence: self.evidence.clone(), explanation: Vec::new(), ..self.withheld(summary) }
    }

    /// The stated signatures, or else those of the counted anomalies, or else the empty one.
    fn signatures(&self) -> Vec<String> {
        if !self.violation.signatures.is_empty() {
            return self.violation.signatures.clone();
        }
        let counted: Vec<String> =
            self.counts.keys().filter(|kind| self.has(kind)).map(AnomalyKind::signature).collect();
        if counted.is_empty() { vec![String::new()] } else { counted }
    }

    /// The violation, if the verdict is invalid. `index` is the report's position in the results.
    pub(crate) fn to_violation(&self, index: usize) -> Option<Violation> {
        if self.verdict != Verdict::Invalid {
            return None;
        }
        let mut signatures = self.signatures();
        Some(Violation {
            summaries: if signatures.len() > 1 { self.violation.summaries.clone() } else { BTreeMap::new() },
            checker: self.checker.to_string(),
            signature: signatures.remove(0),
            other_signatures: signatures,
            class: self.class.unwrap_or(Class::Bug),
            summary: self.summary.clone(),
            time: self.violation.time,
            report: index,
        })
    }
}
