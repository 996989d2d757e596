//! The violations that the test cluster and its checks detect.

/// The property that a run violated.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    /// A node responded twice, or without a request.
    UnsolicitedResponse,
    /// Two nodes, or two incarnations of one, led in the same term.
    TwoLeaders,
    /// Two nodes had different states at the same index.
    Divergence,
    /// A message failed the test's [`MessageCheck`](super::MessageCheck).
    IllegalMessage,
    NotLinearizable,
    /// The leases of two clients overlapped.
    TwoHolders,
    /// A fencing token did not exceed an earlier one.
    StaleToken,
    /// The cluster did not settle after all faults were healed.
    NoRecovery,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Violation {
    pub kind: Kind,
    pub description: String,
}

impl Violation {
    pub(crate) fn new(kind: Kind, description: String) -> Violation {
        Violation { kind, description }
    }
}
