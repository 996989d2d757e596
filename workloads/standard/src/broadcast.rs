//! Maelstrom's `broadcast` and `g-set`: half of the operations add a unique element, and half read the whole set.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionDefault, Opts, TargetFacts};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, Slot, Workload, WorkloadSize};

use crate::{checkers_named, set};

// Every read returns every element, so the history grows with the square of the rate.
static OPTIONS: &[Opt] = &[Opt::concurrency(), Opt { usual: OptionDefault::Number(100.0), ..Opt::rate() }, Opt::ops()];

/// The workload.
pub struct BroadcastWorkload;

impl duress_core::plugin::Workload for BroadcastWorkload {
    fn name(&self) -> &'static str {
        "broadcast"
    }

    fn about(&self) -> &'static str {
        "adds unique elements and reads the whole set; measures how long elements take to reach every node"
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

impl Workload for BroadcastWorkload {
    fn generator(&self, _options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        Box::new(Broadcast { seed, nodes: size.nodes, invoked: vec![0; size.concurrency], next_element: 0 })
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        self.checkers_for(options, &TargetFacts::default())
    }

    /// `set-full` looks at the order of reads, not at the node that served them. The checkers of `set` add that every
    /// node has every element in the end.
    fn checkers_for(&self, options: &Opts, facts: &TargetFacts) -> Vec<Box<dyn Checker>> {
        set::SetWorkload.checkers_for(options, facts).into_iter().chain(checkers_named(&["set-full"])).collect()
    }
}

struct Broadcast {
    seed: Seed,
    nodes: usize,
    /// How many operations each slot has invoked.
    invoked: Vec<u64>,
    next_element: i64,
}

impl Generator for Broadcast {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(invoked) = self.invoked.get_mut(slot.index) else { return Next::Done };
        *invoked += 1;
        if self.seed.decide(&[slot.index as u64, *invoked]).below(2) == 0 {
            return Next::Op(Op::new(Function::Read, Value::Nil));
        }
        self.next_element += 1;
        Next::Op(Op::new(Function::Add, self.next_element - 1))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}

    fn finale(&self) -> Vec<FinalOp> {
        (0..self.nodes).map(|node| FinalOp { node, op: Op::new(Function::Read, Value::Nil) }).collect()
    }
}
