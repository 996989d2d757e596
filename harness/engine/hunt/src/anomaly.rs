//! The anomalies in one run, and the reason why a run has no verdict.

use std::collections::BTreeMap;
use std::fmt;

use duress_checker_api::evidence::{CausalLink, Violation};
use duress_checker_api::{Class, Decision, Verdict};
use duress_core::history::fault_details::StackFrame;
use serde::{Deserialize, Serialize};

/// A kind of failure. Runs with the same anomaly count as one finding.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Anomaly {
    /// The checker that reported it, or the name of another [`Property`](crate::Property).
    pub checker: String,
    /// The name of the anomaly, or a crash message without its numbers. Empty if the checker draws no distinction.
    pub signature: String,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.signature.as_str() {
            "" => f.write_str(&self.checker),
            signature => write!(f, "{} ({signature})", self.checker),
        }
    }
}

/// A check that found a run invalid. Journals store it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct FailedCheck {
    /// As in [`Anomaly`].
    pub checker: String,
    /// The first signature names the run's group. A rerun reproduces an anomaly if it has its signature anywhere.
    pub signatures: Vec<String>,
    /// Whether the violation is one of safety or of availability.
    pub class: Class,
    /// The violation in one sentence.
    pub summary: String,
    /// A sentence for each signature, if the checker gives several.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub summaries: BTreeMap<String, String>,
    /// The checks that failed only because of this one. They have no consequences of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<FailedCheck>,
}

impl From<&Violation> for FailedCheck {
    fn from(violation: &Violation) -> FailedCheck {
        let signatures = violation.signatures().map(String::from).collect();
        let check = FailedCheck::new(violation.checker.clone(), signatures, violation.class, violation.summary.clone());
        FailedCheck { summaries: violation.summaries.clone(), ..check }
    }
}

/// The reason why a run has no verdict. Journals store it as a list.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Undecided(
    /// The cause.
    pub Class,
    /// The specific reason in this run.
    pub String,
    /// The unmet obligation and how to meet it, which is the same text in every run. Empty if the run was not checked.
    #[serde(default)]
    pub String,
);

impl Undecided {
    /// The reason for a run that was not checked.
    pub fn new(class: Class, reason: impl Into<String>) -> Undecided {
        Undecided(class, reason.into(), String::new())
    }

    /// The unmet obligation, if the run was checked.
    pub(crate) fn obligation(&self) -> Option<String> {
        Some(self.2.clone()).filter(|text| !text.is_empty())
    }

    /// The main reason for a decision's verdict, if that is unknown.
    pub fn of(decision: &Decision) -> Option<Undecided> {
        let results = Some(&decision.results).filter(|results| results.verdict == Verdict::Unknown)?;
        let class = results.class.unwrap_or(Class::Inconclusive);
        Some(match decision.unmet.iter().find(|unmet| unmet.class == class).or(decision.unmet.first()) {
            Some(one) => {
                Undecided(class, one.reason.clone(), format!("Unmet obligation: {}. {}", one.name, one.remedy))
            }
            None => Undecided::new(class, "Nothing was checked."),
        })
    }
}

impl fmt::Display for Undecided {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.1, if self.2.is_empty() { "" } else { " " }, self.2)
    }
}

impl FailedCheck {
    /// A check without consequences.
    pub fn new(checker: String, signatures: Vec<String>, class: Class, summary: String) -> FailedCheck {
        FailedCheck { checker, signatures, class, summary, summaries: BTreeMap::new(), consequences: Vec::new() }
    }

    /// Moves each check that follows from another into the consequences of that one's incident.
    pub fn group(mut checks: Vec<FailedCheck>, links: &[CausalLink]) -> Vec<FailedCheck> {
        for CausalLink { cause, consequence, .. } in links {
            let from = checks.iter().position(|check| check.has(consequence));
            let to = checks.iter().position(|check| check.incident().any(|part| part.has(cause)));
            let Some((from, to)) = from.zip(to).filter(|(from, to)| from != to) else { continue };
            let mut moved = checks[from].clone();
            let further = std::mem::take(&mut moved.consequences);
            checks[to].consequences.extend([moved].into_iter().chain(further));
            checks.remove(from);
        }
        checks
    }

    fn has(&self, (checker, signature): &(String, String)) -> bool {
        self.checker == *checker && self.signatures.contains(signature)
    }

    /// The check and its consequences.
    pub fn incident(&self) -> impl Iterator<Item = &FailedCheck> {
        [self].into_iter().chain(&self.consequences)
    }

    /// The check or its consequence that reproduces an anomaly. An earlier release may have stored a repro for either.
    pub fn showing(&self, anomaly: &Anomaly) -> Option<&FailedCheck> {
        self.incident().find(|check| check.shows(anomaly))
    }

    /// The sentence about one of the check's anomalies.
    pub fn summary_of(&self, anomaly: &Anomaly) -> &str {
        let is_main = self.signatures.first() == Some(&anomaly.signature);
        self.summaries.get(&anomaly.signature).filter(|_| !is_main).unwrap_or(&self.summary)
    }

    /// The anomaly under which the run is grouped.
    pub fn anomaly(&self) -> Anomaly {
        Anomaly { checker: self.checker.clone(), signature: self.signatures.first().cloned().unwrap_or_default() }
    }

    /// Whether the check reproduces an anomaly.
    pub fn shows(&self, anomaly: &Anomaly) -> bool {
        self.checker == anomaly.checker
            && (anomaly.signature.is_empty() || self.signatures.iter().any(|own| is_instance(own, &anomaly.signature)))
    }
}

/// Whether a signature is `general`, or adds stack frames to it. Real processes and earlier releases give no frames.
pub(crate) fn is_instance(signature: &str, general: &str) -> bool {
    signature
        .strip_prefix(general)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with(StackFrame::SIGNATURE_SEPARATOR))
}
