//! An eventually consistent counter. Reads may lag, but all nodes must converge on the sum.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};

use crate::checkers_named;

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("max_amount", 1..=1_000_000, 5, "Maximum amount of an add."),
    Opt::flag("negative", true, "Whether amounts may be negative."),
];

/// The workload.
pub struct PnCounterWorkload;

impl duress_core::plugin::Workload for PnCounterWorkload {
    fn name(&self) -> &'static str {
        "pn-counter"
    }

    fn about(&self) -> &'static str {
        "adds to one counter; every node must converge on the sum"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, _options: &Opts, target: &str, facts: &TargetFacts) -> Result<(), OptionError> {
        if facts.serves("contains") && !facts.open {
            let message =
                format!("the pn-counter workload needs a counter, but a {target} target implements `add` for a set");
            return Err(OptionError::new(&["kind"], message).suggest("use the `set` or `counter` workload"));
        }
        Ok(())
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["add", "read"]
    }
}

impl Workload for PnCounterWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let max_amount = options.integer("max_amount") as i64;
        let negative = options.flag("negative");
        Box::new(Sum { max_amount, negative, seed, nodes: size.nodes, begun: vec![0; size.concurrency] })
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["pn-counter"])
    }
}

struct Sum {
    max_amount: i64,
    negative: bool,
    seed: Seed,
    nodes: usize,
    /// For each slot, how many operations it has begun.
    begun: Vec<u64>,
}

impl Generator for Sum {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(begun) = self.begun.get_mut(slot.index) else { return Next::Done };
        *begun += 1;
        let decide = |topic| self.seed.decide(&[slot.index as u64, *begun, topic]);
        if decide(0).below(2) == 0 {
            return Next::Op(Op::new(Function::Read, Value::Nil));
        }
        let amount = 1 + decide(1).below(self.max_amount as u64) as i64;
        let sign = if self.negative && decide(2).below(2) == 0 { -1 } else { 1 };
        Next::Op(Op::new(Function::Add, sign * amount))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}

    /// Reads the counter on every node.
    fn finale(&self) -> Vec<FinalOp> {
        (0..self.nodes).map(|node| FinalOp { node, op: Op::new(Function::Read, Value::Nil) }).collect()
    }
}
