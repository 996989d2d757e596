//! Everything that one checker found in one run, as typed data.
//!
//! An [`Examination`] keeps its [`Report`] up to date as a view for people and for stored results. Decisions read only
//! the examination's own fields.

mod released;

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use duress_core::history::Time;

use super::{CausalLink, Evidence, Violation};
use crate::anomaly::{AnomalyKind, AnomalyRecord};
use crate::budget::Limit;
use crate::coverage::{Coverage, OPERATIONS};
use crate::obligation::Obligation;
use crate::report::{Class, Report, Verdict};

/// Everything that one checker found in one run. It dereferences to its report, for explanations, metrics and tables.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Examination {
    /// The report. The first shortfall in the evidence makes a valid one unknown.
    pub(crate) report: Report,
    pub(crate) evidence: Vec<Evidence>,
    pub(crate) findings: Findings,
    /// The signatures that the checker states. Without any, they are the kinds of the anomalies that it counted.
    signatures: Vec<String>,
    /// A sentence for some of the signatures.
    summaries: BTreeMap<String, String>,
    pub(crate) links: Vec<CausalLink>,
    time: Option<Time>,
    /// Whether results leave the report out while it is valid.
    pub(crate) is_silent: bool,
    /// Whether a plugin may have changed `findings` through [`Examination::report_mut`].
    is_edited: bool,
}

/// The data that a [`Report`] has no fields for.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Findings {
    pub(crate) coverage: Vec<Coverage>,
    /// The limit at which the checker gave up.
    pub(crate) limit: Option<Limit>,
    /// If an operation is unsupported, the number of operations before it that are known to be supported.
    pub(crate) supported: Option<usize>,
    /// The kinds of anomaly that occur, with their counts.
    pub(crate) counts: BTreeMap<AnomalyKind, usize>,
    pub(crate) anomalies: Vec<AnomalyRecord>,
    pub(crate) caveats: Vec<String>,
}

impl Deref for Examination {
    type Target = Report;

    fn deref(&self) -> &Report {
        &self.report
    }
}

impl DerefMut for Examination {
    fn deref_mut(&mut self) -> &mut Report {
        &mut self.report
    }
}

impl Examination {
    fn with_findings(report: Report, findings: Findings) -> Examination {
        let (evidence, signatures, summaries, links) = Default::default();
        Examination {
            report,
            evidence,
            findings,
            signatures,
            summaries,
            links,
            time: None,
            is_silent: false,
            is_edited: false,
        }
    }

    /// An examination that found no violation.
    pub fn valid(checker: &str, summary: impl Into<String>) -> Examination {
        Examination::with_findings(Report::valid(checker, summary), Findings::default())
    }

    /// An examination that found a violation.
    pub fn invalid(checker: &str, summary: impl Into<String>) -> Examination {
        Examination::with_findings(Report::invalid(checker, summary), Findings::default())
    }

    /// An examination without a verdict.
    pub fn unknown(checker: &str, class: Class, summary: impl Into<String>) -> Examination {
        Examination::with_findings(Report::unknown(checker, class, summary), Findings::default())
    }

    /// An examination that met an unsupported operation at `location`.
    pub fn unsupported(checker: &str, location: &str, reason: &str) -> Examination {
        let findings = Findings { supported: Some(0), ..Findings::default() };
        Examination::with_findings(Report::unsupported(checker, location, reason), findings)
    }

    /// The examination of a history that never observes the state.
    pub fn no_observations(checker: &str) -> Examination {
        Examination::with_findings(Report::no_observations(checker), Findings::default())
    }

    /// An examination whose searches reached `limits`.
    pub fn budget_exhausted(checker: &str, limits: impl IntoIterator<Item = Limit>, progress: &str) -> Examination {
        let memory = limits.into_iter().any(|limit| limit == Limit::Memory);
        let (limit, resource) = if memory { (Limit::Memory, "memory") } else { (Limit::Time, "time") };
        let summary = format!("The search ran out of {resource}: {progress}.");
        let mut examination = Examination::unknown(checker, Class::Inconclusive, summary);
        examination.give_up(limit);
        examination
    }

    /// An examination that adds a report to the results only if its evidence falls short.
    pub fn silent(checker: &str) -> Examination {
        Examination { is_silent: true, ..Examination::valid(checker, "") }
    }

    /// Reads a report that a plugin has built, or that a run has stored. It has no evidence.
    pub fn new(report: Report) -> Examination {
        let findings = released::findings(&report);
        Examination::with_findings(report, findings)
    }

    /// Reads the report of a checker that owes only [input](Self::with_input).
    pub fn from_report(checker: &str, report: Report) -> Examination {
        Examination::new(report).with_input(checker)
    }

