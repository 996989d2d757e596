//! Client slots and their pending operations.

use duress_core::history::Op;
use duress_lifecycle::Session;
use duress_target_api::client::Call;
use smol_str::SmolStr;

use crate::erased::Held;

/// The purpose of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Performs the generator's operations.
    Slot,
    /// Probes whether a node serves.
    Probe { answered: bool },
    /// Performs a final read.
    Final,
}

/// A client process with its session and pending operation.
#[derive(Debug)]
pub(crate) struct Seat {
    pub(crate) purpose: Purpose,
    pub(crate) session: Session,
    /// The number of operations invoked so far.
    pub(crate) operations: u64,
    /// The current attempt. Inputs for earlier attempts are ignored.
    pub(crate) attempt: u32,
    pub(crate) doing: Option<Doing>,
    /// The attempt's deadline on the host's clock. `timeout_at` is the same in true time, and `alarm_at` is the time of
    /// the scheduled timeout event.
    pub(crate) deadline: u64,
    pub(crate) timeout_at: u64,
    pub(crate) alarm_at: Option<u64>,
    pub(crate) last_error: SmolStr,
}

/// An operation in progress.
#[derive(Debug)]
pub(crate) struct Doing {
    pub(crate) op: Op,
    pub(crate) invoked: u64,
    /// When the client host began, by its own clock.
    pub(crate) begun: u64,
    pub(crate) call: Option<Call>,
    /// The request; every attempt sends a copy.
    pub(crate) request: Option<Held>,
    /// The node and incarnation that the current attempt is connected to, if any.
    pub(crate) asked: Option<(usize, u32)>,
    /// Whether a response is awaited.
    pub(crate) waiting: bool,
}
