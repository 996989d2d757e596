//! The rule that decides a run: a violation makes it invalid, and an unmet obligation makes it unknown.

use std::mem::take;

use serde::{Deserialize, Serialize};
use tracing::debug;

use crate::anomaly::AnomalyRecord;
use crate::evidence::{CausalLink, Evidence, Violation};
use crate::obligation::Obligation;
use crate::recovery;
use crate::report::{Report, Results};
use crate::verdict::{Class, Verdict};

/// The verdict on one run, with its reasons. `results.json` stores this.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Decision {
    /// The verdict and the report of each checker.
    #[serde(flatten)]
    pub results: Results,
    /// One violation for each invalid report. Invariant: empty unless the verdict is invalid.
    pub violations: Vec<Violation>,
    /// The anomalies that follow from others.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub links: Vec<CausalLink>,
    /// The unmet obligations, each once. Invariant: empty if the verdict is valid.
    pub unmet: Vec<Unmet>,
    /// The anomalies of the run's transactions.
    pub anomalies: Vec<AnomalyRecord>,
    /// Sentences that qualify the verdict, such as the disk model that it depends on.
    pub caveats: Vec<String>,
    /// Whether a checker gave up for lack of time alone. This is not stored.
    #[serde(skip)]
    pub is_out_of_time: bool,
}

/// An obligation that a run did not meet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Unmet {
    /// The obligation.
    pub obligation: Obligation,
    /// The obligation's name, which is the same in every run of a scenario.
    pub name: String,
    /// The cause.
    pub class: Class,
    /// The specific reason in this run.
    pub reason: String,
    /// How to meet the obligation.
    pub remedy: String,
}

impl Unmet {
    fn new(obligation: Obligation, class: Class, reason: String) -> Unmet {
        Unmet { name: obligation.to_string(), remedy: obligation.remedy(), obligation, class, reason }
    }
}

/// Compares obligations with evidence.
///
/// An obligation is unmet if any of its evidence falls short, or if it has none: silence proves nothing. A checker that
/// is undecided for another reason has failed its own obligation to reach a verdict. A target that does not recover has
/// only left an obligation unmet, because the machine may be the cause, unless the outage was
/// [simulated](Evidence::simulated_outage).
pub fn decide(obligations: &[Obligation], reports: Vec<Report>) -> Decision {
    let is_measured = |obligation: &&Obligation| {
        reports.iter().flat_map(|one| &one.evidence).any(|evidence| evidence.obligation == **obligation)
    };
    let unmeasured: Vec<&Obligation> = obligations.iter().filter(|obligation| !is_measured(obligation)).collect();
    let silence = unmeasured.into_iter().fold(Report::silent("obligations"), |silence, obligation| {
        silence.with(Evidence::new(obligation.clone(), Some(format!("No checker measured whether {obligation}."))))
    });
    let empty = Decision {
        results: Results::from_reports(Vec::new()),
        violations: Vec::new(),
        links: Vec::new(),
        unmet: Vec::new(),
        anomalies: Vec::new(),
        caveats: Vec::new(),
        is_out_of_time: false,
    };
    let decision = reports.into_iter().chain([silence]).fold(empty, Decision::with);
    debug!(verdict = %decision.results.verdict, violations = decision.violations.len(), unmet = decision.unmet.len(), "decided a run");
    decision
}

impl Decision {
    /// [Decides](decide) the run again with one more report, such as that of the way in which a simulation ended.
    pub fn with(mut self, mut report: Report) -> Decision {
        let evidence = take(&mut report.evidence);
        if let Some(signature) = evidence.iter().find_map(|evidence| evidence.simulated_outage.clone()) {
            self.links.extend(recovery::link_to_loss((&report.checker, &signature), &self.violations));
            report.verdict = Verdict::Invalid;
            report = report.with_signature(signature);
        }
        // Summaries and reasons quote the target, whose secrets are not known here.
        debug!(checker = %report.checker, verdict = %report.verdict, class = ?report.class, limit = ?report.limit, "a checker has reported");
        let mut reports = self.results.reports;
        self.violations.extend(report.to_violation(reports.len()));
        self.links.extend(take(&mut report.violation).links);
        self.is_out_of_time |= report.is_out_of_time();
        let mut shortfalls: Vec<Unmet> = evidence.into_iter().filter_map(shortfall).collect();
        if shortfalls.is_empty() && report.verdict == Verdict::Unknown {
            shortfalls.push(undecided(&report, report.gave_up()));
        }
        for one in shortfalls {
            if self.unmet.iter().all(|known| known.obligation != one.obligation) {
                debug!(obligation = one.name, class = ?one.class, "an obligation is unmet");
                self.unmet.push(one);
            }
        }
        self.anomalies.append(&mut report.anomalies);
        self.caveats.extend_from_slice(&report.caveats);
        if !take(&mut report.is_silent) || report.verdict != Verdict::Valid {
            reports.push(report);
        }
        Decision { results: Results::from_reports(reports), ..self }
    }

    /// Blames the set-up or the machine for the violations of some checkers, and for an outage. `reason` says why.
    #[doc(hidden)]
    pub fn blame_infrastructure(mut self, checkers: &[&str], reason: &str) -> Decision {
        let mut reports = self.results.reports;
        for report in &mut reports {
            let is_blamed = match report.verdict {
                Verdict::Invalid => checkers.contains(&report.checker.as_str()),
                Verdict::Unknown => report.class == Some(Class::Unavailable),
                Verdict::Valid => false,
            };
            if is_blamed {
                (report.verdict, report.class) = (Verdict::Unknown, Some(Class::Infrastructure));
                report.summary = format!("{reason} {}", report.summary);
                self.unmet.push(undecided(report, false));
            }
        }
        self.unmet.retain(|unmet| unmet.class != Class::Unavailable);
        self.violations.retain(|violation| reports[violation.report].verdict == Verdict::Invalid);
        Decision { results: Results::from_reports(reports), ..self }
    }
}

fn shortfall(evidence: Evidence) -> Option<Unmet> {
    evidence.shortfall.map(|(class, reason)| Unmet::new(evidence.obligation, class, reason))
}

fn undecided(report: &Report, gave_up: bool) -> Unmet {
    let checker = report.checker.to_string();
    let obligation = if gave_up { Obligation::Budget { checker } } else { Obligation::Verdict { checker } };
    Unmet::new(obligation, report.class.unwrap_or(Class::Inconclusive), report.summary.clone())
}

impl From<Results> for Decision {
    /// Keeps the verdict of results that come without evidence.
    fn from(Results { verdict, class, reports }: Results) -> Decision {
        let decision = decide(&[], reports);
        Decision { results: Results { verdict, class, ..decision.results }, ..decision }
    }
}
