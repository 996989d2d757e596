//! Collects a checker's findings and converts them to a report.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_checker_api::{AnomalyKind, Class, Deadline, Limit, Report, Table, Verdict, text};

/// Maximum number of violations listed.
const MAX_LISTED: usize = 5;

/// A violation.
pub(crate) struct InvariantViolation {
    pub(crate) kind: AnomalyKind,
    /// A one-sentence summary.
    pub(crate) summary: String,
    pub(crate) lines: Vec<String>,
    /// The operations of the counterexample.
    pub(crate) core: Vec<usize>,
}

/// The results of one invariant check.
#[derive(Default)]
pub(crate) struct Findings {
    /// Violations, most important first.
    pub(crate) violations: Vec<InvariantViolation>,
    /// Reasons for an unknown verdict, which applies if there is no violation.
    pub(crate) unknown_reasons: Vec<String>,
    /// The summary for a valid verdict.
    pub(crate) valid_summary: String,
    /// Notes that do not affect the verdict.
    pub(crate) remarks: Vec<String>,
    pub(crate) metrics: BTreeMap<&'static str, f64>,
    /// How often each kind of anomaly occurs.
    pub(crate) anomalies: Vec<(AnomalyKind, usize)>,
    pub(crate) tables: Vec<Table>,
    /// Arguments for [`Report::cover`].
    pub(crate) coverage: Vec<(&'static str, usize, usize)>,
    /// The budget limit that ended the check early.
    pub(crate) limit: Option<Limit>,
}

impl Findings {
    /// Adds a violation.
    pub(crate) fn add_violation(&mut self, kind: AnomalyKind, summary: impl Into<String>, core: Vec<usize>) {
        self.add_explained_violation(kind, summary, Vec::new(), core);
    }

    /// Adds a violation with an explanation.
    pub(crate) fn add_explained_violation(
        &mut self,
        kind: AnomalyKind,
        summary: impl Into<String>,
        lines: Vec<String>,
        core: Vec<usize>,
    ) {
        self.violations.push(InvariantViolation { kind, summary: summary.into(), lines, core });
    }

    /// Whether the report would show another violation, so that its explanation is worth building.
    pub(crate) fn shows_more(&self) -> bool {
        self.violations.len() < MAX_LISTED
    }

    /// Records that the check stopped at a limit of its budget. `progress` says how far it came.
    pub(crate) fn give_up(&mut self, limit: Limit, progress: &str) {
        if self.limit != Some(limit) {
            let resource = if limit == Limit::Time { "time" } else { "memory" };
            self.unknown_reasons.insert(0, format!("The check ran out of {resource}: {progress}."));
            self.limit = Some(limit);
        }
    }

    /// Gives up if the deadline has passed, and says whether it has.
    pub(crate) fn out_of_time(&mut self, deadline: Deadline) -> bool {
        let passed = deadline.passed();
        if passed {
            self.give_up(Limit::Time, "some operations were not checked");
        }
        passed
    }

    /// Records a metric.
    pub(crate) fn metric(&mut self, name: &'static str, value: usize) {
        self.metrics.insert(name, value as f64);
    }

    /// Records latency quantiles as metrics and as a table row.
    pub(crate) fn latencies(&mut self, label: &str, names: [&'static str; 3], mut nanos: Vec<u64>) {
        nanos.sort_unstable();
        let Some(last) = nanos.last() else { return };
        let at = |per_mille: usize| nanos[(nanos.len() * per_mille).div_ceil(1000).max(1) - 1];
        let values = [at(500), at(990), *last];
        for (name, value) in names.into_iter().zip(values) {
            self.metrics.insert(name, value as f64 / 1e6);
        }
        let columns = ["", "median", "p99", "max"].map(Into::into).into();
        let mut row = vec![label.to_string()];
        row.extend(values.map(|value| text::span(Duration::from_nanos(value))));
        match self.tables.last_mut() {
            Some(table) => table.rows.push(row),
            None => self.tables.push(Table { title: "Latencies".into(), columns, rows: vec![row] }),
        }
    }

    /// Builds the report for the checker `name`.
    pub(crate) fn report(self, name: &str) -> Report {
        let mut report = match (self.violations.first(), self.unknown_reasons.first()) {
            (Some(first), _) => Report::invalid(name, first.summary.clone()),
            (None, Some(reason)) => Report::unknown(name, Class::Inconclusive, reason.clone()),
            (None, None) => Report::valid(name, self.valid_summary),
        };
        if let Some(first) = self.violations.first() {
            report.core.clone_from(&first.core);
            report.core.sort_unstable();
            report.core.dedup();
        }
        for (at, violation) in self.violations.iter().take(MAX_LISTED).enumerate() {
            // The first violation is already the summary.
            report.explanation.extend((at > 0).then(|| violation.summary.clone()));
            report.explanation.extend(violation.lines.iter().map(|line| format!("  {line}")));
        }
        if self.violations.len() > MAX_LISTED {
            report.explanation.push(format!("{} more.", text::count(self.violations.len() - MAX_LISTED, "violation")));
        }
        let in_summary = usize::from(report.verdict == Verdict::Unknown);
        report.explanation.extend(self.unknown_reasons.iter().skip(in_summary).take(MAX_LISTED).cloned());
        report.explanation.extend(self.remarks);
        if let Some(limit) = self.limit.filter(|_| self.violations.is_empty()) {
            report.give_up(limit);
        }
        report.set_metric("violations", self.violations.len() as f64);
        for (name, value) in self.metrics {
            report.set_metric(name, value);
        }
        for (kind, count) in self.anomalies {
            report.count(kind, count);
        }
        for (label, examined, total) in self.coverage {
            report.cover(label, examined, total);
        }
        report.tables = self.tables;
        let mut violations = self.violations;
        // Only the standard kinds have an order of severity.
        if violations.iter().all(|one| !matches!(one.kind, AnomalyKind::Named(_))) {
            violations.sort_by_key(|one| one.kind.clone());
        }
        report.with_kinds(violations.into_iter().map(|one| (one.kind, one.summary)))
    }
}
