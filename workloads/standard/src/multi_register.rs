//! Transactions on several registers, which are read and written at one moment.
//!
//! Registers come in groups, and a transaction stays within one: so the history of a group is short
//! enough to be searched, as that of a single register is.

use duress_checker_api::Checker;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Workload, WorkloadSize};

use crate::checkers_named;
use crate::keyed::{FIRST_KEY, Keyed, MIX, ObjectKind, check_mix, pick_weighted};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 5, "Number of register groups in use at a time.").shrunk(Shrink::Few),
    Opt::integer("registers", 1..=16, 3, "Registers per group."),
    Opt::integer("ops_per_key", 1..=1_000, 60, "Transactions on a group before it is replaced by a fresh one."),
    Opt::integer("steps", 1..=16, 3, "Maximum number of micro-operations in a transaction."),
    Opt::weights(MIX, &["read", "write"], 1_000, &[50, 50], "Relative weight of each micro-operation."),
];

/// The workload.
pub struct MultiRegisterWorkload;

impl duress_core::plugin::Workload for MultiRegisterWorkload {
    fn name(&self) -> &'static str {
        "multi-register"
    }

    fn about(&self) -> &'static str {
        "reads and writes several registers atomically; must be linearizable"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        check_mix(options)
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["txn"]
    }
}

impl Workload for MultiRegisterWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key] = ["keys", "ops_per_key"].map(|name| options.integer(name));
        let [registers, steps] = ["registers", "steps"].map(|name| options.integer(name));
        let groups = Groups { registers, steps, mix: options.weights(MIX).to_vec(), write: "w", writes_per_key: None };
        Box::new(Keyed::new(groups, keys as usize, ops_per_key as u32, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["multi-register"])
    }
}

/// Generates transactions within groups of registers.
pub(crate) struct Groups {
    /// The number of registers per group.
    pub(crate) registers: u64,
    /// How many steps a transaction has at most.
    pub(crate) steps: u64,
    /// The weights of reads and writes.
    pub(crate) mix: Vec<u64>,
    /// The name of the writing micro-operation.
    pub(crate) write: &'static str,
    /// After this many writes, a register is only read.
    pub(crate) writes_per_key: Option<u64>,
}

pub(crate) struct Group {
    /// The first of the group's consecutive registers.
    first: u64,
    /// The last value generated. Values are unique.
    last_value: i64,
    /// The number of writes to each register.
    writes: Vec<u64>,
}

/// One step of a transaction.
pub(crate) fn step(function: &'static str, register: u64, value: Value) -> Value {
    Value::Vector(vec![Value::keyword(function), register.into(), value])
}

impl ObjectKind for Groups {
    type Object = Group;

    fn fresh(&self, number: u64) -> Group {
        Group { first: number.saturating_mul(self.registers), last_value: 0, writes: vec![0; self.registers as usize] }
    }

    fn next(&self, group: &mut Group, decide: impl Fn(u64) -> Decision) -> Op {
        let count = 1 + decide(FIRST_KEY).below(self.steps);
        let steps = (0..count).map(|number| {
            let [which, kind] = [1, 2].map(|topic| decide(FIRST_KEY + 2 * number + topic));
            let register = group.first + which.below(self.registers);
            let writes = &mut group.writes[(register - group.first) as usize];
            if pick_weighted(&self.mix, kind) == 0 || Some(*writes) == self.writes_per_key {
                return step("r", register, Value::Nil);
            }
            *writes += 1;
            group.last_value += 1;
            step(self.write, register, group.last_value.into())
        });
        Op::new(Function::Txn, steps.collect::<Vec<_>>())
    }

    /// One read of the whole group.
    fn final_ops(&self, group: &Group) -> Vec<Op> {
        let reads = (0..self.registers).map(|register| step("r", group.first + register, Value::Nil));
        vec![Op::new(Function::Txn, reads.collect::<Vec<_>>())]
    }
}
