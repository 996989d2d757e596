//! Sets whose elements come and go. The workload [`set`](crate::set) only adds.

use duress_checker_api::Checker;
use duress_core::history::{Function, Op};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::checkers_named;
use crate::keyed::{FIRST_KEY, Keyed, MIX, ObjectKind, check_mix, pick_weighted};

const FUNCTIONS: &[&str] = &["add", "remove", "contains"];

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 2, "Number of sets in use at a time.").shrunk(Shrink::Few),
    Opt::integer("elements", 1..=100, 5, "Maximum number of elements in a set.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=10_000, 500, "Operations on a set before it is replaced by a fresh one."),
    Opt::weights(MIX, FUNCTIONS, 1_000, &[30, 30, 40], "Relative weight of each operation."),
];

/// The workload.
pub struct SetRemovesWorkload;

impl duress_core::plugin::Workload for SetRemovesWorkload {
    fn name(&self) -> &'static str {
        "set-removes"
    }

    fn about(&self) -> &'static str {
        "adds, removes and looks up set elements; must be linearizable"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        check_mix(options)
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered("s".into())
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        FUNCTIONS.to_vec()
    }
}

impl Workload for SetRemovesWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, elements, ops_per_key] = ["keys", "elements", "ops_per_key"].map(|name| options.integer(name));
        let sets = Sets { elements, mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(sets, keys as usize, ops_per_key as u32, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["set"])
    }
}

struct Sets {
    elements: u64,
    mix: Vec<u64>,
}

impl ObjectKind for Sets {
    type Object = SmolStr;

    fn fresh(&self, number: u64) -> SmolStr {
        format_smolstr!("s{number}")
    }

    fn next(&self, set: &mut SmolStr, decide: impl Fn(u64) -> Decision) -> Op {
        let function = Function::named(FUNCTIONS[pick_weighted(&self.mix, decide(FIRST_KEY))]);
        Op::on(function, &*set, decide(FIRST_KEY + 1).below(self.elements))
    }

    fn final_ops(&self, set: &SmolStr) -> Vec<Op> {
        (0..self.elements).map(|element| Op::on(Function::other("contains"), set, element)).collect()
    }
}
