//! Disk faults that can be limited to some files, or to a share of the calls.

use std::time::Duration;

use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};

/// The effect of a [`DiskRule`] on a call that it selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DiskEffect {
    /// A read, write or sync takes this much longer.
    Delay(Duration),
    /// Allocating blocks or creating a file fails with `ENOSPC`.
    NoSpace,
    /// A modification fails with `EROFS`.
    ReadOnly,
    /// A read fails with `EIO`.
    ReadError,
    /// A write fails with `EIO`, and changes nothing.
    WriteError,
    /// A sync fails with `EIO`. Later syncs do not retry the affected data.
    SyncFails,
    /// A sync reports success but makes nothing durable.
    SyncLies,
}

/// A fault on some calls of a disk. Only a rule that selects every call applies to the disk's probe file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiskRule {
    /// Identifies the rule, and is never reused on the same disk.
    pub id: u64,
    /// The effect on a selected call.
    pub effect: DiskEffect,
    /// A glob for file names, or for paths below the disk's root if it has a slash. It never matches a directory.
    pub files: Option<String>,
    /// The probability that a call on a matching file is selected, from 0 to 1.
    pub share: f64,
    /// Together with the number of earlier matching calls, decides whether a call is selected.
    pub seed: u64,
}

impl DiskRule {
    /// A rule that selects every call.
    pub fn new(id: u64, effect: DiskEffect) -> DiskRule {
        DiskRule { id, effect, files: None, share: 1.0, seed: 0 }
    }

    /// Limits the rule to the files that match a glob.
    #[must_use]
    pub fn on_files(self, glob: &str) -> DiskRule {
        DiskRule { files: Some(glob.into()), ..self }
    }

    /// Limits the rule to a share of the calls.
    #[must_use]
    pub fn with_share(self, share: f64, seed: Seed) -> DiskRule {
        DiskRule { share, seed: seed.0, ..self }
    }

    /// Whether the rule selects every call on every file.
    pub fn selects_all(&self) -> bool {
        self.files.is_none() && self.share >= 1.0
    }
}

/// The effect of a [`DiskRule`] on programs. Only the calls that its effect concerns are counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RuleReport {
    /// Whether a matching file had such a call before the rule was set.
    pub matched_before: bool,
    /// Calls on matching files.
    pub matched: u64,
    /// Calls that the rule selected. Invariant: `affected <= matched`.
    pub affected: u64,
    /// A few files that had such calls but do not match.
    pub other_files: Vec<String>,
}

impl RuleReport {
    /// Adds the report from after a reboot.
    pub fn add(&mut self, later: RuleReport) {
        self.matched_before |= later.matched_before;
        self.matched += later.matched;
        self.affected += later.affected;
        if self.other_files.is_empty() {
            self.other_files = later.other_files;
        }
    }
}
