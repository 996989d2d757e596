//! The typed findings of a checker: evidence for obligations, and violations.

use std::collections::BTreeMap;

use duress_core::history::Time;
use serde::{Deserialize, Serialize};

use crate::obligation::Obligation;
use crate::verdict::Class;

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
    /// The signature of an outage that only the target can have caused.
    pub(crate) simulated_outage: Option<String>,
}

impl Evidence {
    /// Evidence that meets the obligation, unless there is a reason why the run is inconclusive.
    pub fn new(obligation: Obligation, shortfall: Option<String>) -> Evidence {
        let shortfall = shortfall.map(|reason| (Class::Inconclusive, reason));
        Evidence { obligation, shortfall, counts: None, simulated_outage: None }
    }

    /// Evidence that the target did not recover in a simulation, where no machine can be the cause. It
    /// [decides](crate::decide) the run as invalid, with this [signature](Violation::signature).
    pub fn simulated_outage(signature: String, summary: String) -> Evidence {
        let unrecovered = Evidence::new(Obligation::Recovery, Some(summary)).with_class(Class::Unavailable);
        Evidence { simulated_outage: Some(signature), ..unrecovered }
    }

    /// Changes the class of the shortfall, if there is one.
    pub fn with_class(self, class: Class) -> Evidence {
        Evidence { shortfall: self.shortfall.map(|(_, reason)| (class, reason)), ..self }
    }

    /// Adds the counts from which the report's [coverage](crate::Coverage) is derived.
    pub fn with_counts(self, examined: usize, total: usize) -> Evidence {
        Evidence { counts: Some((examined, total)), ..self }
    }
}

/// One checker's finding that a run is invalid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema), schemars(rename = "CheckerViolation"))]
#[non_exhaustive]
pub struct Violation {
    /// The checker's name.
    pub checker: String,
    /// The main kind of anomaly, free of node names, times and counts, so that every run with the same bug has
    /// the same one. Empty if the checker draws no distinction.
    pub signature: String,
    /// The signatures of the run's other anomalies.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub other_signatures: Vec<String>,
    /// The cause.
    pub class: Class,
    /// The violation in one sentence.
    pub summary: String,
    /// A sentence for each signature, if there are several and the checker describes them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub summaries: BTreeMap<String, String>,
    /// The time at which the violation was complete, if that is known: nanoseconds since the start of the run.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    #[cfg_attr(feature = "schemars", schemars(with = "Option<u64>"))]
    pub time: Option<Time>,
    /// The index of the report that has the counterexample.
    pub report: usize,
}

impl Violation {
    /// All signatures, the main one first.
    pub fn signatures(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.signature).chain(&self.other_signatures).map(String::as_str)
    }
}

/// Two anomalies of a run that belong to one incident, each as its checker and its signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CausalLink {
    /// The anomaly that names the incident.
    pub cause: (String, String),
    /// The anomaly that only follows from it.
    pub consequence: (String, String),
}

impl CausalLink {
    /// The link between two anomalies.
    pub fn new(cause: (&str, &str), consequence: (&str, &str)) -> CausalLink {
        CausalLink {
            cause: (cause.0.into(), cause.1.into()),
            consequence: (consequence.0.into(), consequence.1.into()),
        }
    }
}
