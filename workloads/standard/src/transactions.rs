//! Transactions that are checked for isolation: `list-append`, `rw-register`, and `write-skew`, which provokes that
//! anomaly.
//!
//! Unlike with `multi-register`, the checker names the anomaly and the level is configurable. It needs no search, so
//! groups can be large and long-lived.

use duress_checker_api::Checker;
use duress_checker_api::isolation::{ISOLATION, Levels};
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts, Value as Chosen};
use duress_core::seed::{Decision, Seed};
use duress_isolation::TransactionKind;
use duress_isolation::checker::{TransactionChecker, at_level};
use duress_workload_api::{Generator, Workload, WorkloadSize};

use crate::keyed::{FIRST_KEY, Keyed, MIX, ObjectKind, check_mix};
use crate::multi_register::{Groups, step};

/// The level to check, which defaults to the target's guarantee.
const LEVEL: Opt = ISOLATION.or("the target's guarantee, or else strict-serializable", |draft| {
    Chosen::Name(draft.isolation().unwrap_or("strict-serializable"))
});

const ALSO_CHECK: &str = "also_check";

static MIXED: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 3, "Number of key groups in use at a time.").shrunk(Shrink::Few),
    Opt::integer("registers", 1..=64, 8, "Lists or registers per group."),
    Opt::integer("ops_per_key", 1..=100_000, 400, "Transactions on a group before it is replaced by a fresh one."),
    Opt::integer(
        "writes_per_key",
        1..=1_000_000,
        16,
        "Maximum number of writes to a list or register; unlimited if empty.",
    )
    .unset(),
    Opt::integer("steps", 1..=16, 4, "Maximum number of micro-operations in a transaction."),
    Opt::weights(MIX, &["read", "write"], 1_000, &[50, 50], "Relative weight of each micro-operation."),
    LEVEL,
    Opt::words(ALSO_CHECK, "Additional isolation levels that transactions must satisfy."),
];

static SKEWED: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 3, "Number of key groups in use at a time.").shrunk(Shrink::Few),
    Opt::integer("registers", 2..=16, 2, "Registers per group; each transaction reads all of them and writes one."),
    Opt::integer("ops_per_key", 1..=100_000, 100, "Transactions on a group before it is replaced by a fresh one."),
    LEVEL,
];

/// The transactional workloads.
pub enum TransactionWorkload {
    /// Reads of lists and appends.
    Lists,
    /// Reads and writes of registers.
    Registers,
    /// Reads of a whole group, followed by a write to one of its registers.
    Skewed,
}

impl duress_core::plugin::Workload for TransactionWorkload {
    fn name(&self) -> &'static str {
        match self {
            TransactionWorkload::Lists => "list-append",
            TransactionWorkload::Registers => "rw-register",
            TransactionWorkload::Skewed => "write-skew",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            TransactionWorkload::Lists => {
                "transactions that append to and read lists; must satisfy the guaranteed isolation level"
            }
            TransactionWorkload::Registers => {
                "transactions that write and read registers; must satisfy the guaranteed isolation level"
            }
            TransactionWorkload::Skewed => {
                "transactions that read a group of registers and write one; detects write skew"
            }
        }
    }

    fn options(&self) -> &'static [Opt] {
        match self {
            TransactionWorkload::Lists | TransactionWorkload::Registers => MIXED,
            TransactionWorkload::Skewed => SKEWED,
        }
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        if let Some(name) = further_levels(options).find(|name| Levels::named(name).is_none()) {
            return Err(OptionError::new(&[ALSO_CHECK], format!("unknown isolation level {name:?}")));
        }
        if options.has(MIX) { check_mix(options) } else { Ok(()) }
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["txn"]
    }
}

impl Workload for TransactionWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key] = ["keys", "ops_per_key"].map(|name| options.integer(name));
        let keys = keys as usize;
        let ops_per_key = ops_per_key as u32;
        let registers = options.integer("registers");
        match self {
            TransactionWorkload::Lists | TransactionWorkload::Registers => {
                let write = if matches!(self, TransactionWorkload::Lists) { "append" } else { "w" };
                let steps = options.integer("steps");
                let mix = options.weights(MIX).to_vec();
                let writes_per_key = options.maybe_integer("writes_per_key");
                Box::new(Keyed::new(
                    Groups { registers, steps, mix, write, writes_per_key },
                    keys,
                    ops_per_key,
                    size,
                    seed,
                ))
            }
            TransactionWorkload::Skewed => Box::new(Keyed::new(Skews { registers }, keys, ops_per_key, size, seed)),
        }
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        let kind = if matches!(self, TransactionWorkload::Lists) {
            TransactionKind::ListAppend
        } else {
            TransactionKind::Register
        };
        let names = std::iter::once(options.choice(ISOLATION.name)).chain(further_levels(options));
        names
            .filter_map(|name| at_level(name, |level| Box::new(TransactionChecker { kind, level: Some(level) })))
            .collect()
    }
}

/// The names under the option `also_check`.
fn further_levels(options: &Opts) -> impl Iterator<Item = &str> {
    let names = if options.has(ALSO_CHECK) { options.words(ALSO_CHECK) } else { &[] };
    names.iter().map(|name| name.as_str())
}

struct Skews {
    registers: u64,
}

pub(crate) struct Pair {
    first: u64,
    last_value: i64,
}

impl ObjectKind for Skews {
    type Object = Pair;

    fn fresh(&self, number: u64) -> Pair {
        Pair { first: number.saturating_mul(self.registers), last_value: 0 }
    }

    fn next(&self, pair: &mut Pair, decide: impl Fn(u64) -> Decision) -> Op {
        pair.last_value += 1;
        let written = pair.first + decide(FIRST_KEY).below(self.registers);
        let mut steps = self.all(pair);
        steps.push(step("w", written, pair.last_value.into()));
        Op::new(Function::Txn, steps)
    }

    fn final_ops(&self, pair: &Pair) -> Vec<Op> {
        vec![Op::new(Function::Txn, self.all(pair))]
    }
}

impl Skews {
    /// Reads of the whole group.
    fn all(&self, pair: &Pair) -> Vec<Value> {
        (0..self.registers).map(|register| step("r", pair.first + register, Value::Nil)).collect()
    }
}
