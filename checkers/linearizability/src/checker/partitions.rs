//! The steps of the linearizability pipeline for any [`Object`]: its monitor or search, and its counterexamples.

use duress_checker_api::{DeadEnd, Deadline, Initial, Limit, Report, Run, Settings, Verdict, operation, text};
use duress_core::history::{Operation, Value};

use super::decode::Read;
use super::shrink::{self, Core};
use super::subject::Typed;
use super::{How, Linearizable, explain};
use crate::object::{NOBODY, Object, Part, after};
use crate::pipeline::{self, Answer, Checked, Counterexample, Limits, Partitions, Wording};
use crate::proofs::Proof;
use crate::search::entry::{Entries, Found};
use crate::search::{Outcome, certify, dead_ends};

/// The maximum number of alternatives tried for an impossible result.
const INSTEAD: usize = 12;

/// A history as the calls of an object.
struct Calls<'h, O: Object> {
    model: &'h Linearizable<O>,
    history: &'h Run<'h>,
    parts: &'h [Part<O::Spec>],
    initial: &'h Initial,
}

impl<O: Object> Partitions for Calls<'_, O> {
    fn count(&self) -> usize {
        self.parts.len()
    }

    fn name(&self, partition: usize) -> String {
        self.parts[partition].key.as_ref().map_or("the object".into(), ToString::to_string)
    }

    fn size(&self, partition: usize) -> (usize, usize) {
        let Part { entries, sources, .. } = &self.parts[partition];
        let own = entries.iter().zip(sources).filter(|(_, source)| **source != NOBODY);
        (own.clone().count(), own.filter(|(entry, _)| entry.returned.is_some()).count())
    }

    fn search(&self, partition: usize, Limits { deadline, memory, certify }: Limits) -> (Answer, bool) {
        let how = How { unknown: *self.initial == Initial::Any, deadline, memory, certify };
        self.model.answer_excerpt(&self.parts[partition].entries, &how)
    }

    fn returned_at(&self, partition: usize, call: usize) -> Option<u64> {
        self.parts[partition].entries[call].returned.as_ref().map(|(end, _)| *end)
    }

    fn explain(
        &self,
        partition: usize,
        answer: &Answer,
        Limits { deadline, memory, certify }: Limits,
    ) -> Counterexample {
        let (model, part) = (self.model, &self.parts[partition]);
        let core = model.core(part, answer, deadline, memory, self.initial);
        let (sentence, mut lines) = explain::tell(self.history, &part.key, &part.sources, &core, deadline);
        if let Answer::Invalid { stuck: Some(stuck), .. } = answer {
            lines.extend(model.possible(self.history, part, *stuck, (deadline, memory), self.initial));
        }
        let verify = || {
            let entries: Vec<_> = core.calls.iter().map(|at| part.entries[*at].clone()).collect();
            certify::search(model.0.initial(), &entries, deadline, memory)
        };
        Counterexample {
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
        read: &Read<O::Spec>,
        deadline: Deadline,
        settings: &Settings,
    ) -> Report {
        let calls = Calls { model: self, history, parts: &read.parts, initial: &settings.initial };
        let wording = Wording::Parts { already_valid: history.besides };
        let Checked { mut report, totals, invalid, monitored } =
            pipeline::check(self.0.name(), &calls, wording, history.shows_something(), deadline, settings);
        if report.verdict == Verdict::Invalid {
            match &settings.initial {
                Initial::Usual => {}
                Initial::Any => report.explanation.push("That holds whatever was there at first.".into()),
                Initial::Given(value) => report.explanation.push(format!("At first there was {value}.")),
            }
            let unknown = settings.initial == Initial::Any;
            // Operations outside an excerpt can't explain an operation that contradicts itself.
            if history.excerpt && self.0.is_open() && !(unknown && report.core.len() == 1) {
                let how = How { unknown, deadline, memory: settings.budget.memory_bytes, certify: settings.certify };
                report = self.doubt(history, report, invalid.iter().map(|at| &read.parts[*at]), &how);
            }
        }
        read.inner_reads.account(&mut report);
        let all: usize = (0..calls.count()).map(|partition| calls.size(partition).0).sum();
        report.cover_operations(totals.completed);
        report.figure("parts", totals.partitions as f64);
        report.figure("parts_monitored", monitored as f64);
        report.figure("operations", totals.completed as f64);
        report.figure("indeterminate", (all - totals.completed) as f64);
        report.figure("without_information", read.silent as f64);
        report
    }

    /// Checks the calls of an object whose initial state may be unknown. They are then linearizable if they are
    /// after any candidate prefix.
    pub(crate) fn answer_any(&self, entries: &Entries<O::Spec>, how: &How) -> (Answer, bool) {
        let How { unknown, deadline, memory, certify } = *how;
        if !unknown {
            return self.answer(entries, deadline, memory, certify);
        }
        let Some(pasts) = self.0.pasts(entries) else {
            return match self.answer(entries, deadline, memory, certify) {
                (Answer::Invalid { .. }, monitored) => (Answer::Unfounded, monitored),
                other => other,
            };
        };
        let mut worst = None;
        for (tried, past) in pasts.into_iter().enumerate() {
            if tried > 0 && deadline.passed() {
                return (Answer::Unknown { valid_up_to: 0, limit: Limit::Time }, false);
            }
            let begun = after(&self.0, &past, entries);
            let (answer, monitored) = self.answer(&begun, deadline, memory, certify);
            match answer {
                Answer::Invalid { .. } => {
                    worst = worst.or(Some((Answer::Invalid { core: None, stuck: None }, monitored)));
                }
                Answer::Valid | Answer::Uncertified | Answer::Conflict(_) => return (answer, monitored),
                _ => worst = Some((answer, monitored)),
            }
        }
        worst.unwrap_or((Answer::Valid, false))
    }

    /// Decides the calls of one partition, and says whether a monitor did so without a search.
    fn answer(&self, entries: &Entries<O::Spec>, deadline: Deadline, memory: usize, certify: bool) -> (Answer, bool) {
        let monitored = match self.0.monitor(entries) {
            Some(Found::Contradiction { calls, rule }) => {
                return (Answer::Invalid { core: Some((calls, rule)), stuck: None }, true);
            }
            Some(Found::Order) if !certify => return (Answer::Valid, true),
            found => found.is_some(),
        };
        let outcome = self.0.search(entries, deadline, memory, certify);
        let answer = match Answer::of(outcome, certify, |order| certify::flaw(self.0.initial(), entries, order)) {
            Answer::Invalid { .. } if monitored => {
                Answer::Conflict("the monitor finds an order and the search does not".into())
            }
            Answer::Unknown { .. } if monitored => Answer::Uncertified,
            answer => answer,
        };
        (answer, monitored)
    }

    /// The attempted linearizations of a counterexample's calls.
    fn orders(&self, part: &Part<O::Spec>, core: &Core) -> Vec<DeadEnd> {
        let entries: Vec<_> = core.calls.iter().map(|at| part.entries[*at].clone()).collect();
        let source = |at: usize| Some(part.sources[core.calls[at]]).filter(|of| *of != NOBODY).map(|of| of as usize);
        let found = dead_ends::dead_ends(self.0.initial(), &entries, |_, _| None);
        found.into_iter().filter_map(|one| one.renamed(source)).collect()
    }

    /// A sentence that lists the results that were possible at the point where every order fails.
    fn possible(
        &self,
        history: &Run<'_>,
        part: &Part<O::Spec>,
        stuck: usize,
        (deadline, memory): (Deadline, usize),
        initial: &Initial,
    ) -> Option<String> {
        let instead = self.0.instead(&part.entries, stuck);
        if instead.is_empty() || instead.len() > INSTEAD {
            return None;
        }
        let (end, _) = part.entries[stuck].returned.as_ref()?;
        let before = part.entries.iter().enumerate().filter(|(_, entry)| entry.invoked <= *end);
        // Operations that were still in progress could have had other results.
        let mut entries: Vec<_> = Vec::new();
        let mut place = 0;
        for (at, entry) in before {
            place = if at == stuck { entries.len() } else { place };
            entries.push(entry.clone());
        }
        let mut values: Vec<&Value> = Vec::new();
        for (ret, shown) in instead {
            if deadline.passed() {
                return None;
            }
            entries[place].returned = Some((*end, ret));
            match self.0.search(&entries, deadline, memory, false) {
                Outcome::Linearizable { .. } => {}
                Outcome::NotLinearizable { .. } => continue,
                Outcome::Unknown { .. } => return None,
            }
            values.push(match shown.map(|at| part.sources[at]) {
                Some(NOBODY) => initial.of(part.key.as_ref()).unwrap_or(&Value::Nil),
                Some(source) => operation::sets(&history.operations[source as usize]),
                None => &Value::Nil,
            });
        }
        describe_alternatives(&history.operations[part.sources[stuck] as usize], values)
    }

    fn core(
        &self,
        part: &Part<O::Spec>,
        answer: &Answer,
        deadline: Deadline,
        memory: usize,
        initial: &Initial,
    ) -> Core {
        let shown = if *initial == Initial::Any { None } else { self.0.proof(&part.entries) };
        if let (Some(Proof { calls, why }), Answer::Invalid { .. }) = (shown, answer) {
            return Core { calls, blocking: None, rule: Some(why), minimal: true };
        }
        let from = match answer {
            Answer::Invalid { core: Some((calls, rule)), .. } => {
                Core { calls: calls.clone(), blocking: None, rule: Some(rule.to_string()), minimal: true }
            }
            Answer::Invalid { stuck, .. } => {
                Core { calls: (0..part.entries.len()).collect(), blocking: *stuck, rule: None, minimal: true }
            }
            _ => return Core { calls: Vec::new(), blocking: None, rule: None, minimal: false },
        };
        shrink::of(&Typed { object: &self.0, entries: &part.entries }, from, deadline, memory, *initial == Initial::Any)
    }
}

fn describe_alternatives(operation: &Operation, mut values: Vec<&Value>) -> Option<String> {
    values.sort_unstable();
    let values: Vec<String> = values.into_iter().map(Value::to_string).collect();
    let (what, were) = (explain::what(operation), text::by_number(values.len(), "was only", "were"));
    (!values.is_empty()).then(|| format!("Instead of {what}, possible {were} {}.", text::list(&values, INSTEAD)))
}
