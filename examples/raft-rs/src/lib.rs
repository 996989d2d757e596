//! A key-value store on the published [`raft`] crate, as a Duress target.

mod node;
mod store;

use duress::target::prelude::*;

use node::{Config, Node};

/// The target's adapter. `RawNode` is not `Clone`, `Eq` or `Hash`, which only rules out model checking.
pub static TARGETS: Targets = &[&Machines::<Node>::without_model_checking()];

const FUNCTIONS: &[&str] = &["read", "write", "cas"];

static OPTIONS: &[Opt] = &[
    Opt::nodes(1..=9, 3),
    Opt::flag("send-before-sync", false, "A planted bug: send votes and acknowledgements before they are durable."),
];

struct RaftRs;

impl Target for RaftRs {
    fn name(&self) -> &'static str {
        "raft-rs"
    }

    fn about(&self) -> &'static str {
        "a key-value store replicated by the raft crate"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        let nodes = options.integer("nodes") as u16;
        Ok(TargetFacts {
            groups: vec![Group::servers(nodes)],
            leads: true,
            elects: true,
            roles: &["follower", "candidate", "leader"],
            quorum: Some(nodes / 2 + 1),
            sticky: true,
            has_log: true,
            functions: FUNCTIONS.into(),
            promises: "every key is linearizable".into(),
            ..TargetFacts::default()
        })
    }
}

impl Protocol for Node {
    fn target() -> &'static dyn Target {
        &RaftRs
    }

    fn config(options: &Opts, _seed: u64) -> Config {
        Config { nodes: options.integer("nodes") as u16, send_before_sync: options.flag("send-before-sync") }
    }

    fn request(_caller: RequestOrigin, op: &Op) -> Option<Op> {
        FUNCTIONS.contains(&op.name()).then(|| op.clone())
    }

    fn reply(_op: &Op, response: &Reply) -> Reply {
        response.clone()
    }
}
