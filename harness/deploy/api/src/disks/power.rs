//! The durability model of a disk, the options of a power loss, and the report of what it destroyed.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::LossTotals;

/// The rules that decide when a change becomes durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Model {
    /// Like ext4 with its default mount options: metadata is journaled in order, and most syncs commit the journal.
    #[default]
    Ext4,
    /// Only what POSIX guarantees: data is durable once its file is synced, a name once its directory is.
    Posix,
}

/// Which unsynced data survives a power loss. By default none does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerCut {
    /// Some sectors of the latest unsynced write survive.
    pub torn: bool,
    /// Unsynced pages survive independently of each other, so a later write can outlive an earlier one.
    pub reorder: bool,
    /// Selects the survivors.
    pub seed: u64,
}

/// The outcome of a power loss.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LossReport {
    /// The totals.
    pub loss: LossTotals,
    /// Unsynced bytes that survived because of [`PowerCut::reorder`].
    pub reordered: u64,
    /// The affected paths. The list is bounded; the rest is counted in `omitted`.
    pub paths: Vec<LostPath>,
    /// Affected paths that are not listed.
    pub omitted: u64,
}

impl From<LossTotals> for LossReport {
    fn from(loss: LossTotals) -> LossReport {
        LossReport { loss, ..LossReport::default() }
    }
}

/// A path that a power loss changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostPath {
    /// Relative to the disk's root. A directory ends in a slash and stands for everything in it.
    pub path: String,
    /// The change that was lost.
    pub change: LostChange,
}

/// A change that was not durable when the power failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LostChange {
    /// The name was new, and is gone.
    Creation,
    /// The name had been removed, and is back.
    Removal,
    /// The name had been given to another file, and refers to the old one again.
    Replacement,
    /// This many written bytes are gone.
    Data(u64),
    /// A change of length or a punched hole is undone.
    Resize,
}

impl fmt::Display for LostPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // File names come from the target and end up in terminals.
        let path = self.path.escape_debug();
        match self.change {
            LostChange::Creation => write!(f, "{path} (creation)"),
            LostChange::Removal => write!(f, "{path} (removal)"),
            LostChange::Replacement => write!(f, "{path} (replacement)"),
            LostChange::Data(1) => write!(f, "{path} (1 byte)"),
            LostChange::Data(bytes) => write!(f, "{path} ({bytes} bytes)"),
            LostChange::Resize => write!(f, "{path} (resize)"),
        }
    }
}
