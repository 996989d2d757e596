//! Holds a client program between two of its requests, which only a simulator can do.
//!
//! A *gap* is the moment before a program uses the network again, when it has read a reply and awaits no other.

use serde::{Deserialize, Serialize};

/// A command about a process and all of its descendants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum RequestCommand {
    /// Starts to count the program's gaps.
    Watch {
        /// The gap at which all threads and clocks of the program stop, starting at 1.
        hold_at: Option<u32>,
    },
    /// Only reads the status, which outlasts the program.
    Inspect,
    /// Lets a held program continue. Its clocks go on from the time of the hold.
    Release,
}

/// The progress of a watched program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct RequestStatus {
    /// The number of gaps so far.
    pub gaps: u32,
    /// Whether the program is held now.
    pub is_held: bool,
    /// Whether the program has used a connection from before its hold, and found it closed or reset.
    pub has_lost_connection: bool,
}
