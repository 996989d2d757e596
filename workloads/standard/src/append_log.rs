//! Append-only logs, whose entries never change once read.

use duress_checker_api::Judge;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{Facts, Opt, Opts, Problem, Shrink};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Size, Workload};
use smol_str::{SmolStr, format_smolstr};

use crate::judged_by;
use crate::keyed::{Keyed, MIX, OWN, Thing, check_mix, drawn};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 5, "Logs in use at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 100, "Operations on a log before it is replaced by a fresh one."),
    Opt::weights(MIX, &["append", "read"], 1_000, &[70, 30], "How often each kind of operation is chosen."),
];

/// The workload.
pub struct Plug;

impl duress_core::plugin::Workload for Plug {
    fn name(&self) -> &'static str {
        "append-log"
    }

    fn about(&self) -> &'static str {
        "appends to and reads of many logs; nothing is lost, doubled or moved"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &Facts) -> Result<(), Problem> {
        check_mix(options)
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["append", "read"]
    }
}

impl Workload for Plug {
    fn generator(&self, options: &Opts, size: &Size, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key] = ["keys", "ops_per_key"].map(|name| options.integer(name));
        let logs = Logs { mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(logs, keys as usize, ops_per_key as u32, size, seed))
    }

    fn judges(&self, _options: &Opts) -> Vec<Box<dyn Judge>> {
        judged_by(&["append-log"])
    }
}

struct Logs {
    mix: Vec<u64>,
}

struct Log {
    name: SmolStr,
    /// The last element generated. Elements are unique.
    given: i64,
}

impl Thing for Logs {
    type One = Log;

    fn fresh(&self, number: u64) -> Log {
        Log { name: format_smolstr!("l{number}"), given: 0 }
    }

    fn next(&self, log: &mut Log, decide: impl Fn(u64) -> Decision) -> Op {
        if drawn(&self.mix, decide(OWN)) == 1 {
            return Op::on(Function::Read, &log.name, Value::Nil);
        }
        log.given += 1;
        Op::on(Function::Append, &log.name, log.given)
    }

    fn last(&self, log: &Log) -> Vec<Op> {
        vec![Op::on(Function::Read, &log.name, Value::Nil)]
    }
}
