//! Fault families, and the error for a family that a backend does not support.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A group of faults that need the same backend capability.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum FaultFamily {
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

impl FaultFamily {
    /// All families.
    pub const ALL: [FaultFamily; 5] =
        [FaultFamily::Links, FaultFamily::Frames, FaultFamily::Processes, FaultFamily::Clocks, FaultFamily::Disks];
}

impl fmt::Display for FaultFamily {
    /// A plural noun that fits after "faults on".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FaultFamily::Links => "links",
            FaultFamily::Frames => "frames",
            FaultFamily::Processes => "processes",
            FaultFamily::Clocks => "clocks",
            FaultFamily::Disks => "disks",
        })
    }
}

/// A backend does not support a fault family, in this environment or at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("faults on {family} need {needs}: {why}")]
pub struct UnsupportedFamily {
    /// The unsupported family.
    pub family: FaultFamily,
    /// The requirement, as a noun phrase: "FUSE file systems".
    pub needs: String,
    /// Why the requirement is not met, and the remedy.
    pub why: String,
}
