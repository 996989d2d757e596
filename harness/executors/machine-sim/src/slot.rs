//! Client slots and their pending operations.

use duress_core::history::Op;
use duress_lifecycle::Session;
use duress_target_api::client::Call;
use smol_str::SmolStr;

use crate::erased::ValueHandle;

/// The purpose of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SlotPurpose {
    /// Performs the generator's operations.
    Workload,
    /// Probes whether a node serves.
    Probe { answered: bool },
    /// Performs a final read.
    Final,
    /// Performs the closing self-test.
    SelfTest,
    /// Requests the membership changes of a node. Its operations are not recorded.
    Membership { node: u16 },
}

/// A client process with its session and pending operation.
#[derive(Clone, Debug)]
pub(crate) struct ClientSlot {
    pub(crate) purpose: SlotPurpose,
    pub(crate) session: Session,
    /// The number of operations invoked so far.
    pub(crate) operations: u64,
    /// The current attempt. Inputs for earlier attempts are ignored.
    pub(crate) attempt: u32,
    pub(crate) pending: Option<PendingOperation>,
    /// The attempt's deadline on the host's clock. `timeout_at` is the same in true time, and `alarm_at` is the time of
    /// the scheduled timeout event.
    pub(crate) deadline: u64,
    pub(crate) timeout_at: u64,
    pub(crate) alarm_at: Option<u64>,
    pub(crate) last_error: SmolStr,
}

/// An operation in progress.
#[derive(Clone, Debug)]
pub(crate) struct PendingOperation {
    pub(crate) op: Op,
    pub(crate) invoked: u64,
    /// When the client host began, by its own clock.
    pub(crate) begun: u64,
    pub(crate) call: Option<Call>,
    /// The request; every attempt sends a copy.
    pub(crate) request: Option<ValueHandle>,
    /// The node and incarnation that the current attempt is connected to, if any.
    pub(crate) peer: Option<(usize, u32)>,
    /// Whether a response is awaited.
    pub(crate) waiting: bool,
}
