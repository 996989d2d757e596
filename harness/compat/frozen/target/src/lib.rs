//! The frozen-target target: what it says of itself, and its clients' words.
//!
//! As it is made it keeps registers: one node takes all reads and writes and sends the others copies.
//! [`Node`] is the protocol; replace it by yours.

mod node;

use duress_history::Op;
use duress_kit::{Kit, Machines};
use duress_machine::{Asker, Protocol, Reply};
use duress_plug::{Facts, Group, Opt, Opts, Problem, Target};

pub use node::{Config, Node, Set};

/// The targets of this crate.
pub static KITS: &[&'static dyn Kit] = &[&Machines::<Node>::new()];

/// What can be chosen: `--set target.nodes=5`.
static OPTIONS: &[Opt] = &[Opt::nodes(1..=9, 3)];

struct FrozenTarget;

impl Target for FrozenTarget {
    fn name(&self) -> &'static str {
        "frozen-target"
    }

    fn about(&self) -> &'static str {
        "registers that one node keeps"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<Facts, Problem> {
        Ok(Facts {
            groups: vec![Group::servers(options.integer("nodes") as u16)],
            sticky: true,
            functions: (&["read", "write"]).into(),
            promises: "every register is linearizable".into(),
            ..Facts::default()
        })
    }
}

impl Protocol for Node {
    fn target() -> &'static dyn Target {
        &FrozenTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config { nodes: options.integer("nodes") as u16 }
    }

    fn request(_who: Asker, op: &Op) -> Option<Op> {
        ["read", "write"].contains(&op.name()).then(|| op.clone())
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }
}
