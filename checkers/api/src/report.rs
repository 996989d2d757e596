//! Everything that one checker found in one run.
//!
//! Decisions read the typed fields of a [`Report`]. Its summary, explanation, metrics and tables are for people.

mod diagrams;
mod evidence;
mod violation;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

pub use self::diagrams::{Bar, DeadEnd, Drawing, Table};
use self::violation::ViolationDetails;
use crate::anomaly::{AnomalyKind, AnomalyRecord};
use crate::budget::Limit;
use crate::coverage::{Coverage, OPERATIONS};
use crate::evidence::Evidence;
use crate::text;
use crate::verdict::{Class, Verdict};

/// One checker's result for one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Report {
    /// The checker's name.
    pub checker: SmolStr,
    /// The verdict.
    pub verdict: Verdict,
    /// The cause of the verdict; `None` exactly when the verdict is valid.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub class: Option<Class>,
    /// The verdict in one sentence.
    pub summary: String,
    /// Lines that explain an invalid or unknown verdict, and any remarks.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub explanation: Vec<String>,
    /// Sentences that qualify the verdict. A run's summary shows them even if the verdict is valid.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub caveats: Vec<String>,
    /// How often each kind of anomaly occurs, by its signature.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    #[cfg_attr(feature = "schemars", schemars(with = "BTreeMap<String, usize>"))]
    pub counts: BTreeMap<AnomalyKind, usize>,
    /// How much of its input the checker examined, in the alphabetical order of the labels.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub coverage: Vec<Coverage>,
    /// The limit at which the checker gave up.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub limit: Option<Limit>,
    /// If an operation is unsupported, the number of operations before it that are known to be supported.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub supported_operations: Option<usize>,
    /// Measurements. Names are stable and end in the unit, if any.
    #[serde(skip_serializing_if = "BTreeMap::is_empty", default)]
    pub metrics: BTreeMap<SmolStr, f64>,
    /// Human-readable measurements.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub tables: Vec<Table>,
    /// The smallest counterexample found, as ascending operation indices into the checked history. Empty if the checker
    /// provides none.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub core: Vec<usize>,
    /// For a small counterexample, the attempted linearizations and where each fails.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub orders: Vec<DeadEnd>,
    /// A graph of the violation, such as a dependency cycle.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub drawing: Option<Drawing>,
    /// Overlapping intervals that violate mutual exclusion.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub bars: Vec<Bar>,

    // A decision takes the remaining fields out of the report.
    /// The anomalies of a history of transactions, beginning with the prohibited ones.
    #[serde(skip)]
    pub anomalies: Vec<AnomalyRecord>,
    /// The first shortfall among it makes a valid report unknown.
    #[serde(skip)]
    pub(crate) evidence: Vec<Evidence>,
    #[serde(skip)]
    pub(crate) violation: ViolationDetails,
    /// Whether results leave the report out while it is valid.
    #[serde(skip)]
    pub(crate) is_silent: bool,
}

impl Report {
    fn new(checker: &str, verdict: Verdict, class: Option<Class>, summary: String) -> Report {
        Report {
            checker: checker.into(),
            verdict,
            class,
            summary,
            explanation: Vec::new(),
            caveats: Vec::new(),
            counts: BTreeMap::new(),
            coverage: Vec::new(),
            limit: None,
            supported_operations: None,
            metrics: BTreeMap::new(),
            tables: Vec::new(),
            core: Vec::new(),
            orders: Vec::new(),
            drawing: None,
            bars: Vec::new(),
            anomalies: Vec::new(),
            evidence: Vec::new(),
            violation: ViolationDetails::default(),
            is_silent: false,
        }
    }

    /// A report without a violation.
    pub fn valid(checker: &str, summary: impl Into<String>) -> Report {
        Report::new(checker, Verdict::Valid, None, summary.into())
    }

    /// A report of a violation.
    pub fn invalid(checker: &str, summary: impl Into<String>) -> Report {
        Report::new(checker, Verdict::Invalid, Some(Class::Bug), summary.into())
    }

    /// A report without a verdict.
    pub fn unknown(checker: &str, class: Class, summary: impl Into<String>) -> Report {
        Report::new(checker, Verdict::Unknown, Some(class), summary.into())
    }

    /// A report that appears in the results only if its evidence falls short.
    pub fn silent(checker: &str) -> Report {
        Report { is_silent: true, ..Report::valid(checker, "") }
    }

    /// The report on a history that never observes the state.
    pub fn no_observations(checker: &str) -> Report {
        Report::unknown(
            checker,
            Class::Inconclusive,
            "Nothing to check: the history has no successful read or removal.",
        )
    }

    /// The report on an unsupported operation at `location`.
    pub fn unsupported(checker: &str, location: &str, reason: &str) -> Report {
        let summary = format!("{} is not supported by {checker}: {reason}.", text::capitalize(location));
        Report { supported_operations: Some(0), ..Report::unknown(checker, Class::Inconclusive, summary) }
    }

