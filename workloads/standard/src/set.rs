//! Adds unique elements to one set, and finally reads it on every node.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionDefault, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};

static OPTIONS: &[Opt] = &[Opt::concurrency(), Opt { usual: OptionDefault::Number(300.0), ..Opt::rate() }, Opt::ops()];

/// The workload.
pub struct SetWorkload;

impl duress_core::plugin::Workload for SetWorkload {
    fn name(&self) -> &'static str {
        "set"
    }

    fn about(&self) -> &'static str {
        "adds unique elements; final reads must contain every acknowledged element"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["add", "read"]
    }
}

impl Workload for SetWorkload {
    fn generator(&self, _options: &Opts, size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(Set::new(size.nodes, size.concurrency))
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        self.checkers_for(options, &TargetFacts::default())
    }

    /// All replicas must converge on the same elements.
    fn checkers_for(&self, _options: &Opts, facts: &TargetFacts) -> Vec<Box<dyn Checker>> {
        let witnesses = usize::from(facts.nodes() - facts.serving_nodes());
        vec![Box::new(duress_invariants::sets::Set { require_convergence: true, witnesses })]
    }
}

/// The generator.
pub struct Set {
    nodes: usize,
    /// For each slot, how many operations it has begun.
    begun: Vec<i64>,
}

impl Set {
    /// A generator for `slots` slots over a target of `nodes` nodes.
    pub fn new(nodes: usize, slots: usize) -> Set {
        Set { nodes, begun: vec![0; slots] }
    }
}

impl Generator for Set {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let slots = self.begun.len() as i64;
        let Some(begun) = self.begun.get_mut(slot.index) else { return Next::Done };
        let element = *begun * slots + slot.index as i64;
        *begun += 1;
        Next::Op(Op::new(Function::Add, element))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}

    /// All elements, from every node.
    fn finale(&self) -> Vec<FinalOp> {
        (0..self.nodes).map(|node| FinalOp { node, op: Op::new(Function::Read, Value::Nil) }).collect()
    }
}
