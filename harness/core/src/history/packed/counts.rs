//! The size of a history.

/// The size of a history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counts {
    /// All operations.
    pub operations: usize,
    /// Operations that succeeded.
    pub ok: usize,
    /// Operations that failed.
    pub failed: usize,
    /// Distinct processes.
    pub processes: usize,
    /// Distinct keys of operations. Keys inside transactions are not counted.
    pub keys: usize,
}

impl Counts {
    #[doc(hidden)]
    pub fn new(operations: usize, ok: usize, failed: usize, processes: usize, keys: usize) -> Counts {
        Counts { operations, ok, failed, processes, keys }
    }
}
