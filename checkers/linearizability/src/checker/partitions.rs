//! The steps of the linearizability pipeline for any [`Object`]: its monitor or search, and its counterexamples.

use duress_checker_api::{DeadEnd, Deadline, Initial, Limit, Report, Run, Settings, Verdict, operation, text};
use duress_core::history::{Operation, Value};

use super::decode::DecodedHistory;
use super::shrink::{self, Core};
use super::subject::TypedSubject;
use super::{Linearizable, PartitionOptions, explain};
use crate::object::{Object, ObjectPartition, SYNTHETIC, with_prefix};
use crate::pipeline::{
    self, PartitionLimits, PartitionVerdict, Partitions, PipelineResult, RenderedViolation, Wording,
};
use crate::proofs::ViolationProof;
use crate::search::entry::{Entries, MonitorVerdict};
use crate::search::{Outcome, certify, dead_ends};

/// The maximum number of alternatives tried for an impossible result.
const MAX_ALTERNATIVES: usize = 12;

/// A history as the calls of an object.
struct ObjectPartitions<'h, O: Object> {
    model: &'h Linearizable<O>,
    history: &'h Run<'h>,
    parts: &'h [ObjectPartition<O::Spec>],
    initial: &'h Initial,
}

impl<O: Object> Partitions for ObjectPartitions<'_, O> {
    fn count(&self) -> usize {
        self.parts.len()
    }

    fn name(&self, partition: usize) -> String {
        self.parts[partition].key.as_ref().map_or("the object".into(), ToString::to_string)
    }

    fn size(&self, partition: usize) -> (usize, usize) {
        let ObjectPartition { entries, sources, .. } = &self.parts[partition];
        let own = entries.iter().zip(sources).filter(|(_, source)| **source != SYNTHETIC);
        (own.clone().count(), own.filter(|(entry, _)| entry.returned.is_some()).count())
    }

    fn search(
        &self,
        partition: usize,
        PartitionLimits { deadline, memory, certify }: PartitionLimits,
    ) -> (PartitionVerdict, bool) {
        let options = PartitionOptions { unknown: *self.initial == Initial::Any, deadline, memory, certify };
        self.model.check_excerpt(&self.parts[partition].entries, &options)
    }

    fn returned_at(&self, partition: usize, call: usize) -> Option<u64> {
        self.parts[partition].entries[call].returned.as_ref().map(|(end, _)| *end)
    }

    fn explain(
        &self,
        partition: usize,
        answer: &PartitionVerdict,
        PartitionLimits { deadline, memory, certify }: PartitionLimits,
    ) -> RenderedViolation {
        let (model, part) = (self.model, &self.parts[partition]);
        let core = model.core(part, answer, deadline, memory, self.initial);
        let (sentence, mut lines) = explain::render(self.history, &part.key, &part.sources, &core, deadline);
        if let PartitionVerdict::Invalid { stuck: Some(stuck), .. } = answer {
            lines.extend(model.possible_results(self.history, part, *stuck, (deadline, memory), self.initial));
        }
        let verify = || {
            let entries: Vec<_> = core.calls.iter().map(|at| part.entries[*at].clone()).collect();
            certify::search(model.0.initial(), &entries, deadline, memory)
        };
        RenderedViolation {
            sentence,
            lines,
            operations: shrink::operations(&part.sources, &core),
            orders: if *self.initial == Initial::Any { Vec::new() } else { model.orders(part, &core) },
            has_order: certify.then(verify).flatten(),
        }
    }
}

