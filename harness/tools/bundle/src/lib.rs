//! Bundles: a run or a finding in one file, for attaching to a bug report.
//!
//! A bundle is a zip archive: `ISSUE.md`, a bug report for readers who do not know Duress;
//! `manifest.json`; the run's own files; and the files that its scenario refers to.
//!
//! The scenario and its files must run again, so `duress-secrets` masks them reversibly and `restore` undoes that. The
//! run's records are only read, and also lose the details of the machine.

mod archive;
mod checkout;
mod collect;
mod issue;
mod open;
mod pack;
mod replay;
mod restore;
mod standalone;
#[cfg(test)]
mod tests;

pub use archive::BundleEntry;
pub use open::{BundleContent, open};
pub use pack::{Bundle, BundleSource};
pub use replay::plan_replay;
