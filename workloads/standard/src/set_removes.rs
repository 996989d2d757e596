//! Sets whose elements come and go. The workload [`set`](crate::set) only adds.

use duress_checker_api::Judge;
use duress_core::history::{Function, Op};
use duress_core::plugin::{Facts, Opt, Opts, Problem, Shrink};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Size, Workload};
use smol_str::{SmolStr, format_smolstr};

use crate::judged_by;
use crate::keyed::{Keyed, MIX, OWN, Thing, check_mix, drawn};

const FUNCTIONS: &[&str] = &["add", "remove", "contains"];

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 2, "Sets in use at a time.").shrunk(Shrink::Few),
    Opt::integer("elements", 1..=100, 5, "How many elements a set can have.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=10_000, 500, "Operations on a set before it is replaced by a fresh one."),
    Opt::weights(MIX, FUNCTIONS, 1_000, &[30, 30, 40], "How often each kind of operation is chosen."),
];

/// The workload.
pub struct Plug;

impl duress_core::plugin::Workload for Plug {
    fn name(&self) -> &'static str {
        "set-removes"
    }

    fn about(&self) -> &'static str {
        "elements are added, removed and asked for; must be linearizable"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &Facts) -> Result<(), Problem> {
        check_mix(options)
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        FUNCTIONS.to_vec()
    }
}

impl Workload for Plug {
    fn generator(&self, options: &Opts, size: &Size, seed: Seed) -> Box<dyn Generator> {
        let [keys, elements, ops_per_key] = ["keys", "elements", "ops_per_key"].map(|name| options.integer(name));
        let sets = Sets { elements, mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(sets, keys as usize, ops_per_key as u32, size, seed))
    }

    fn judges(&self, _options: &Opts) -> Vec<Box<dyn Judge>> {
        judged_by(&["set"])
    }
}

struct Sets {
    elements: u64,
    mix: Vec<u64>,
}

impl Thing for Sets {
    type One = SmolStr;

    fn fresh(&self, number: u64) -> SmolStr {
        format_smolstr!("s{number}")
    }

    fn next(&self, set: &mut SmolStr, decide: impl Fn(u64) -> Decision) -> Op {
        let function = Function::named(FUNCTIONS[drawn(&self.mix, decide(OWN))]);
        Op::on(function, &*set, decide(OWN + 1).below(self.elements))
    }

    fn last(&self, set: &SmolStr) -> Vec<Op> {
        (0..self.elements).map(|element| Op::on(Function::other("contains"), set, element)).collect()
    }
}