    /// Adds the evidence for [`Obligation::Input`]. The checker had no input if it is inconclusive although it examined
    /// and understood all that there was.
    pub fn with_input(self, checker: &str) -> Examination {
        let lacks_input = self.class == Some(Class::Inconclusive)
            && self.verdict == Verdict::Unknown
            && !self.gave_up()
            && !self.is_unsupported()
            && self.findings.coverage.iter().all(Coverage::is_complete);
        let shortfall = lacks_input.then(|| self.summary.clone());
        self.with(Evidence::new(Obligation::Input { checker: checker.into() }, shortfall))
    }

    /// Adds evidence. Its counts add to the coverage.
    pub fn with(mut self, evidence: Evidence) -> Examination {
        if let (Some((class, reason)), Verdict::Valid) = (&evidence.shortfall, self.report.verdict) {
            (self.report.verdict, self.report.class) = (Verdict::Unknown, Some(*class));
            self.report.summary.clone_from(reason);
        }
        let measure = evidence.obligation.measure().filter(|_| evidence.counts.is_some());
        self.evidence.push(evidence);
        if let Some(label) = measure {
            let alike = self.evidence.iter().filter(|one| one.obligation.measure() == measure);
            let (examined, total) =
                alike.filter_map(|one| one.counts).fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
            self.cover(label, examined, total);
        }
        self
    }

    /// States the [signature](Violation::signature) of the violation.
    pub fn with_signature(self, signature: String) -> Examination {
        self.with_signatures(vec![signature])
    }

    /// States the signatures of several distinct failures, the most severe first.
    pub fn with_signatures(self, signatures: Vec<String>) -> Examination {
        Examination { signatures, ..self }
    }

    /// States the kind of the violation, which gives its signature.
    pub fn with_kind(self, kind: AnomalyKind) -> Examination {
        self.with_signature(kind.signature())
    }

    /// States the kind of every anomaly that makes the run invalid, each with a sentence. The first is the main one. A
    /// kind that is left out here can hide behind a known finding.
    pub fn with_kinds(mut self, anomalies: impl IntoIterator<Item = (AnomalyKind, String)>) -> Examination {
        (self.signatures, self.summaries) = Default::default();
        for (kind, summary) in anomalies {
            let signature = kind.signature();
            if !self.signatures.contains(&signature) {
                self.signatures.push(signature.clone());
                self.summaries.insert(signature, summary);
            }
        }
        self
    }

    /// States that two anomalies of the run are one incident.
    pub fn with_link(mut self, link: CausalLink) -> Examination {
        if !self.links.contains(&link) {
            self.links.push(link);
        }
        self
    }

    /// Withdraws the anomalies of some kinds. If no other remains, the verdict is unknown, with this summary.
    pub(crate) fn without_kinds(self, kinds: &[AnomalyKind], summary: String) -> Examination {
        let mut signatures = self.all_signatures();
        signatures.retain(|signature| kinds.iter().all(|kind| kind.signature() != *signature));
        if !signatures.is_empty() {
            return self.with_signatures(signatures);
        }
        let evidence = self.evidence.clone();
        Examination { evidence, ..self.withheld(summary) }.with_explanation(Vec::new())
    }

    /// The stated signatures, or else those of the counted anomalies, or else the empty one.
    fn all_signatures(&self) -> Vec<String> {
        if !self.signatures.is_empty() {
            self.signatures.clone()
        } else if self.findings.counts.is_empty() {
            vec![String::new()]
        } else {
            self.findings.counts.keys().map(AnomalyKind::signature).collect()
        }
    }

    /// States the [time](Violation::time) of the violation. The default is the end of the last operation in the core.
    pub fn at(self, time: Option<Time>) -> Examination {
        Examination { time: self.time.or(time), ..self }
    }

    /// Replaces the explanation.
    pub fn with_explanation(mut self, explanation: Vec<String>) -> Examination {
        self.report.explanation = explanation;
        self
    }

    /// Changes the class of a verdict other than valid.
    pub fn with_class(mut self, class: Class) -> Examination {
        self.report.class = self.report.class.and(Some(class));
        self
    }

    /// Attributes the findings to another checker, which must add its own evidence.
    pub fn renamed(mut self, checker: &str) -> Examination {
        self.report.checker = checker.into();
        self.evidence.clear();
        self
    }

    /// Turns a violation into an unknown verdict, and keeps only its explanation and its measurements.
    pub fn withheld(self, summary: String) -> Examination {
        let Report { checker, explanation, figures, .. } = self.report;
        let report = Report { explanation, figures, ..Report::unknown(&checker, Class::Inconclusive, summary) };
        Examination::with_findings(report, Findings { anomalies: Vec::new(), ..self.findings })
    }

