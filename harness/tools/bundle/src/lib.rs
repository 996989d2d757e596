//! Bundles: a run or a finding in one file, for attaching to a bug report.
//!
//! A bundle is a zip archive: `ISSUE.md`, a bug report for readers who do not know Duress;
//! `manifest.json`; the run's own files; and the files that the run has read, with their `layout`.
//!
//! The scenario and its files must run again, so `duress-secrets` masks them reversibly and `unpack` undoes that. The
//! run's records are only read, and also lose the details of the machine.

mod archive;
mod checkout;
mod collect;
mod home;
mod inputs;
mod issue;
mod layout;
mod migration;
mod mounts;
mod observed;
mod open;
mod pack;
mod places;
mod replay;
mod restore;
mod selection;
mod standalone;
#[cfg(test)]
mod tests;
mod tree;
mod unpack;
mod verify;

pub use archive::BundleEntry;
pub use open::{BundleContent, open};
pub use pack::{Bundle, BundleSource};
pub use replay::plan_replay;
pub use tree::FileScope;
pub use verify::Verification;
