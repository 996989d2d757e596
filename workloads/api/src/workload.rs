//! The workload plugin trait, and a workload with its options.

use std::time::Duration;

use duress_checker_api::{Checker, stored_keys};
use duress_core::history::{Function, Op};
use duress_core::plugin::{OPS, OptionKind, Opts, RATE, TargetFacts, Value};
use duress_core::seed::Seed;
use smol_str::format_smolstr;

use crate::limit::{OpLimit, Stagger, TimeLimit};
use crate::{Generator, ModelWorkload};

/// A readiness probe: the target's probe function on a key that is unique to `number`.
pub fn probe(function: &str, number: u64) -> Op {
    Op::on(Function::named(function), format_smolstr!("{}{number}", duress_core::history::PROBE_KEY_PREFIX), 1)
}

/// A workload plugin, which provides a generator and default checkers.
pub trait Workload: duress_core::plugin::Workload {
    /// Creates the generator, without rate, count or time limits.
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator>;

    /// The default checkers.
    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>>;

    /// The default checkers for a target with these properties.
    fn checkers_for(&self, options: &Opts, _facts: &TargetFacts) -> Vec<Box<dyn Checker>> {
        self.checkers(options)
    }

    /// The functions that store data. A run is valid only if one of them succeeds.
    ///
    /// By default these are the functions with a standard name, such as `write` or `append`, unless a weights option
    /// turns them off. The weight of `write` applies to transactions.
    fn updates(&self, options: &Opts) -> Vec<&'static str> {
        let is_off = |name: &str| {
            options.iter().any(|(option, value)| match (option.kind, value) {
                (OptionKind::Weights { names, .. }, Value::Weights(weights)) => {
                    names.iter().zip(weights).any(|(weighted, weight)| *weighted == name && *weight == 0)
                }
                _ => false,
            })
        };
        let mut functions = self.functions(options);
        functions.retain(|name| stored_keys::can_store(name) && !is_off(if *name == "txn" { "write" } else { name }));
        functions
    }

    /// Whether a healthy target never keeps refusing one of the workload's own functions. If so, such a refusal after all
    /// faults are healed is an outage. Otherwise it gets a note, because it may be an answer such as "sold out".
    fn is_refusal_an_outage(&self) -> bool {
        false
    }

    /// The workload's version for the model checker, if it has a meaningful one.
    fn small(&self) -> Option<ModelWorkload> {
        None
    }

    /// Like [`small`](Self::small), for a workload whose options can waive the guarantee that the model checks.
    fn model(&self, _options: &Opts) -> Option<ModelWorkload> {
        self.small()
    }
}

/// The dimensions of a run that a generator needs.
#[derive(Clone, Debug, PartialEq)]
pub struct WorkloadSize {
    /// The number of serving nodes.
    pub nodes: usize,
    /// The number of client slots.
    pub concurrency: usize,
    /// The duration of the main phase.
    pub time: Duration,
}

/// A workload with its options.
#[derive(Clone)]
pub struct ConfiguredWorkload {
    /// The plugin.
    pub workload: &'static dyn Workload,
    /// The values of its options.
    pub options: Opts,
}

impl ConfiguredWorkload {
    /// A workload with these options, and defaults for the others.
    pub fn new(workload: &'static dyn Workload, options: &[(&str, Value)]) -> ConfiguredWorkload {
        ConfiguredWorkload { workload, options: Opts::with(workload.options(), options) }
    }

    /// Creates the generator, with its rate, count and time limits.
    pub fn generator(&self, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let seed = seed.derive("workload");
        self.limit(self.workload.generator(&self.options, size, seed), size, seed)
    }

    /// Applies the workload's rate, count and time limits to a generator.
    pub fn limit(&self, mut generator: Box<dyn Generator>, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let options = &self.options;
        let slots = size.concurrency;
        if let Some(ops) = options.has(OPS).then(|| options.maybe_integer(OPS)).flatten() {
            generator = Box::new(OpLimit::new(generator, ops, slots));
        }
        if let Some(rate) = options.has(RATE).then(|| options.maybe_number(RATE)).flatten() {
            generator = Box::new(Stagger::new(generator, rate, slots, seed.derive("stagger")));
        }
        Box::new(TimeLimit::new(generator, size.time))
    }

    /// The default checkers.
    pub fn checkers(&self) -> Vec<Box<dyn Checker>> {
        self.workload.checkers(&self.options)
    }

    /// The default checkers for a target with these properties.
    pub fn checkers_for(&self, facts: &TargetFacts) -> Vec<Box<dyn Checker>> {
        self.workload.checkers_for(&self.options, facts)
    }
}
