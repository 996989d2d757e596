//! A workload as a constant: a function that draws operations, its final operations, and its check.

use std::time::Duration;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Obligation, Reads, Report, Run, Settings, Verdict, check_workload};
use duress_core::history::{Completion, Function, Op, Outcome, Value};
use duress_core::plugin::{Opt, OptionDefault, Opts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{FinalOp, Generator, ModelWorkload, Next, Slot, Workload, WorkloadSize};

use crate::findings::{Findings, Unreadable};

/// The maximum number of final operations. A simulated run has at most 65,536 client processes.
const MAX_FINAL_OPS: usize = 50_000;

type Check = fn(&Run<'_>, &Opts) -> Result<Findings, Unreadable>;

#[derive(Clone, Copy)]
pub(crate) struct Definition {
    pub(crate) name: &'static str,
    pub(crate) description: &'static str,
    pub(crate) options: &'static [Opt],
    pub(crate) functions: &'static [&'static str],
    pub(crate) next: fn(&Progress, Draw) -> Op,
    /// The final operations, which may be repeated after a failure.
    pub(crate) finale: fn(&Progress) -> Vec<FinalOp>,
    /// The name of the checker.
    pub(crate) property: &'static str,
    pub(crate) check: Check,
    /// A flag that turns on a further checker of the same name, and its check. Like a limit of the scenario, it depends
    /// on the load and the duration, so hunts apply it only to runs as written.
    pub(crate) limit: Option<(&'static str, Check)>,
    /// The version for the model checker, which has no final reads.
    pub(crate) model: fn(Option<&Opts>) -> Option<ModelWorkload>,
}

/// The checker of a [`ModelWorkload`].
pub(crate) struct ModelCheck(pub(crate) fn(&Run<'_>) -> Result<Findings, Unreadable>);

impl Checker for ModelCheck {
    fn name(&self) -> &'static str {
        "model"
    }

    fn about(&self) -> &'static str {
        "checks the history of one state of a model"
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        report(self.name(), run, (self.0)(run))
    }
}

fn report(checker: &str, run: &Run<'_>, result: Result<Findings, Unreadable>) -> Report {
    match result {
        Ok(findings) => findings.into_report(checker, run),
        Err(unreadable) => unreadable.into_report(checker, run),
    }
}

/// The `rate` option, with a default.
pub(crate) const fn rate(default: f64) -> Opt {
    Opt { usual: OptionDefault::Number(default), ..Opt::rate() }
}

pub(crate) fn op(function: &'static str, value: impl Into<Value>) -> Op {
    Op::new(Function::other(function), value)
}

pub(crate) fn keyed_op(function: &'static str, key: impl Into<Value>, value: impl Into<Value>) -> Op {
    Op::on(Function::other(function), key, value)
}

/// The random choices of one operation.
#[derive(Clone, Copy)]
pub(crate) struct Draw {
    seed: Seed,
    /// A number that no other operation has. Concurrent operations have similar ones.
    pub(crate) unique: u64,
}

impl Draw {
    pub(crate) fn decide(self, choice: u64) -> Decision {
        self.seed.decide(&[self.unique, choice])
    }
}

/// The state of a generator.
pub(crate) struct Progress {
    definition: Definition,
    pub(crate) options: Opts,
    pub(crate) nodes: usize,
    pub(crate) seed: Seed,
    /// The keys of the successful operations with the workload's first function.
    pub(crate) written: Vec<Value>,
    /// The number of operations that each slot has invoked.
    invoked: Vec<u64>,
}

impl Progress {
    /// One operation without arguments on each node.
    pub(crate) fn on_each_node(&self, function: &'static str) -> Vec<FinalOp> {
        (0..self.nodes).map(|node| FinalOp { node, op: op(function, Value::Nil) }).collect()
    }

    /// One operation for each key, on the nodes in turn.
    pub(crate) fn on_each_key(&self, function: &'static str, keys: impl Iterator<Item = Value>) -> Vec<FinalOp> {
        keys.zip((0..self.nodes).cycle())
            .map(|(key, node)| FinalOp { node, op: keyed_op(function, key, Value::Nil) })
            .collect()
    }

    /// A random written key, for half of the operations.
    pub(crate) fn key_to_read(&self, draw: Draw) -> Option<Value> {
        draw.decide(0).pick(&self.written).filter(|_| draw.decide(1).chance(0.5)).cloned()
    }
}

impl Generator for Progress {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let slots = self.invoked.len() as u64;
        let Some(invoked) = self.invoked.get_mut(slot.index) else { return Next::Done };
        let draw = Draw { seed: self.seed, unique: *invoked * slots + slot.index as u64 };
        *invoked += 1;
        Next::Op((self.definition.next)(self, draw))
    }

    fn completed(&mut self, _slot: Slot, Completion { op, outcome, .. }: &Completion, _now: Duration) {
        if *outcome == Outcome::Ok && op.name() == self.definition.functions[0] {
            self.written.extend(op.key.clone());
        }
    }

    fn finale(&self) -> Vec<FinalOp> {
        (self.definition.finale)(self).into_iter().take(MAX_FINAL_OPS).collect()
    }

    fn is_repeatable(&self, _op: &Op) -> bool {
        true
    }
}

impl duress_core::plugin::Workload for Definition {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.description
    }

    fn options(&self) -> &'static [Opt] {
        self.options
    }

    /// A function that is also the name of a flag is used only if that is set.
    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        self.functions.iter().copied().filter(|name| !options.has(name) || options.flag(name)).collect()
    }
}

impl Workload for Definition {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let options = options.clone();
        let invoked = vec![0; size.concurrency];
        Box::new(Progress { definition: *self, options, nodes: size.nodes, seed, written: Vec::new(), invoked })
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        let checker = |name, check| PropertyChecker { name, check, definition: *self, options: options.clone() };
        let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(checker(self.property, self.check))];
        if let Some((flag, check)) = self.limit.filter(|(flag, _)| options.flag(flag)) {
            checkers.push(Box::new(LimitChecker(checker(flag, check))));
        }
        checkers
    }

    fn is_refusal_an_outage(&self) -> bool {
        true
    }

    fn small(&self) -> Option<ModelWorkload> {
        (self.model)(None)
    }

    fn model(&self, options: &Opts) -> Option<ModelWorkload> {
        (self.model)(Some(options))
    }
}

struct PropertyChecker {
    name: &'static str,
    check: Check,
    definition: Definition,
    options: Opts,
}

impl Checker for PropertyChecker {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.definition.description
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        check_workload(run, |run| {
            let unsupported = run.operations.iter().position(|one| !self.definition.functions.contains(&one.op.name()));
            let check = || (self.check)(run, &self.options);
            report(self.name(), run, unsupported.map_or_else(check, |index| Err(Unreadable(index))))
        })
    }
}

/// The checker of a [`Definition::limit`].
struct LimitChecker(PropertyChecker);

impl LimitChecker {
    fn obligation(&self) -> Obligation {
        Obligation::Limit { name: self.0.name.into() }
    }
}

impl Checker for LimitChecker {
    fn name(&self) -> &'static str {
        self.0.name
    }

    fn about(&self) -> &'static str {
        self.0.about()
    }

    fn obligations(&self) -> Vec<Obligation> {
        vec![self.obligation()]
    }

    fn reads(&self) -> Reads {
        Reads::Operations
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let report = self.0.check(run, settings).renamed(self.name());
        let shortfall = (report.verdict == Verdict::Unknown).then(|| report.summary.clone());
        report.with(Evidence::new(self.obligation(), shortfall))
    }
}
