//! The typed findings of a checker: evidence for obligations, and violations.

use serde::{Deserialize, Serialize};

use crate::coverage::Coverage;
use crate::obligation::Obligation;
use crate::report::{Class, Report, Verdict};

/// Metrics that count one kind of anomaly, the most severe first. Metrics named `anomalies_KIND` follow them.
const ANOMALY_METRICS: [&str; 4] = ["unexpected", "lost", "duplicated", "stale"];

/// The measurement of one obligation in one run.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// The obligation.
    pub obligation: Obligation,
    /// The class and a one-sentence reason, if the obligation is not met.
    pub shortfall: Option<(Class, String)>,
    /// The number of items that were examined and their total, if the obligation counts any.
    pub counts: Option<(usize, usize)>,
}

impl Evidence {
    /// Evidence that meets the obligation, unless there is a reason why the run is inconclusive.
    pub fn new(obligation: Obligation, shortfall: Option<String>) -> Evidence {
        Evidence { obligation, shortfall: shortfall.map(|reason| (Class::Inconclusive, reason)), counts: None }
    }

    /// Changes the class of the shortfall, if there is one.
    pub fn with_class(self, class: Class) -> Evidence {
        Evidence { shortfall: self.shortfall.map(|(_, reason)| (class, reason)), ..self }
    }

    /// Adds the counts from which the report's [coverage](Coverage) is derived.
    pub fn with_counts(self, examined: usize, total: usize) -> Evidence {
        Evidence { counts: Some((examined, total)), ..self }
    }
}

/// Everything that one checker found in one run.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Examination {
    /// The report. The first shortfall in the evidence makes a valid one unknown.
    pub(crate) report: Report,
    pub(crate) evidence: Vec<Evidence>,
    /// The signature of an invalid report, if the checker states it. Otherwise the report's metrics determine it.
    signature: Option<String>,
    /// Whether results leave the report out while it is valid.
    pub(crate) is_silent: bool,
}

impl Examination {
    /// A report without evidence.
    pub fn new(report: Report) -> Examination {
        Examination { report, evidence: Vec::new(), signature: None, is_silent: false }
    }

    /// An examination that adds a report to the results only if its evidence falls short.
    pub fn silent(checker: &str) -> Examination {
        Examination { is_silent: true, ..Examination::new(Report::valid(checker, "")) }
    }

    /// The report of a checker that owes only [input](Obligation::Input). It had none if it is inconclusive although it
    /// examined and understood all that there was.
    pub fn from_report(checker: &str, report: Report) -> Examination {
        let lacks_input = report.class == Some(Class::Inconclusive)
            && report.verdict == Verdict::Unknown
            && !report.gave_up()
            && !report.is_unsupported()
            && report.coverage().iter().all(Coverage::is_complete);
        let shortfall = lacks_input.then(|| report.summary.clone());
        Examination::new(report).with(Evidence::new(Obligation::Input { checker: checker.into() }, shortfall))
    }

    /// Adds evidence. Its counts add to the report's coverage.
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
            self.report.cover(label, examined, total);
        }
        self
    }

    /// States the [signature](Violation::signature) of an invalid report.
    pub fn with_signature(self, signature: String) -> Examination {
        Examination { signature: Some(signature), ..self }
    }

    /// The report, for adding explanations, metrics and tables.
    pub fn report_mut(&mut self) -> &mut Report {
        &mut self.report
    }

    /// The report alone.
    pub fn into_report(self) -> Report {
        self.report
    }

    /// The violation, if the report is invalid.
    pub(crate) fn violation(&self, index: usize) -> Option<Violation> {
        let report = Some(&self.report).filter(|report| report.verdict == Verdict::Invalid)?;
        let mut signatures = self.signature.clone().map_or_else(|| anomalies(report), |stated| vec![stated]);
        Some(Violation {
            checker: report.checker.to_string(),
            signature: signatures.remove(0),
            other_signatures: signatures,
            class: report.class.unwrap_or(Class::Bug),
            summary: report.summary.clone(),
            report: index,
        })
    }
}

/// The kinds of anomaly that a report counts, and then the empty signature, which any violation of the checker shows.
fn anomalies(report: &Report) -> Vec<String> {
    let occurs = |name: &&str| report.figures.get(*name).is_some_and(|count| *count > 0.0);
    let names = report.figures.keys().map(|name| name.as_str()).filter(occurs);
    let named = names.filter_map(|name| name.strip_prefix("anomalies_"));
    let all = ANOMALY_METRICS.into_iter().filter(occurs).chain(named);
    all.map(|name| name.replace('_', "-")).chain([String::new()]).collect()
}

/// One checker's finding that a run is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema), schemars(rename = "CheckerViolation"))]
#[non_exhaustive]
pub struct Violation {
    /// The checker's name.
    pub checker: String,
    /// The most severe kind of anomaly, free of node names, times and counts, so that every run with the same bug has
    /// the same one. Empty if the checker draws no distinction.
    pub signature: String,
    /// The signatures of the run's less severe anomalies.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub other_signatures: Vec<String>,
    /// The cause.
    pub class: Class,
    /// The violation in one sentence.
    pub summary: String,
    /// The index of the report that has the counterexample.
    pub report: usize,
}

impl Violation {
    /// All signatures, the most severe first.
    pub fn signatures(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.signature).chain(&self.other_signatures).map(String::as_str)
    }
}
