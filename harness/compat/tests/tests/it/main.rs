//! Runs the programs in `harness/compat/frozen`, and the current templates, as their users would.
//!
//! The plugins' own tests are modules of this binary, so that `cargo xtask test` need not link one for each plugin.

mod bounds;
mod freeze;
mod own_system;
mod plugins;
mod program;

#[rustfmt::skip]
#[path = "../../../frozen/backend/tests/frozen_backend.rs"]
mod frozen_backend;
#[rustfmt::skip]
#[path = "../../../frozen/checker/tests/frozen_checker.rs"]
mod frozen_checker;
#[rustfmt::skip]
#[path = "../../../frozen/target/tests/frozen_target.rs"]
mod frozen_target;
#[rustfmt::skip]
#[path = "../../../frozen/workload/tests/frozen_workload.rs"]
mod frozen_workload;

#[path = "../../../../../xtask/templates/backend/src/tests.rs"]
mod template_backend;
#[path = "../../../../../xtask/templates/checker/src/tests.rs"]
mod template_checker;
#[path = "../../../../../xtask/templates/target/src/tests.rs"]
mod template_target;
#[path = "../../../../../xtask/templates/workload/src/tests.rs"]
mod template_workload;

// The tests of the templates import these from the root of their crate.
use duress_template_backend::BACKENDS;
use duress_template_checker::CHECKERS;
use duress_template_target::{Config, Node};
use duress_template_workload::WORKLOADS;
