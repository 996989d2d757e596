//! The steps of the linearizability pipeline for a decoded history: its searches, and its counterexamples.

use duress_checker_api::nil_reads::Reads;
use duress_checker_api::{Deadline, Initial, Report, RunView, Settings, Verdict, operation, text};
use duress_core::history::{Operation, Value};

use super::calls::{Calls, Partition};
use super::shrink::{self, Core};
use super::{excerpt, explain, search};
use crate::object::SYNTHETIC;
use crate::pipeline::{
    self, PartitionLimits, PartitionVerdict, Partitions, PipelineResult, RenderedViolation, Wording,
};
use crate::proofs::ViolationProof;
use crate::search::Outcome;

/// The maximum number of alternatives tried for an impossible result.
const MAX_ALTERNATIVES: usize = 12;

/// Checks a history that has been decoded into `parts`.
pub(super) fn check(
    checker: &str,
    history: &RunView<'_>,
    parts: &[Partition<'_>],
    inner_reads: Reads,
    deadline: Deadline,
    settings: &Settings,
) -> Report {
    let partitions = ObjectPartitions { history, parts, initial: &settings.initial };
    let wording = Wording::Parts { already_valid: history.besides() };
    let PipelineResult { mut report, totals, invalid, monitored } =
        pipeline::check(checker, &partitions, wording, history.observes_state(), deadline, settings);
    if report.verdict == Verdict::Invalid {
        match &settings.initial {
            Initial::Usual => {}
            Initial::Any => report.explanation.push("The violation holds for every initial state.".into()),
            Initial::Given(value) => report.explanation.push(format!("The initial value was {value}.")),
        }
        let unknown = settings.initial == Initial::Any;
        // Operations outside an excerpt can't explain an operation that contradicts itself.
        if history.excerpt && parts[0].calls.is_open() && !(unknown && report.core.len() == 1) {
            let limits = PartitionLimits { deadline, memory: settings.budget.memory_bytes, certify: settings.certify };
            report = excerpt::downgrade(history, report, invalid.iter().map(|at| &parts[*at]), unknown, limits);
        }
    }
    inner_reads.account(&mut report);
    let all = parts.iter().flat_map(|part| part.sources).filter(|source| **source != SYNTHETIC).count();
    report.cover_operations(totals.completed);
    report.set_metric("parts", totals.partitions as f64);
    report.set_metric("parts_monitored", monitored as f64);
    report.set_metric("operations", totals.completed as f64);
    report.set_metric("indeterminate", (all - totals.completed) as f64);
    report
}

struct ObjectPartitions<'h> {
    history: &'h RunView<'h>,
    parts: &'h [Partition<'h>],
    initial: &'h Initial,
}

impl Partitions for ObjectPartitions<'_> {
    fn count(&self) -> usize {
        self.parts.len()
    }

    fn name(&self, partition: usize) -> String {
        self.parts[partition].key.as_ref().map_or("the object".into(), ToString::to_string)
    }

    fn size(&self, partition: usize) -> (usize, usize) {
        let Partition { calls, sources, .. } = self.parts[partition];
        let own = (0..sources.len()).filter(|at| sources[*at] != SYNTHETIC);
        (own.clone().count(), own.filter_map(|at| calls.returned_at(at)).count())
    }

    fn search(&self, partition: usize, limits: PartitionLimits) -> (PartitionVerdict, bool) {
        search::check_excerpt(self.parts[partition].calls, *self.initial == Initial::Any, limits)
    }

    fn returned_at(&self, partition: usize, call: usize) -> Option<u64> {
        self.parts[partition].calls.returned_at(call)
    }

    fn explain(&self, partition: usize, answer: &PartitionVerdict, limits: PartitionLimits) -> RenderedViolation {
        let part = &self.parts[partition];
        let unknown = *self.initial == Initial::Any;
        let core = core(part.calls, answer, unknown, limits);
        let (sentence, mut lines) = explain::render(self.history, part.key, part.sources, &core, limits.deadline);
        if let PartitionVerdict::Invalid { stuck: Some(stuck), .. } = answer {
            lines.extend(self.possible_results(part, *stuck, limits));
        }
        let calls = part.calls.select(&Vec::from_iter(core.calls.iter().map(|at| part.calls.interval(*at))));
        let source = |at: usize| {
            Some(part.sources[core.calls[at]]).filter(|index| *index != SYNTHETIC).map(|index| index as usize)
        };
        let dead_ends = if unknown { Vec::new() } else { calls.dead_ends() };
        RenderedViolation {
            sentence,
            lines,
            operations: shrink::operations(part.sources, &core),
            orders: dead_ends.into_iter().filter_map(|one| one.map_indices(source)).collect(),
            has_order: limits.certify.then(|| calls.has_order(limits.deadline, limits.memory)).flatten(),
        }
    }
}

impl ObjectPartitions<'_> {
    /// A sentence that lists the results that were possible at the point where every order fails.
    fn possible_results(&self, part: &Partition<'_>, stuck: usize, limits: PartitionLimits) -> Option<String> {
        let alternatives = part.calls.alternatives(stuck);
        if !(1..=MAX_ALTERNATIVES).contains(&alternatives.len()) {
            return None;
        }
        let mut values: Vec<&Value> = Vec::new();
        for (calls, writer) in alternatives {
            if limits.deadline.passed() {
                return None;
            }
            match calls.search(limits.deadline, limits.memory, false) {
                Outcome::Linearizable { .. } => {}
                Outcome::NotLinearizable { .. } => continue,
                Outcome::Unknown { .. } => return None,
            }
            values.push(match writer.map(|at| part.sources[at]) {
                Some(SYNTHETIC) => self.initial.value_for(part.key.as_ref()).unwrap_or(&Value::Nil),
                Some(source) => operation::written_value(self.history.operation(source as usize).op),
                None => &Value::Nil,
            });
        }
        describe_alternatives(&self.history.expanded_operation(part.sources[stuck] as usize), values)
    }
}

/// A small counterexample: a proof if the model has one, or else the result of shrinking.
fn core(calls: &dyn Calls, answer: &PartitionVerdict, unknown: bool, limits: PartitionLimits) -> Core {
    let PartitionVerdict::Invalid { core, stuck } = answer else {
        return Core { calls: Vec::new(), blocking: None, rule: None, minimal: false };
    };
    if !unknown && let Some(ViolationProof { calls, reason }) = calls.proof() {
        return Core { calls, blocking: None, rule: Some(reason), minimal: true };
    }
    let from = match core {
        Some((calls, rule)) => {
            Core { calls: calls.clone(), blocking: None, rule: Some(rule.to_string()), minimal: true }
        }
        None => Core { calls: (0..calls.count()).collect(), blocking: *stuck, rule: None, minimal: true },
    };
    shrink::minimize(calls, from, limits.deadline, limits.memory, unknown)
}

fn describe_alternatives(operation: &Operation, mut values: Vec<&Value>) -> Option<String> {
    values.sort();
    let values: Vec<String> = values.into_iter().map(Value::to_string).collect();
    let description = explain::describe_operation(operation);
    let legal = text::pluralize(values.len(), "Legal result", "Legal results");
    (!values.is_empty()).then(|| format!("{legal} for {description}: {}.", text::list(&values, MAX_ALTERNATIVES)))
}
