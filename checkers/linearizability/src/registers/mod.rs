//! Linearizability of registers.
//!
//! [`Linearizable`] checks the registers of a Duress run, and explains a violation with a timeline of clients, nodes
//! and faults.

mod certify;
mod classify;
pub(crate) mod dispatch;
mod explain;
mod history;
mod packed;
mod shrink;
mod timeline;

use duress_checker_api::Reads;
use duress_checker_api::initial::INITIAL;
use duress_checker_api::run_checker;
use duress_checker_api::{
    Checker, Class, DeadEnd, Deadline, Initial, Report, Run, RunView, Settings, Verdict, coverage, nil_reads, text,
};
use duress_core::plugin::{Opt, Opts};

use self::history::{KeyHistory, KeyOperations};
use crate::engine;
use crate::initial::with_initial;
use crate::models::register::Register;
use crate::objects::register::Registers;
use crate::pipeline::{
    self, PartitionLimits, PartitionVerdict, Partitions, PipelineResult, RenderedViolation, Wording,
};
use crate::search::dead_ends::dead_ends;

pub use self::packed::{PackedOutcome, examine_invalid, examine_packed};

/// Checks that every register is linearizable.
#[derive(Clone, Debug, Default)]
pub struct Linearizable {
    /// The initial register state. Unset by default.
    pub model: Register,
}

impl Checker for Linearizable {
    fn name(&self) -> &'static str {
        "linearizable"
    }

    fn about(&self) -> &'static str {
        "linearizable registers, reported with clients, nodes and faults: read, write v, cas [from to]"
    }

    fn supports(&self, _: &Initial) -> bool {
        true
    }

    fn options(&self) -> &'static [Opt] {
        &[INITIAL]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        with_initial(Box::new(Linearizable::default()), options)
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let run = &run.view();
        if settings.initial == Initial::Any {
            let any = run_checker(&dispatch::RegisterDispatch(Registers { cas: true }), run, settings);
            return any.renamed(self.name());
        }
        let deadline = Deadline::after(settings.budget.time);
        let history::KeyedOperations { keys, indeterminate, mistyped, unsupported } = history::by_key(run);
        let partitions = RunRegisters { run, keys: &keys, model: &self.model, given: &settings.initial };
        let PipelineResult { mut report, totals, invalid, .. } =
            pipeline::check(self.name(), &partitions, Wording::Registers, run.observes_state(), deadline, settings);
        if report.verdict != Verdict::Invalid && report.class != Some(Class::Infrastructure) && !report.gave_up() {
            if mistyped > 0 {
                let summary = format!("{} returned a result of the wrong type.", text::count(mistyped, "operation"));
                report = Report::unknown(self.name(), Class::Inconclusive, summary);
            } else if let (n, Some(first)) = unsupported {
                let summary = text::unsupported("registers", n, &run.operation(first).cloned());
                report = Report::unknown(self.name(), Class::Inconclusive, summary);
            }
        }
        if report.verdict == Verdict::Invalid {
            let histories = invalid.iter().map(|partition| partitions.history(*partition));
            report = classify::add_kinds(report, run, histories, deadline, settings.budget.memory_bytes);
        }
        nil_reads::account(run, &mut report);
        report.cover(coverage::OPERATIONS, totals.checked(), totals.completed + mistyped + unsupported.0);
        report.set_metric("registers", keys.len() as f64);
        report.set_metric("operations", totals.completed as f64);
        report.set_metric("indeterminate", indeterminate as f64);
        report.set_metric("invalid_registers", invalid.len() as f64);
        report.set_metric("undecided_registers", totals.undecided.len() as f64);
        report
    }
}

/// The registers of a run, one per partition.
struct RunRegisters<'r> {
    run: &'r RunView<'r>,
    keys: &'r [KeyOperations<'r>],
    /// The initial value of the registers for which none is `given`.
    model: &'r Register,
    given: &'r Initial,
}

impl<'r> RunRegisters<'r> {
    fn history(&self, partition: usize) -> KeyHistory<'r> {
        let KeyOperations { key, all, .. } = &self.keys[partition];
        history::history(self.run, self.given.value_for(key.0).unwrap_or(&self.model.0), *key, all)
    }
}

impl Partitions for RunRegisters<'_> {
    fn count(&self) -> usize {
        self.keys.len()
    }

    fn name(&self, partition: usize) -> String {
        self.keys[partition].key.to_string()
    }

    fn size(&self, partition: usize) -> (usize, usize) {
        (self.keys[partition].all.len(), self.keys[partition].completed)
    }

    fn search(
        &self,
        partition: usize,
        PartitionLimits { deadline, memory, certify }: PartitionLimits,
    ) -> (PartitionVerdict, bool) {
        let KeyHistory { initial, entries, .. } = &self.history(partition);
        let outcome = engine::search_until(*initial, entries, deadline, memory, certify);
        (
            PartitionVerdict::from_outcome(outcome, certify, |order| {
                crate::search::certify::flaw(Register(*initial), entries, order)
            }),
            false,
        )
    }

    fn returned_at(&self, partition: usize, call: usize) -> Option<u64> {
        self.history(partition).entries[call].returned.as_ref().map(|(at, _)| *at)
    }

    fn explain(
        &self,
        partition: usize,
        answer: &PartitionVerdict,
        PartitionLimits { deadline, memory, certify }: PartitionLimits,
    ) -> RenderedViolation {
        let history = &self.history(partition);
        let PartitionVerdict::Invalid { stuck: Some(stuck), .. } = answer else {
            unreachable!("registers have no monitor, so a search found the violation")
        };
        let window = shrink::minimize(history, *stuck, deadline, memory);
        let verify = || {
            let entries: Vec<_> = window.members.iter().map(|member| history.entry(member)).collect();
            certify::has_order(history.initial, &entries, deadline, memory)
        };
        let explain::WindowExplanation { sentence, lines } = explain::render(self.run, history, &window);
        let mut operations: Vec<usize> = window.members.iter().map(|member| history.operations[member.entry]).collect();
        operations.sort_unstable();
        let has_order = certify.then(verify).flatten();
        RenderedViolation { sentence, lines, operations, orders: orders(history, &window), has_order }
    }
}

/// The attempted linearizations of a window's operations.
fn orders(history: &KeyHistory<'_>, window: &shrink::Window) -> Vec<DeadEnd> {
    let entries: Vec<_> = window.members.iter().map(|member| history.entry(member)).collect();
    let describe_state =
        |state: Register<u32>, _: &_| Some(format!("{} holds {}", history.key, history.values[state.0 as usize]));
    let found = dead_ends(Register(history.initial), &entries, describe_state);
    let name = |at: usize| window.members.get(at).map(|member| history.operations[member.entry]);
    found.into_iter().filter_map(|one| one.map_indices(name)).collect()
}
