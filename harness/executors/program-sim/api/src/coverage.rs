//! The basic blocks that the native programs of a hunt's nodes have reached.

use serde::{Deserialize, Serialize};

/// The extension of the large files in a coverage directory. They may be deleted while no run uses the directory.
pub const PATCHED_CODE_EXTENSION: &str = "text";

/// The coverage of one run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct BlockCoverage {
    /// The blocks that no earlier run with the same directory had reached, in the order of time. At most 256 bursts.
    pub bursts: Vec<BlockBurst>,
    /// The number of blocks that all runs with the directory had reached when this one ended.
    pub reached: u64,
    /// The number of blocks in the programs and libraries that those runs had loaded.
    pub known: u64,
}

/// New blocks that one host reached within a few milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct BlockBurst {
    /// The time of the first block, in nanoseconds on the clock of the history.
    pub at_ns: u64,
    /// The number of blocks.
    pub blocks: u32,
    /// A hash of the first block's file and position.
    pub first: u64,
    /// The name of the host. It is empty in the journals of releases that did not record it.
    #[serde(default)]
    pub host: String,
    /// The first block, as the trigger `enters` names it. `None` if that trigger cannot wait for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
}
