//! Stopping a real run from another thread.

/// A handle to a real run.
pub trait Interrupt: Send + Sync {
    /// Asks the run to stop. The first call shuts the cluster down gracefully, and later calls kill it.
    fn interrupt(&self) -> Interruption;
}

/// The effect of [`Interrupt::interrupt`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interruption {
    /// The run heals its faults and shuts down.
    Stopping,
    /// The cluster was killed.
    Killed,
    /// No effect: the cluster is down, and its history is being checked.
    Checking,
    /// No effect: the run has finished.
    Finished,
}