impl<O: Object> Linearizable<O> {
    pub(super) fn check(
        &self,
        history: &Run<'_>,
        read: &DecodedHistory<O::Spec>,
        deadline: Deadline,
        settings: &Settings,
    ) -> Report {
        let calls = ObjectPartitions { model: self, history, parts: &read.parts, initial: &settings.initial };
        let wording = Wording::Parts { already_valid: history.besides };
        let PipelineResult { mut report, totals, invalid, monitored } =
            pipeline::check(self.0.name(), &calls, wording, history.observes_state(), deadline, settings);
        if report.verdict == Verdict::Invalid {
            match &settings.initial {
                Initial::Usual => {}
                Initial::Any => report.explanation.push("The violation holds for every initial state.".into()),
                Initial::Given(value) => report.explanation.push(format!("The initial value was {value}.")),
            }
            let unknown = settings.initial == Initial::Any;
            // Operations outside an excerpt can't explain an operation that contradicts itself.
            if history.excerpt && self.0.is_open() && !(unknown && report.core.len() == 1) {
                let options = PartitionOptions {
                    unknown,
                    deadline,
                    memory: settings.budget.memory_bytes,
                    certify: settings.certify,
                };
                report = self.downgrade_excerpt(history, report, invalid.iter().map(|at| &read.parts[*at]), &options);
            }
        }
        read.inner_reads.account(&mut report);
        let all: usize = (0..calls.count()).map(|partition| calls.size(partition).0).sum();
        report.cover_operations(totals.completed);
        report.set_metric("parts", totals.partitions as f64);
        report.set_metric("parts_monitored", monitored as f64);
        report.set_metric("operations", totals.completed as f64);
        report.set_metric("indeterminate", (all - totals.completed) as f64);
        report.set_metric("without_information", read.uninformative as f64);
        report
    }

    /// Checks the calls of an object whose initial state may be unknown. They are then linearizable if they are
    /// after any candidate prefix.
    pub(crate) fn check_partition(
        &self,
        entries: &Entries<O::Spec>,
        options: &PartitionOptions,
    ) -> (PartitionVerdict, bool) {
        let PartitionOptions { unknown, deadline, memory, certify } = *options;
        if !unknown {
            return self.answer(entries, deadline, memory, certify);
        }
        let Some(prefixes) = self.0.candidate_prefixes(entries) else {
            return match self.answer(entries, deadline, memory, certify) {
                (PartitionVerdict::Invalid { .. }, monitored) => (PartitionVerdict::NeedsInitialState, monitored),
                other => other,
            };
        };
        let mut worst = None;
        for (tried, prefix) in prefixes.into_iter().enumerate() {
            if tried > 0 && deadline.passed() {
                return (PartitionVerdict::Unknown { valid_up_to: 0, limit: Limit::Time }, false);
            }
            let prefixed = with_prefix(&self.0, &prefix, entries);
            let (answer, monitored) = self.answer(&prefixed, deadline, memory, certify);
            match answer {
                PartitionVerdict::Invalid { .. } => {
                    worst = worst.or(Some((PartitionVerdict::Invalid { core: None, stuck: None }, monitored)));
                }
                PartitionVerdict::Valid | PartitionVerdict::Uncertified | PartitionVerdict::Conflict(_) => {
                    return (answer, monitored);
                }
                _ => worst = Some((answer, monitored)),
            }
        }
        worst.unwrap_or((PartitionVerdict::Valid, false))
    }

    /// Decides the calls of one partition, and says whether a monitor did so without a search.
    fn answer(
        &self,
        entries: &Entries<O::Spec>,
        deadline: Deadline,
        memory: usize,
        certify: bool,
    ) -> (PartitionVerdict, bool) {
        let monitored = match self.0.monitor(entries) {
            Some(MonitorVerdict::Contradiction { calls, rule }) => {
                return (PartitionVerdict::Invalid { core: Some((calls, rule)), stuck: None }, true);
            }
            Some(MonitorVerdict::Linearizable) if !certify => return (PartitionVerdict::Valid, true),
            found => found.is_some(),
        };
        let outcome = self.0.search(entries, deadline, memory, certify);
        let answer = match PartitionVerdict::from_outcome(outcome, certify, |order| {
            certify::flaw(self.0.initial(), entries, order)
        }) {
            PartitionVerdict::Invalid { .. } if monitored => {
                PartitionVerdict::Conflict("the monitor found a linearization, but the search did not".into())
            }
            PartitionVerdict::Unknown { .. } if monitored => PartitionVerdict::Uncertified,
            answer => answer,
        };
        (answer, monitored)
    }

