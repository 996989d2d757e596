//! The `exec` target, which tests any program.
//!
//! A scenario states how to start a node, how to detect its readiness and role, and which client to use.
//!
//! - [`options`] declares the scenario's options, and `plan` validates them and replaces their placeholders.
//! - `order` finds the nodes that a node waits for, and `launch` builds its command line.
//! - `monitor` watches one node from a separate process on its host, using `probe` and `sidecars`.
//! - `observe` plans which values the invariants need, and `collect` extracts them and the roles, using `pattern`.
//! - `admin` plans the steps of actions, membership changes and final checks, and `step` executes one.
//! - `host` is the target without a server.
//! - `templates` holds the scenarios for `duress init`.
//!
//! The clients are in `duress-clients`. The `compose` and `maelstrom` targets build on the items exported here. This
//! crate knows nothing of backends or faults.
#![warn(missing_docs)]

mod admin;
mod collect;
mod host;
mod images;
mod launch;
mod monitor;
mod observe;
pub mod options;
mod order;
mod pattern;
mod plan;
mod polling;
mod probe;
mod script;
mod sidecars;
mod step;
mod target;
mod templates;
mod vary;

use duress_adapter::TargetAdapter;

pub use admin::{check_steps, plan_step};
pub use monitor::{NodeMonitor, json_frame, listening, send_json};
pub use observe::Observations;
pub use plan::{ProbeMethod, RoleProbe, SetupStep, dummy_hosts, role};
pub use script::explain_start_error;
pub use step::{PrepareCommand, StepRunner};
pub use target::{Exec, declared_facts, facts, has_client};

/// The targets of this crate.
pub static TARGETS: &[&dyn TargetAdapter] = &[&Exec, &host::Host];
