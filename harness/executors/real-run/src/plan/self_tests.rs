//! The plans of the workloads' self-tests.

use std::time::Duration;

use duress_lifecycle::TestedObject;

/// The self-test of one workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SelfTest {
    /// Tries all operations of a register.
    Register(RegisterTest),
    /// Contends for a lock with this lease. If the flag is set, a grant must have a fencing token.
    Lock(Duration, bool),
    /// Reads the key of a lease with this time to live. If the flag is set, `attach` creates the key.
    Lease(Duration, bool),
    /// Performs the workload's first update, and reads its effect back.
    FirstUpdate(UpdateTest),
}

/// Which operations the test of a register covers: always a write and a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegisterTest {
    /// Also test a compare-and-set that must succeed and one that must fail.
    pub cas: bool,
    /// Also test a deletion.
    pub delete: bool,
    /// Whether the target is known to accept writes to any key. If not, a refused write skips the test.
    pub any_key: bool,
}

/// How a workload's first update is tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UpdateTest {
    /// A slot of the workload.
    pub slot: usize,
    /// The kind of object that the workload changes.
    pub object: TestedObject,
    /// How long the effect may take to show.
    pub max_lag: Duration,
    /// Whether a list may hold elements from before the run.
    pub may_have_elements: bool,
    /// Whether any unsuccessful test ends the run. If not, the run continues after errors that may pass.
    pub must_succeed: bool,
}
