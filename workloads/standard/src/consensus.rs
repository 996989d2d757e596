//! Proposals for consensus instances. All clients of an instance must learn the same value.

use duress_checker_api::Judge;
use duress_core::history::{Function, Op};
use duress_core::plugin::{Opt, Opts, Shrink};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Size, Workload};
use smol_str::{SmolStr, format_smolstr};

use crate::judged_by;
use crate::keyed::{Keyed, OWN, Thing};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 3, "Things that are decided about at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 6, "Proposals for a thing before the next one comes up."),
    Opt::integer("values", 2..=1_000_000, 2, "How many different values are proposed, from 0 on."),
];

/// The workload.
pub struct Plug;

impl duress_core::plugin::Workload for Plug {
    fn name(&self) -> &'static str {
        "consensus"
    }

    fn about(&self) -> &'static str {
        "values are proposed for one thing after the other; everybody is told the same"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["propose"]
    }
}

impl Workload for Plug {
    fn generator(&self, options: &Opts, size: &Size, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key, values] = ["keys", "ops_per_key", "values"].map(|name| options.integer(name));
        Box::new(Keyed::new(Proposals { values }, keys as usize, ops_per_key as u32, size, seed))
    }

    fn judges(&self, _options: &Opts) -> Vec<Box<dyn Judge>> {
        judged_by(&["consensus"])
    }
}

struct Proposals {
    values: u64,
}

/// A consensus instance and its latest proposal.
struct Matter {
    name: SmolStr,
    last: u64,
}

impl Thing for Proposals {
    type One = Matter;

    fn fresh(&self, number: u64) -> Matter {
        Matter { name: format_smolstr!("d{number}"), last: 0 }
    }

    fn next(&self, matter: &mut Matter, decide: impl Fn(u64) -> Decision) -> Op {
        matter.last = decide(OWN).below(self.values);
        propose(matter)
    }

    /// Reads the decision from up to three nodes.
    fn last(&self, matter: &Matter) -> Vec<Op> {
        vec![propose(matter); 3]
    }
}

fn propose(matter: &Matter) -> Op {
    Op::on(Function::named("propose"), &matter.name, matter.last as i64)
}
