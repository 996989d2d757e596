//! Append-only logs, whose entries never change once read.

use duress_checker_api::Checker;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::checkers_named;
use crate::keyed::{FIRST_KEY, Keyed, MIX, ObjectKind, check_mix, pick_weighted};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 5, "Number of logs in use at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 100, "Operations on a log before it is replaced by a fresh one."),
    Opt::weights(MIX, &["append", "read"], 1_000, &[70, 30], "Relative weight of each operation."),
];

/// The workload.
pub struct AppendLogWorkload;

impl duress_core::plugin::Workload for AppendLogWorkload {
    fn name(&self) -> &'static str {
        "append-log"
    }

    fn about(&self) -> &'static str {
        "appends to and reads many logs; no element may be lost, duplicated or reordered"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        check_mix(options)
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered("l".into())
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["append", "read"]
    }
}

impl Workload for AppendLogWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key] = ["keys", "ops_per_key"].map(|name| options.integer(name));
        let logs = Logs { mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(logs, keys as usize, ops_per_key as u32, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["append-log"])
    }
}

struct Logs {
    mix: Vec<u64>,
}

struct Log {
    name: SmolStr,
    /// The last element generated. Elements are unique.
    last_value: i64,
}

impl ObjectKind for Logs {
    type Object = Log;

    fn fresh(&self, number: u64) -> Log {
        Log { name: format_smolstr!("l{number}"), last_value: 0 }
    }

    fn next(&self, log: &mut Log, decide: impl Fn(u64) -> Decision) -> Op {
        if pick_weighted(&self.mix, decide(FIRST_KEY)) == 1 {
            return Op::on(Function::Read, &log.name, Value::Nil);
        }
        log.last_value += 1;
        Op::on(Function::Append, &log.name, log.last_value)
    }

    fn final_ops(&self, log: &Log) -> Vec<Op> {
        vec![Op::on(Function::Read, &log.name, Value::Nil)]
    }
}
