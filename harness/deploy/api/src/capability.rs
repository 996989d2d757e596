//! Fault families, and the error for a family that a backend does not support.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A group of faults that need the same backend capability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Family {
    /// Partitions and packet loss.
    Links,
    /// Faults that need the fabric: delayed, corrupted or duplicated frames, and address changes.
    Frames,
    /// Killing, pausing, throttling and limiting processes.
    Processes,
    /// Clock skew.
    Clocks,
    /// Faults of the file systems under data directories.
    Disks,
}

impl Family {
    /// All families.
    pub const ALL: [Family; 5] = [Family::Links, Family::Frames, Family::Processes, Family::Clocks, Family::Disks];
}

impl fmt::Display for Family {
    /// A plural noun that fits after "faults of".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Family::Links => "links",
            Family::Frames => "frames",
            Family::Processes => "processes",
            Family::Clocks => "clocks",
            Family::Disks => "disks",
        })
    }
}

/// A backend does not support a fault family, in this environment or at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("faults of {family} need {needs}: {why}")]
pub struct Lacking {
    /// The unsupported family.
    pub family: Family,
    /// The requirement, as a noun phrase: "FUSE file systems".
    pub needs: String,
    /// Why the requirement is not met, and the remedy.
    pub why: String,
}
