//! The events of a run at which a hunt can aim faults.

use serde::{Deserialize, Serialize};

/// A list of [`TimelineEntry`] as JSON, in the order of time.
pub const TIMELINE_FILE: &str = "timeline.json";

/// An event on a host.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct TimelineEntry {
    /// The time in nanoseconds, on the clock of the history.
    pub at_ns: u64,
    /// The name of the host.
    pub host: String,
    /// The event.
    pub event: TimelineEvent,
    /// The call site of a disk operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<u8>,
}

/// The observable actions of a program.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum TimelineEvent {
    /// It logged a line that starts with this text.
    Log(String),
    /// It began to sync the file or directory with this name.
    Sync(String),
    /// It began to write to the file with this name.
    Write(String),
    /// It began to give a file this name.
    Rename(String),
    /// A packet with its data arrived at another host.
    Message {
        /// The receiving host.
        to: String,
        /// The ports of the sender and of the receiver.
        ports: (u16, u16),
        /// The size of the data.
        bytes: usize,
    },
}
