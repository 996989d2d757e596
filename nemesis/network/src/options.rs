//! The settings of the switch.

use std::path::PathBuf;

/// The settings of a fabric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FabricOptions {
    /// The maximum total size of delayed frames on all links, in bytes. Excess frames are dropped and counted as
    /// [`overflowed`](crate::LinkCounters::overflowed).
    pub max_delayed_bytes: usize,
    /// The pcapng file that records every frame and its outcome. Large frames are truncated, and the file is limited to
    /// one gigabyte.
    pub capture: Option<PathBuf>,
}

impl Default for FabricOptions {
    /// A delay queue of 128 MiB, which is one second at 1 Gbit/s, and no capture.
    fn default() -> FabricOptions {
        FabricOptions { max_delayed_bytes: 128 << 20, capture: None }
    }
}
