//! The settings of the switch.

use std::path::PathBuf;

/// How a fabric is set up beyond its ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Options {
    /// Bytes that delays may hold back at once, over all links. What comes on top is dropped and
    /// counted as [`overflowed`](crate::Counters::overflowed).
    pub held_limit: usize,
    /// Where to write every frame, and what became of it, as a pcapng file. Of large frames the
    /// start is kept, and of files the first gigabyte.
    pub capture: Option<PathBuf>,
}

impl Default for Options {
    /// 128 MiB, one second of a gigabit, may be held back; nothing is captured.
    fn default() -> Options {
        Options { held_limit: 128 << 20, capture: None }
    }
}
