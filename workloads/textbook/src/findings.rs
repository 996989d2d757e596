//! Reads the operations of a history, and turns a check's findings into a report.

use std::collections::BTreeSet;

use duress_checker_api::{AnomalyKind, Class, Report, Run, text};
use duress_core::history::admin::non_members;
use duress_core::history::{Operation, Outcome, Phase, Value};

/// The number of violations that a report describes after the first.
const MAX_DESCRIBED: usize = 8;

/// The index of an operation that the checker cannot interpret.
pub(crate) struct Unreadable(pub(crate) usize);

impl Unreadable {
    pub(crate) fn into_report(self, checker: &str, run: &Run<'_>) -> Report {
        let summary = format!("{} or its result is not supported by {checker}.", run.operations[self.0].op);
        let mut report = Report::unknown(checker, Class::Inconclusive, summary);
        report.core = vec![self.0];
        report
    }
}

/// An operation with its index.
#[derive(Clone, Copy)]
pub(crate) struct Entry<'a> {
    pub(crate) index: usize,
    pub(crate) operation: &'a Operation,
    /// Whether the operation was invoked after all faults were healed and the nodes had time to converge.
    pub(crate) is_final: bool,
}

impl<'a> Entry<'a> {
    /// Requires a part of the operation or of its result.
    pub(crate) fn require<T>(self, part: Option<T>) -> Result<T, Unreadable> {
        part.ok_or(Unreadable(self.index))
    }

    pub(crate) fn key(self) -> Result<i64, Unreadable> {
        self.require(self.operation.op.key.as_ref().and_then(Value::as_int))
    }

    pub(crate) fn argument(self) -> Result<i64, Unreadable> {
        self.require(self.operation.op.value.as_int())
    }

    pub(crate) fn result(self) -> &'a Value {
        self.operation.result.as_ref().unwrap_or(&Value::Nil)
    }

    /// An integer field of the result.
    pub(crate) fn field(self, name: &str) -> Result<i64, Unreadable> {
        self.require(self.result().get(name).and_then(Value::as_int))
    }

    pub(crate) fn integers(self, list: Option<&Value>) -> Result<Vec<i64>, Unreadable> {
        self.require(list.and_then(Value::as_sequence).and_then(|items| items.iter().map(Value::as_int).collect()))
    }

    /// The name of the responding node.
    pub(crate) fn node(self) -> &'a str {
        self.operation.node.as_deref().unwrap_or("a node")
    }
}

/// All operations with this function.
pub(crate) fn invoked<'a>(run: &'a Run<'_>, function: &str) -> Vec<Entry<'a>> {
    let matching = run.operations.iter().enumerate().filter(|(_, operation)| operation.op.name() == function);
    let is_final = |index: usize| run.phase_at(run.spans[index].invoked) == Phase::Final;
    matching.map(|(index, operation)| Entry { index, operation, is_final: is_final(index) }).collect()
}

/// The successful operations with this function.
pub(crate) fn succeeded<'a>(run: &'a Run<'_>, function: &str) -> Vec<Entry<'a>> {
    let mut entries = invoked(run, function);
    entries.retain(|entry| entry.operation.outcome == Outcome::Ok);
    entries
}

/// The number of nodes that are members at the end.
pub(crate) fn member_count(run: &Run<'_>) -> usize {
    run.header.as_ref().map_or(0, |header| header.nodes.len()).saturating_sub(non_members(run.events).len())
}

/// The outcome of a check.
#[derive(Default)]
pub(crate) struct Findings {
    /// Each violation as a sentence, with the operations that show it.
    violations: Vec<(String, Vec<usize>)>,
    /// Parallel to `violations`.
    kinds: Vec<AnomalyKind>,
    /// For each kind of item, the number examined and the total.
    coverage: Vec<(&'static str, usize, usize)>,
    pub(crate) metrics: Vec<(&'static str, f64)>,
    conclusion: String,
}

impl Findings {
    pub(crate) fn violation(&mut self, kind: AnomalyKind, description: String, operations: &[Entry<'_>]) {
        self.kinds.push(kind);
        self.violations.push((description, operations.iter().map(|entry| entry.index).collect()));
    }

    /// Makes the verdict unknown unless all `total` items were examined, and there is at least one.
    pub(crate) fn cover(&mut self, label: &'static str, examined: usize, total: usize) {
        self.coverage.push((label, examined, total));
    }

    /// The first kind of item that was not fully examined.
    pub(crate) fn gap(&self) -> Option<(&'static str, usize, usize)> {
        self.coverage.iter().copied().find(|(_, examined, total)| examined < total || *total == 0)
    }

    /// Requires that each node that was asked in the final phase has replied.
    pub(crate) fn cover_nodes(&mut self, run: &Run<'_>, function: &str) {
        let finals: Vec<&Operation> =
            invoked(run, function).iter().filter(|one| one.is_final).map(|one| one.operation).collect();
        let queried: BTreeSet<_> = finals.iter().filter_map(|one| Some(&one.client.as_ref()?.node)).collect();
        let replied: BTreeSet<_> =
            finals.iter().filter(|one| one.outcome == Outcome::Ok).filter_map(|one| one.node.as_ref()).collect();
        self.cover(
            "nodes read at the end",
            replied.iter().filter(|node| queried.contains(*node)).count(),
            queried.len(),
        );
    }

    /// Adds to the summary for the case that there is no violation.
    pub(crate) fn conclude(self, sentences: String) -> Result<Findings, Unreadable> {
        let conclusion =
            if self.conclusion.is_empty() { sentences } else { format!("{} {sentences}", self.conclusion) };
        Ok(Findings { conclusion, ..self })
    }

    pub(crate) fn into_report(self, checker: &str, run: &Run<'_>) -> Report {
        let gap = self.gap();
        let mut report = match (self.violations.as_slice(), gap) {
            ([], None) => Report::valid(checker, self.conclusion),
            ([], Some((label, examined, total))) => {
                let share = if total == 0 { "no".into() } else { format!("only {examined} of {total}") };
                Report::unknown(checker, Class::Inconclusive, format!("No verdict: {share} {label}."))
            }
            ([(only, _)], _) => Report::invalid(checker, only),
            ([(first, _), ..], _) => Report::invalid(checker, format!("{} violations. {first}", self.violations.len())),
        };
        report =
            report.with_kinds(self.kinds.into_iter().zip(self.violations.iter().map(|(summary, _)| summary.clone())));
        self.coverage.iter().for_each(|(label, examined, total)| report.cover(label, *examined, *total));
        self.metrics.iter().for_each(|(name, value)| report.set_metric(*name, *value));
        report.set_metric("violations", self.violations.len() as f64);
        report.core = self.violations.first().map(|(_, operations)| operations.clone()).unwrap_or_default();
        report.core.sort();
        report.core.dedup();
        let describe = |index: &usize| {
            let operation = &run.operations[*index];
            let location = text::location(operation).map_or(String::new(), |location| format!(" ({location})"));
            format!("{} invoked {}{location}.", text::capitalize(&text::invoker(operation)), operation.op)
        };
        let others = self.violations.into_iter().skip(1).take(MAX_DESCRIBED).map(|(description, _)| description);
        report.explanation = report.core.iter().map(describe).chain(others).collect();
        report
    }
}