    /// Records that the checker examined `examined` of `total` items. `label` completes the phrase "80 of 100 ...", for
    /// example "keys read back". A second call with the same `label` replaces the first.
    pub fn cover(&mut self, label: &str, examined: usize, total: usize) {
        self.findings.coverage.retain(|known| known.label != label);
        self.findings.coverage.push(Coverage { label: label.into(), examined: examined.min(total), total });
        self.report.cover(label, examined, total);
    }

    /// Records the coverage of a checker that either decides all of `total` operations or reaches no verdict.
    /// Keeps a more precise count that the checker has already recorded.
    pub fn cover_operations(&mut self, total: usize) {
        if self.findings.coverage.iter().all(|known| known.label != OPERATIONS) {
            self.cover(OPERATIONS, if self.verdict == Verdict::Unknown { 0 } else { total }, total);
        }
    }

    /// Records that the checker reached `limit`.
    pub fn give_up(&mut self, limit: Limit) {
        self.findings.limit = self.findings.limit.filter(|known| *known == Limit::Time).or(Some(limit));
        self.report.give_up(limit);
    }

    /// Whether more time or memory might have revealed a violation.
    pub fn gave_up(&self) -> bool {
        self.findings.limit.is_some()
    }

    /// Whether more time alone might have revealed a violation.
    pub fn is_out_of_time(&self) -> bool {
        self.findings.limit == Some(Limit::Time)
    }

    /// Records that the checker supports only the first `operations` operations.
    pub(crate) fn support_only(&mut self, operations: usize) {
        self.findings.supported = Some(operations);
        released::show_supported(&mut self.report, operations);
    }

    /// If an operation is unsupported, the number of operations before it that are known to be supported.
    pub fn supported_prefix(&self) -> Option<usize> {
        self.findings.supported
    }

    /// Whether an unsupported operation prevented a part of the check.
    pub fn is_unsupported(&self) -> bool {
        self.findings.supported.is_some()
    }

    /// Records how often one kind of anomaly occurs, also as a metric.
    pub fn count(&mut self, kind: AnomalyKind, count: usize) {
        self.report.set_metric(released::metric(&kind), count as f64);
        match count {
            0 => self.findings.counts.remove(&kind),
            _ => self.findings.counts.insert(kind, count),
        };
    }

    /// Whether an anomaly of this kind was [counted](Self::count).
    pub fn has(&self, kind: &AnomalyKind) -> bool {
        self.findings.counts.contains_key(kind)
    }

    /// Records the anomalies of a history of transactions, also as a table.
    pub fn set_anomalies(&mut self, anomalies: Vec<AnomalyRecord>) {
        self.report.tables.extend(released::table(&anomalies));
        self.findings.anomalies = anomalies;
    }

    /// The anomalies of a history of transactions, beginning with the prohibited ones.
    pub fn anomalies(&self) -> &[AnomalyRecord] {
        &self.findings.anomalies
    }

    /// Adds a sentence that qualifies the verdict. A run's summary shows it even if the verdict is valid.
    pub fn add_caveat(&mut self, sentence: String) {
        self.report.explanation.push(sentence.clone());
        self.findings.caveats.push(sentence);
    }

    /// The report, for a plugin that records its coverage and its limits there.
    pub fn report_mut(&mut self) -> &mut Report {
        self.is_edited = true;
        &mut self.report
    }

    /// Takes in the changes that were made through [`Self::report_mut`].
    pub(crate) fn with_edits(mut self) -> Examination {
        if std::mem::take(&mut self.is_edited) {
            let Findings { anomalies, caveats, .. } = self.findings;
            self.findings = Findings { anomalies, caveats, ..released::findings(&self.report) };
        }
        self
    }

    /// The report alone.
    pub fn into_report(self) -> Report {
        self.report
    }

    /// The violation, if the verdict is invalid.
    pub(crate) fn violation(&self, index: usize) -> Option<Violation> {
        let report = Some(&self.report).filter(|report| report.verdict == Verdict::Invalid)?;
        let mut signatures = self.all_signatures();
        Some(Violation {
            summaries: if signatures.len() > 1 { self.summaries.clone() } else { BTreeMap::new() },
            checker: report.checker.to_string(),
            signature: signatures.remove(0),
            other_signatures: signatures,
            class: report.class.unwrap_or(Class::Bug),
            summary: report.summary.clone(),
            time: self.time,
            report: index,
        })
    }
}
