//! Scenarios: a target, a workload, faults and limits.
//!
//! A scenario is a YAML file. [`Scenario::parse`] reads it, fills in the defaults and rejects invalid input with an
//! [`Error`] that gives the location and a fix. Command-line options are [`Override`]s on a file or on an empty
//! scenario. [`Scenario::to_yaml`] writes a scenario with all defaults explicit.
//!
//! The available targets, workloads and their options come from [`PluginCatalog`](duress_core::plugin::PluginCatalog). This crate
//! depends on no particular plugin and does not run scenarios. See `examples/` for commented scenarios.
//!
//! ```
//! use duress_core::plugin::PluginCatalog;
//! use duress_scenario::Scenario;
//!
//! let plugins = PluginCatalog {
//!     targets: duress_kv::target::TARGETS,
//!     workloads: duress_standard_workloads::definitions(),
//!     checkers: duress_catalog::definitions(),
//! };
//! let text = "target: {kind: quorum, nodes: 3}\nfaults: [partition]\n";
//! let scenario = Scenario::parse(text, "stale.yaml", &[], &plugins)?;
//! assert_eq!((scenario.name.as_str(), scenario.target.nodes()), ("stale", 3));
//!
//! let error = Scenario::parse("target: {kind: paxos, nodez: 3}", "typo.yaml", &[], &plugins).unwrap_err();
//! assert!(error.to_string().starts_with("typo.yaml:1:23: unknown key `nodez` in target (paxos); did you mean `nodes`?"));
//! # Ok::<(), duress_scenario::Error>(())
//! ```

mod checker;
mod document;
mod editable;
mod error;
mod faults;
mod fields;
mod heal;
mod hosts;
mod keep;
mod known_findings;
mod limits;
mod log_patterns;
mod origin;
mod overrides;
mod plugin_options;
mod reference;
mod rounds;
mod scenario;
mod secrets;
mod steps;
mod target;
mod upgrade;
mod workload;
mod yaml;

pub use checker::CheckerConfig;
pub use duress_core::plugin::duration::format as format_duration;
pub use error::Error;
pub use faults::{Faults, fault_to_yaml};
pub use heal::Heal;
pub use known_findings::KnownFinding;
pub use limits::Limits;
pub use log_patterns::LogPatterns;
pub use overrides::{Options, Override};
pub use reference::{fault_table, reference};
pub use scenario::Scenario;
pub use steps::{Load, Step, StepAction};
pub use target::Target;
pub use workload::Workload;