    /// The report of searches that reached `limits`.
    pub fn budget_exhausted(checker: &str, limits: impl IntoIterator<Item = Limit>, progress: &str) -> Report {
        let memory = limits.into_iter().any(|limit| limit == Limit::Memory);
        let (limit, resource) = if memory { (Limit::Memory, "memory") } else { (Limit::Time, "time") };
        let summary = format!("The search ran out of {resource}: {progress}.");
        Report { limit: Some(limit), ..Report::unknown(checker, Class::Inconclusive, summary) }
    }

    /// Replaces the explanation.
    pub fn with_explanation(self, explanation: Vec<String>) -> Report {
        Report { explanation, ..self }
    }

    /// Changes the class of a verdict other than valid.
    pub fn with_class(self, class: Class) -> Report {
        Report { class: self.class.and(Some(class)), ..self }
    }

    /// Attributes the report to another checker, which must add its own evidence.
    pub fn renamed(self, checker: &str) -> Report {
        Report { checker: checker.into(), evidence: Vec::new(), ..self }
    }

    /// Turns a violation into an unknown verdict, and keeps only its explanation and its measurements.
    pub fn withheld(self, summary: String) -> Report {
        let Report { checker, explanation, caveats, counts, coverage, limit, supported_operations, metrics, .. } = self;
        let unknown = Report::unknown(&checker, Class::Inconclusive, summary);
        Report { explanation, caveats, counts, coverage, limit, supported_operations, metrics, ..unknown }
    }

    /// The explanation, followed by the caveats.
    pub fn lines(&self) -> Vec<String> {
        [&self.explanation[..], &self.caveats].concat()
    }

    /// Records that the checker examined `examined` of `total` items. `label` completes the phrase "80 of 100 ...", for
    /// example "keys read back". A second call with the same `label` replaces the first.
    pub fn cover(&mut self, label: &str, examined: usize, total: usize) {
        let measure = Coverage { label: label.into(), examined: examined.min(total), total };
        match self.coverage.binary_search_by(|known| known.label.as_str().cmp(label)) {
            Ok(at) => self.coverage[at] = measure,
            Err(at) => self.coverage.insert(at, measure),
        }
    }

    /// Records the coverage of a checker that either decides all of `total` operations or reaches no verdict.
    /// Keeps a more precise count that the checker has already recorded.
    pub fn cover_operations(&mut self, total: usize) {
        if self.coverage.iter().all(|known| known.label != OPERATIONS) {
            self.cover(OPERATIONS, if self.verdict == Verdict::Unknown { 0 } else { total }, total);
        }
    }

    /// Records that the checker reached `limit`. More time is the cheaper remedy, so that limit takes precedence.
    pub fn give_up(&mut self, limit: Limit) {
        if self.limit != Some(Limit::Time) {
            self.limit = Some(limit);
        }
    }

    /// Whether more time or memory might have revealed a violation.
    pub fn gave_up(&self) -> bool {
        self.limit.is_some()
    }

    /// Whether more time alone might have revealed a violation.
    pub fn is_out_of_time(&self) -> bool {
        self.limit == Some(Limit::Time)
    }

    /// Whether an unsupported operation prevented a part of the check.
    pub fn is_unsupported(&self) -> bool {
        self.supported_operations.is_some()
    }

    /// Records how often one kind of anomaly occurs.
    pub fn count(&mut self, kind: AnomalyKind, count: usize) {
        self.counts.insert(kind, count);
    }

    /// Whether an anomaly of this kind was [counted](Self::count).
    pub fn has(&self, kind: &AnomalyKind) -> bool {
        self.counts.get(kind).is_some_and(|count| *count > 0)
    }

    /// Sets a metric.
    pub fn set_metric(&mut self, name: impl Into<SmolStr>, value: f64) {
        self.metrics.insert(name.into(), value);
    }

    /// Maps operation indices to those of another history.
    pub fn renumber(&mut self, indices: &[usize]) {
        let orders = self.orders.iter_mut().flat_map(|end| end.order.iter_mut().chain([&mut end.impossible]));
        self.core.iter_mut().chain(orders).for_each(|at| *at = indices[*at]);
    }
}

/// The combined reports of all checkers for one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Results {
    /// The verdict on the run.
    pub verdict: Verdict,
    /// The cause of an invalid or unknown verdict.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub class: Option<Class>,
    /// Each checker's report, in the order in which the checkers were given.
    pub reports: Vec<Report>,
}

impl Results {
    /// Combines reports. An empty list is `unknown`, because nothing was checked.
    pub fn from_reports(reports: Vec<Report>) -> Results {
        let Some(verdict) = reports.iter().map(|r| r.verdict).reduce(Verdict::merge) else {
            return Results { verdict: Verdict::Unknown, class: Some(Class::Inconclusive), reports };
        };
        let class = reports.iter().filter(|r| r.verdict == verdict).filter_map(|r| r.class).max();
        Results { verdict, class, reports }
    }
}
