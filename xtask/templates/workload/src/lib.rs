//! The `template-workload` workload: a generator of operations and its default checkers.
//!
//! In the starting point, each client writes increasing numbers to its own register and reads them back.
//! Replace this with the operations of your clients.

use std::time::Duration;

use duress_checker_api::{Checker, RegisterOp};
use duress_core::history::{Completion, Value};
use duress_core::plugin::{Opt, Opts};
use duress_core::seed::Seed;
use duress_linearizability::registers::Linearizable;
use duress_workload_api::{Generator, Next, Slot, Workload, WorkloadSize};

/// The workloads of this crate.
pub static WORKLOADS: &[&'static dyn Workload] = &[&TemplateWorkload];

/// Options of the workload, such as `--set workload.writes=2`. The standard options come first.
static OPTIONS: &[Opt] =
    &[Opt::concurrency(), Opt::rate(), Opt::ops(), Opt::integer("writes", 1..=1_000, 1, "Number of writes per read.")];

struct TemplateWorkload;

impl duress_core::plugin::Workload for TemplateWorkload {
    fn name(&self) -> &'static str {
        "template-workload"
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

impl Workload for TemplateWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(WriteThenRead { writes: options.integer("writes"), invoked: vec![0; size.concurrency] })
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Linearizable::default())]
    }
}

/// The generator. Derive each random choice from the seed and a key, as in `seed.decide(&[slot, number])`,
/// so that shrinking can remove one operation without changing the others.
struct WriteThenRead {
    writes: u64,
    /// The number of operations that each client slot has invoked.
    invoked: Vec<u64>,
}

impl Generator for WriteThenRead {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(invoked) = self.invoked.get_mut(slot.index) else { return Next::Done };
        *invoked += 1;
        let op = match *invoked % (self.writes + 1) {
            0 => RegisterOp::Read,
            _ => RegisterOp::Write(Value::Int(*invoked as i64)),
        };
        Next::Op(op.on(format!("own-{}", slot.index).as_str()))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}
}

#[cfg(test)]
mod tests;
