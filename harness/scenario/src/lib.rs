//! The scenario: which target, under which workload, with which faults, within which limits.
//!
//! A scenario is a YAML file; [`Scenario::parse`] reads it, fills in every default, and refuses
//! what can't be with an [`Error`] that names the place and the remedy. The command line's options
//! are [`Override`]s on top of a file or of nothing. [`Scenario::to_yaml`] writes a scenario with
//! every default spelled out.
//!
//! Which targets and workloads there are and what can be chosen about them, it is told by
//! [`Plugs`](duress_core::plugin::Plugs). This crate names none, and knows nothing of how a scenario is run;
//! see `examples/` for scenarios with comments.
//!
//! ```
//! use duress_core::plugin::Plugs;
//! use duress_scenario::Scenario;
//!
//! let plugs = Plugs { targets: duress_kv::target::TARGETS, workloads: duress_standard_workloads::plugs(), judges: duress_catalog::plugs() };
//! let text = "target: {kind: quorum, nodes: 3}\nfaults: [partition]\n";
//! let scenario = Scenario::parse(text, "stale.yaml", &[], &plugs)?;
//! assert_eq!((scenario.name.as_str(), scenario.target.nodes()), ("stale", 3));
//!
//! let error = Scenario::parse("target: {kind: paxos, nodez: 3}", "typo.yaml", &[], &plugs).unwrap_err();
//! assert!(error.to_string().starts_with("typo.yaml:1:23: unknown key `nodez` in target (paxos); did you mean `nodes`?"));
//! # Ok::<(), duress_scenario::Error>(())
//! ```

mod checker;
mod document;
mod error;
mod faults;
mod fields;
mod heal;
mod hosts;
mod limits;
mod log_patterns;
mod origin;
mod overrides;
mod plugin_options;
mod reference;
mod scenario;
mod target;
mod workload;
mod yaml;

pub use checker::Checker;
pub use duress_core::plugin::duration::format as format_duration;
pub use duress_yaml::nested_too_deep;
pub use error::Error;
pub use faults::{Faults, fault_to_yaml};
pub use heal::Heal;
pub use limits::Limits;
pub use log_patterns::LogPatterns;
pub use overrides::{Options, Override};
pub use reference::reference;
pub use scenario::Scenario;
pub use target::Target;
pub use workload::Workload;
