//! The frozen-workload workload: what clients ask, and what judges the answers.
//!
//! As it is made each client has a register of its own, to which it writes one number after the other and
//! which it reads after each. Replace that by what your clients do.

use std::time::Duration;

use duress_checkers::Judge;
use duress_checkers::linearizable::Linearizable;
use duress_checkers::register::RegisterOp;
use duress_history::{Completion, Value};
use duress_plug::{Opt, Opts};
use duress_seed::Seed;
use duress_workloads::{Generator, Next, Size, Slot, Workload};

/// The workloads of this crate.
pub static WORKLOADS: &[&'static dyn Workload] = &[&FrozenWorkload];

/// What can be chosen: `--set workload.writes=2`. Those of the core come first.
static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("writes", 1..=1_000, 1, "How many writes there are for each read."),
];

struct FrozenWorkload;

impl duress_plug::Workload for FrozenWorkload {
    fn name(&self) -> &'static str {
        "frozen-workload"
    }

    fn about(&self) -> &'static str {
        "each client writes to a register of its own and reads it; must be linearizable"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["read", "write"]
    }
}

impl Workload for FrozenWorkload {
    fn generator(&self, options: &Opts, size: &Size, _seed: Seed) -> Box<dyn Generator> {
        Box::new(Numbers { writes: options.integer("writes"), begun: vec![0; size.concurrency] })
    }

    fn judges(&self, _options: &Opts) -> Vec<Box<dyn Judge>> {
        vec![Box::new(Linearizable::default())]
    }
}

/// The operations. What is left to chance is decided by the seed and a key
/// (`seed.decide(&[slot, number])`), so that leaving one out changes no other.
struct Numbers {
    writes: u64,
    /// For each slot, how many operations it has begun.
    begun: Vec<u64>,
}

impl Generator for Numbers {
    fn next(&mut self, who: Slot, _now: Duration) -> Next {
        let Some(begun) = self.begun.get_mut(who.index) else { return Next::Done };
        *begun += 1;
        let op = match *begun % (self.writes + 1) {
            0 => RegisterOp::Read,
            _ => RegisterOp::Write(Value::Int(*begun as i64)),
        };
        Next::Op(op.on(format!("own-{}", who.index).as_str()))
    }

    fn completed(&mut self, _who: Slot, _completion: &Completion, _now: Duration) {}
}
