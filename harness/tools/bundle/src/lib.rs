//! Bundles: a run or a finding in one file, for attaching to a bug report.
//!
//! A bundle is a zip archive: `ISSUE.md`, a bug report for readers who do not know Duress;
//! `manifest.json`; the run's own files; and the files that its scenario refers to.
//!
//! The scenario and its files must run again, so `portable` masks them reversibly and `restore` undoes that. The run's
//! records are only read, and `mask` also removes details of the machine from them.

mod archive;
mod collect;
mod detect;
mod files;
mod issue;
mod mask;
mod open;
mod pack;
mod portable;
mod relocate;
mod replay;
mod restore;
mod secrets;
#[cfg(test)]
mod tests;

pub use archive::BundleEntry;
pub use mask::credential_mask;
pub use open::{BundleContent, open};
pub use pack::{Bundle, BundleSource};
pub use relocate::relocate;
pub use replay::plan_replay;