    /// The attempted linearizations of a counterexample's calls.
    fn orders(&self, part: &ObjectPartition<O::Spec>, core: &Core) -> Vec<DeadEnd> {
        let entries: Vec<_> = core.calls.iter().map(|at| part.entries[*at].clone()).collect();
        let source = |at: usize| {
            Some(part.sources[core.calls[at]]).filter(|index| *index != SYNTHETIC).map(|index| index as usize)
        };
        let found = dead_ends::dead_ends(self.0.initial(), &entries, |_, _| None);
        found.into_iter().filter_map(|one| one.map_indices(source)).collect()
    }

    /// A sentence that lists the results that were possible at the point where every order fails.
    fn possible_results(
        &self,
        history: &Run<'_>,
        part: &ObjectPartition<O::Spec>,
        stuck: usize,
        (deadline, memory): (Deadline, usize),
        initial: &Initial,
    ) -> Option<String> {
        let alternatives = self.0.alternative_results(&part.entries, stuck);
        if alternatives.is_empty() || alternatives.len() > MAX_ALTERNATIVES {
            return None;
        }
        let (end, _) = part.entries[stuck].returned.as_ref()?;
        let before = part.entries.iter().enumerate().filter(|(_, entry)| entry.invoked <= *end);
        // Operations that were still in progress could have had other results.
        let mut entries: Vec<_> = Vec::new();
        let mut position = 0;
        for (at, entry) in before {
            position = if at == stuck { entries.len() } else { position };
            entries.push(entry.clone());
        }
        let mut values: Vec<&Value> = Vec::new();
        for (ret, shown) in alternatives {
            if deadline.passed() {
                return None;
            }
            entries[position].returned = Some((*end, ret));
            match self.0.search(&entries, deadline, memory, false) {
                Outcome::Linearizable { .. } => {}
                Outcome::NotLinearizable { .. } => continue,
                Outcome::Unknown { .. } => return None,
            }
            values.push(match shown.map(|at| part.sources[at]) {
                Some(SYNTHETIC) => initial.value_for(part.key.as_ref()).unwrap_or(&Value::Nil),
                Some(source) => operation::written_value(&history.operations[source as usize]),
                None => &Value::Nil,
            });
        }
        describe_alternatives(&history.operations[part.sources[stuck] as usize], values)
    }

    fn core(
        &self,
        part: &ObjectPartition<O::Spec>,
        answer: &PartitionVerdict,
        deadline: Deadline,
        memory: usize,
        initial: &Initial,
    ) -> Core {
        let shown = if *initial == Initial::Any { None } else { self.0.proof(&part.entries) };
        if let (Some(ViolationProof { calls, reason: why }), PartitionVerdict::Invalid { .. }) = (shown, answer) {
            return Core { calls, blocking: None, rule: Some(why), minimal: true };
        }
        let from = match answer {
            PartitionVerdict::Invalid { core: Some((calls, rule)), .. } => {
                Core { calls: calls.clone(), blocking: None, rule: Some(rule.to_string()), minimal: true }
            }
            PartitionVerdict::Invalid { stuck, .. } => {
                Core { calls: (0..part.entries.len()).collect(), blocking: *stuck, rule: None, minimal: true }
            }
            _ => return Core { calls: Vec::new(), blocking: None, rule: None, minimal: false },
        };
        shrink::minimize(
            &TypedSubject { object: &self.0, entries: &part.entries },
            from,
            deadline,
            memory,
            *initial == Initial::Any,
        )
    }
}

fn describe_alternatives(operation: &Operation, mut values: Vec<&Value>) -> Option<String> {
    values.sort_unstable();
    let values: Vec<String> = values.into_iter().map(Value::to_string).collect();
    let (description, legal) =
        (explain::describe_operation(operation), text::pluralize(values.len(), "Legal result", "Legal results"));
    (!values.is_empty()).then(|| format!("{legal} for {description}: {}.", text::list(&values, MAX_ALTERNATIVES)))
}
