//! Proposals for consensus instances. All clients of an instance must learn the same value.

use duress_checker_api::Checker;
use duress_core::history::{Function, Op};
use duress_core::plugin::{KeySpace, Opt, Opts, Shrink};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::checkers_named;
use crate::keyed::{FIRST_KEY, Keyed, ObjectKind};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 3, "Number of concurrent consensus instances.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 6, "Proposals for an instance before it is replaced by a fresh one."),
    Opt::integer("values", 2..=1_000_000, 2, "Number of distinct values to propose, starting at 0."),
];

/// The workload.
pub struct ConsensusWorkload;

impl duress_core::plugin::Workload for ConsensusWorkload {
    fn name(&self) -> &'static str {
        "consensus"
    }

    fn about(&self) -> &'static str {
        "proposes values for a series of consensus instances; all clients must learn the same decision"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered("d".into())
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["propose"]
    }
}

impl Workload for ConsensusWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key, values] = ["keys", "ops_per_key", "values"].map(|name| options.integer(name));
        Box::new(Keyed::new(Proposals { values }, keys as usize, ops_per_key as u32, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["consensus"])
    }
}

struct Proposals {
    values: u64,
}

/// A consensus instance and its latest proposal.
struct Instance {
    name: SmolStr,
    last: u64,
}

impl ObjectKind for Proposals {
    type Object = Instance;

    fn fresh(&self, number: u64) -> Instance {
        Instance { name: format_smolstr!("d{number}"), last: 0 }
    }

    fn next(&self, instance: &mut Instance, decide: impl Fn(u64) -> Decision) -> Op {
        instance.last = decide(FIRST_KEY).below(self.values);
        propose(instance)
    }

    /// Reads the decision from up to three nodes.
    fn final_ops(&self, instance: &Instance) -> Vec<Op> {
        vec![propose(instance); 3]
    }
}

fn propose(instance: &Instance) -> Op {
    Op::on(Function::named("propose"), &instance.name, instance.last as i64)
}
