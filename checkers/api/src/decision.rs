//! The rule that decides a run: a violation makes it invalid, and an unmet obligation makes it unknown.

use serde::{Deserialize, Serialize};

use crate::evidence::{Evidence, Examination, Violation};
use crate::obligation::Obligation;
use crate::report::{Class, Report, Results, Verdict};

/// The verdict on one run, with its reasons. `results.json` stores this.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Decision {
    /// The verdict and the report of each checker.
    #[serde(flatten)]
    pub results: Results,
    /// One violation for each invalid report. Invariant: empty unless the verdict is invalid.
    pub violations: Vec<Violation>,
    /// The unmet obligations, each once. Invariant: empty if the verdict is valid.
    pub unmet: Vec<Unmet>,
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
/// is undecided for another reason has failed its own obligation to reach a verdict.
pub fn decide(obligations: &[Obligation], examinations: Vec<Examination>) -> Decision {
    let is_measured = |obligation: &&Obligation| {
        examinations.iter().flat_map(|one| &one.evidence).any(|evidence| evidence.obligation == **obligation)
    };
    let unmeasured: Vec<&Obligation> = obligations.iter().filter(|obligation| !is_measured(obligation)).collect();
    let silence = unmeasured.into_iter().fold(Examination::silent("obligations"), |silence, obligation| {
        silence.with(Evidence::new(obligation.clone(), Some(format!("No checker measured whether {obligation}."))))
    });

    let (mut reports, mut violations, mut unmet) = (Vec::new(), Vec::new(), Vec::<Unmet>::new());
    for examination in examinations.into_iter().chain([silence]) {
        violations.extend(examination.violation(reports.len()));
        let Examination { report, evidence, is_silent, .. } = examination;
        let mut shortfalls: Vec<Unmet> = evidence.into_iter().filter_map(shortfall).collect();
        if shortfalls.is_empty() && report.verdict == Verdict::Unknown {
            shortfalls.push(undecided(&report));
        }
        for one in shortfalls {
            if unmet.iter().all(|known| known.obligation != one.obligation) {
                unmet.push(one);
            }
        }
        if !is_silent || report.verdict != Verdict::Valid {
            reports.push(report);
        }
    }
    Decision { results: Results::from_reports(reports), violations, unmet }
}

fn shortfall(evidence: Evidence) -> Option<Unmet> {
    evidence.shortfall.map(|(class, reason)| Unmet::new(evidence.obligation, class, reason))
}

fn undecided(report: &Report) -> Unmet {
    let checker = report.checker.to_string();
    let obligation = if report.gave_up() { Obligation::Budget { checker } } else { Obligation::Verdict { checker } };
    Unmet::new(obligation, report.class.unwrap_or(Class::Inconclusive), report.summary.clone())
}

impl From<Results> for Decision {
    /// Keeps the verdict of results that come without evidence, such as those that an earlier release stored.
    fn from(Results { verdict, class, reports }: Results) -> Decision {
        let decision = decide(&[], reports.into_iter().map(Examination::new).collect());
        Decision { results: Results { verdict, class, ..decision.results }, ..decision }
    }
}
