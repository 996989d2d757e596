//! Validations, suites, bundles and reports of simulated state machines. Each function stores its files under a path
//! that you give, such as `env!("CARGO_TARGET_TMPDIR")`.
//!
//! ```no_run
//! use duress::tools::{self, ValidateOptions};
//! # static TARGETS: duress::Targets = &[];
//!
//! let mut options = ValidateOptions::new("target/duress");
//! options.objectives.push("p99 < 300ms".parse()?);
//! let validation = tools::validate(&duress::scenario(TARGETS), &options)?;
//! std::fs::write("target/junit.xml", validation.reports.junit())?;
//! if let Some(repro) = validation.findings.first().and_then(|finding| finding.path.as_ref()) {
//!     tools::bundle(TARGETS, repro, "target/bug.zip")?;
//! }
//! assert_eq!(validation.verdict, duress::Verdict::Valid, "{validation}");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod bundle;
mod error;
mod reports;
mod suite;
mod validate;

pub use bundle::{BundleReport, bundle, read_bundle};
pub use duress_suite::EntryResult;
pub use duress_validate::service_levels::{LevelMeasurement, ObjectiveError, ServiceLevelObjective};
pub use error::ToolError;
pub use reports::{Reports, hunt_with_reports, run_reports};
pub use suite::{SuiteOptions, SuiteReport, suite};
pub use validate::{ValidateOptions, ValidateReport, validate};
