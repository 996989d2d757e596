//! The workload plugin trait, and a workload with its options.

use std::time::Duration;

use duress_checker_api::Judge;
use duress_core::history::{Function, Op};
use duress_core::plugin::{Facts, OPS, Opts, RATE, Value};
use duress_core::seed::Seed;
use smol_str::format_smolstr;

use crate::limit::{OpLimit, Stagger, TimeLimit};
use crate::{Generator, Small};

/// What the harness asks to see whether a node serves: the operation that the target names for it,
/// about a thing of its own each time.
pub fn probe(function: &str, number: u64) -> Op {
    Op::on(Function::named(function), format_smolstr!("{}{number}", duress_core::history::PROBES), 1)
}

/// What is asked of a target: a plug with operations and a judge.
pub trait Workload: duress_core::plugin::Workload {
    /// Where its operations come from, without regard to their rate, number and time, every choice
    /// drawn from `seed`.
    fn generator(&self, options: &Opts, size: &Size, seed: Seed) -> Box<dyn Generator>;

    /// What its answers are judged by, unless a scenario says otherwise.
    fn judges(&self, options: &Opts) -> Vec<Box<dyn Judge>>;

    /// The same of a target that says this of itself.
    fn judges_of(&self, options: &Opts, _facts: &Facts) -> Vec<Box<dyn Judge>> {
        self.judges(options)
    }

    /// What is asked where every state of a tiny cluster is explored; `None` if nothing that small
    /// tells anything.
    fn small(&self) -> Option<Small> {
        None
    }
}

/// The size of what a workload works on.
#[derive(Clone, Debug, PartialEq)]
pub struct Size {
    /// How many nodes the target has.
    pub nodes: usize,
    /// How many slots work side by side.
    pub concurrency: usize,
    /// How long operations are invoked.
    pub time: Duration,
}

/// A workload with its options.
#[derive(Clone)]
pub struct Chosen {
    /// Which.
    pub workload: &'static dyn Workload,
    /// With which options.
    pub options: Opts,
}

impl Chosen {
    /// A workload with every default, but for these options.
    pub fn new(workload: &'static dyn Workload, options: &[(&str, Value)]) -> Chosen {
        Chosen { workload, options: Opts::with(workload.options(), options) }
    }

    /// Where its operations come from, every choice drawn from `seed`.
    pub fn generator(&self, size: &Size, seed: Seed) -> Box<dyn Generator> {
        let (options, slots) = (&self.options, size.concurrency);
        let seed = seed.derive("workload");
        let mut generator = self.workload.generator(options, size, seed);
        if let Some(ops) = options.has(OPS).then(|| options.maybe_integer(OPS)).flatten() {
            generator = Box::new(OpLimit::new(generator, ops, slots));
        }
        if let Some(rate) = options.has(RATE).then(|| options.maybe_number(RATE)).flatten() {
            generator = Box::new(Stagger::new(generator, rate, slots, seed.derive("stagger")));
        }
        Box::new(TimeLimit::new(generator, size.time))
    }

    /// What answers are judged by, unless a scenario says otherwise.
    pub fn judges(&self) -> Vec<Box<dyn Judge>> {
        self.workload.judges(&self.options)
    }

    /// What those of a target are judged by that says this of itself.
    pub fn judges_of(&self, facts: &Facts) -> Vec<Box<dyn Judge>> {
        self.workload.judges_of(&self.options, facts)
    }
}
