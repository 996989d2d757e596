//! The `template-target` target: its options, guarantees and client protocol.
//!
//! The starting point is a register store. One primary serves all requests and sends copies to the other
//! nodes. Replace [`Node`] with your protocol.

mod node;

use duress_core::history::Op;
use duress_core::plugin::{Group, Opt, OptionError, Opts, Target, TargetFacts};
use duress_target_api::{Protocol, Reply, RequestOrigin};

pub use node::{Config, Node, Set};

/// Options of the target, such as `--set target.nodes=5`.
static OPTIONS: &[Opt] = &[Opt::nodes(1..=9, 3)];

struct TemplateTarget;

impl Target for TemplateTarget {
    fn name(&self) -> &'static str {
        "template-target"
    }

    fn about(&self) -> &'static str {
        "registers served by a single primary"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        Ok(TargetFacts {
            groups: vec![Group::servers(options.integer("nodes") as u16)],
            sticky: true,
            functions: (&["read", "write"]).into(),
            promises: "every register is linearizable".into(),
            ..TargetFacts::default()
        })
    }
}

impl Protocol for Node {
    fn target() -> &'static dyn Target {
        &TemplateTarget
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config { nodes: options.integer("nodes") as u16 }
    }

    fn request(_client: RequestOrigin, op: &Op) -> Option<Op> {
        ["read", "write"].contains(&op.name()).then(|| op.clone())
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }
}

#[cfg(test)]
mod tests;
