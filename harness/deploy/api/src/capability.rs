//! Families of faults, and what it means that a back end lacks one.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Faults that need the same of a back end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Family {
    /// Links between hosts that are cut or lose some of what is sent.
    Links,
    /// What takes a network of the harness's own: frames that are late, damaged or there twice, and hosts' addresses.
    Frames,
    /// Processes that are killed, stopped, slowed and limited.
    Processes,
    /// What processes are told of the time.
    Clocks,
    /// The file systems under data directories.
    Disks,
}

impl Family {
    /// Every one.
    pub const ALL: [Family; 5] = [Family::Links, Family::Frames, Family::Processes, Family::Clocks, Family::Disks];
}

impl fmt::Display for Family {
    /// As it reads after "faults of".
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

/// That a back end doesn't have a family of faults, here or at all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("faults of {family} need {needs}: {why}")]
pub struct Lacking {
    /// Which one.
    pub family: Family,
    /// What it takes, as it reads after "need": "FUSE file systems".
    pub needs: String,
    /// Why it isn't there, and what to do about it.
    pub why: String,
}
