//! The history of a run: operations, faults and node observations in a single order.
//!
//! This module is independent of how histories are produced and checked. A history is a sequence of [`Event`]s. The
//! storage format, [`jsonl`], stays readable up to the last complete line after a crash. `duress-formats` reads the
//! histories of other tools.

pub mod admin;
#[doc(hidden)]
pub mod commands;
pub mod conventions;
mod event;
#[doc(hidden)]
pub mod exits;
pub mod fault_details;
mod format;
mod imported;
pub mod jsonl;
pub mod marks;
pub mod observed;
mod op;
mod operation;
pub mod packed;
mod pairing;
#[doc(hidden)]
pub mod recovery;
pub mod registers;
pub mod reply_fields;
pub mod syntax;
pub mod transactions;
mod typed_fact;
mod value;

pub use event::{
    Client, Completion, Event, EventKind, Evidence, Fact, FaultEvent, Header, Invocation, NodeReport, Outcome, Phase,
    Sample, Stage, kills, takes_down,
};
pub use format::Format;
pub use imported::{ConvertedEvents, ImportMetadata, ImportNote, Imported, NemesisEntry, ProcessName};
pub use op::{Function, Op, OpRef, PROBE_KEY_PREFIX, Process};
pub use operation::{Conventions, FailureSemantics, KnownEffect, Moment, NilRead, Operation, OperationRef};
pub use pairing::{Malformed, operations};
#[doc(hidden)]
pub use typed_fact::TypedFact;
pub use value::Value;

/// The name of a host: a node (`n1`) or a client host (`c1`).
pub type Host = smol_str::SmolStr;

/// Nanoseconds since the run began, on the harness's monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Time(pub u64);

impl Time {
    /// The time as a duration since the run began.
    pub fn duration(self) -> std::time::Duration {
        std::time::Duration::from_nanos(self.0)
    }

    /// The time in seconds.
    pub fn seconds(self) -> f64 {
        self.0 as f64 / 1e9
    }
}

impl From<std::time::Duration> for Time {
    /// Saturates after 584 years.
    fn from(duration: std::time::Duration) -> Self {
        Time(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }
}

impl std::fmt::Display for Time {
    /// Seconds to the millisecond, as in `12.345s`; the precision can be given.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:.*}s", f.precision().unwrap_or(3), self.seconds())
    }
}
