//! Jepsen-style fault injection and deterministic simulation, callable from a `#[test]`.
//!
//! Write your protocol as a state machine (see [`target`]). Duress runs a cluster of it, drives clients against it,
//! injects partitions, crashes, disk faults and clock skew, and checks the recorded history.
//!
//! ```no_run
//! use duress::{HuntOptions, Verdict};
//! # static TARGETS: duress::Targets = &[];
//!
//! let scenario = duress::scenario(TARGETS).nodes(3).faults(&["kill", "pause"]);
//! let hunt = duress::hunt(&scenario, &HuntOptions::seeds(1_000))?;
//! assert_eq!(hunt.verdict, Verdict::Valid, "{hunt}");
//! # Ok::<(), duress::Error>(())
//! ```
//!
//! If the assertion fails, its message has the seed and a minimized counterexample. `examples/own-system` and
//! `examples/raft-rs` in the repository are complete packages.
//!
//! # Functions and features
//!
//! | function | purpose | feature |
//! |---|---|---|
//! | [`hunt`] | simulate many seeds, and shrink each violation | |
//! | [`replay`] | simulate a violation again, exactly | |
//! | `model_check` | explore every state of a small cluster | `model-check` |
//! | `check`, `check_run` | check a history from Duress or another tool, or a stored run | `formats` |
//! | `run`, `hunt_processes`, `replay_processes` | use real processes or simulated programs | `run` |
//! | `tools::validate` | decide whether a configuration is safe and meets its service levels | `tools` |
//! | `tools::suite` | compare the results of many scenarios with their expectations | `tools` |
//! | `tools::bundle`, `tools::read_bundle` | pack a finding into one file for a bug report, and read it back | `tools` |
//! | `tools::hunt_with_reports`, `tools::run_reports` | render HTML, JUnit, SARIF and Markdown reports | `tools` |
//! | `main` | give your binary the whole command line | `cli` |
//!
//! `cli` is the default and includes all other features. It and `tools` need Linux. With `default-features = false`, only
//! the simulator, the workloads and the checkers are built.
//!
//! Apart from `main`, these functions print nothing, never exit, and leave no files unless an option names a directory.
//! They share no state, so tests with different targets can run in parallel. A violation is a [`Verdict`]; an [`Error`]
//! means that the test could not be executed. A panic in a simulated node is a violation, and the process's panic hook
//! sees it too.
//!
//! The simulator is much faster with optimizations, so set `opt-level = 1` or higher in `[profile.dev]`.
//!
//! # Other plugins
//!
//! To check a history against your own sequential specification, implement [`linearizability::Model`].
//!
//! [`Plugins`] also registers your own [workloads](workload), [checkers](checker) and [backends](deploy). Every function
//! that takes [`Targets`] takes `Plugins` too.
#![warn(missing_docs)]

mod builder;
#[cfg(feature = "formats")]
mod checking;
#[cfg(feature = "cli")]
mod cli;
mod plugins;
#[cfg(feature = "run")]
mod real;
#[cfg(any(feature = "formats", feature = "run"))]
mod report;
mod simulation;
pub mod target;
#[cfg(feature = "tools")]
pub mod tools;

pub use builder::{ScenarioBuilder, scenario};
pub use duress_checker_api::{Results, Verdict};
pub use duress_core::seed::Seed;
pub use duress_engine::hunt::{HuntOptions, HuntReport, HuntStats, Search};
pub use duress_engine::program::built_from;
pub use duress_engine::replay::{ReplayOptions, ReplayReport};
pub use duress_engine::{Engine, Failure as Error};
pub use duress_hunt::{CaseSize, Divergence, Finding, Property, Repro};
pub use duress_linearizability as linearizability;
pub use duress_scenario::Scenario;
pub use plugins::{Plugins, Targets};
pub use simulation::{hunt, read_repro, replay};
pub use smol_str::SmolStr;
pub use {serde, serde_json};

#[cfg(feature = "cli")]
pub use cli::main;
#[cfg(feature = "run")]
pub use real::{ProcessReplay, RunOptions, hunt_processes, replay_processes, run};
#[cfg(any(feature = "formats", feature = "run"))]
pub use report::CheckReport;
#[cfg(feature = "formats")]
pub use {
    checking::{check, check_run},
    duress_check::{Input as CheckInput, Model as CheckModel, Options as CheckOptions},
    duress_formats as formats,
};
#[cfg(feature = "model-check")]
pub use {
    duress_engine::model_check::{ModelCheckOptions, ModelCheckReport},
    duress_model_check as model_checker,
    simulation::model_check,
};

/// The types that all plugins share: histories, option definitions and seeds.
pub mod types {
    pub use duress_core::{history, plugin, seed};
}

/// The workload traits, and the built-in workloads.
pub mod workload {
    pub use duress_standard_workloads as standard;
    pub use duress_workload_api::*;
}

/// The checker trait, its reports, and the built-in checkers.
pub mod checker {
    pub use duress_catalog as catalog;
    pub use duress_checker_api::*;
}

/// The traits of a backend, which provides hosts for real processes.
pub mod deploy {
    pub use duress_deploy_api::*;
}
