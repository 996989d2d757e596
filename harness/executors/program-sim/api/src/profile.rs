//! The instructions at which a hunt can preempt threads.

use serde::{Deserialize, Serialize};

/// An instruction through which a thread can affect others.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct SharedInstruction {
    /// Its name, as the fault `preempt` takes it.
    pub code: String,
    /// The function that contains it, if that has a name and a rebuild of the program would move it.
    pub function: Option<String>,
    /// Whether it is atomic, or is a call that leaves the program's own code. Otherwise it accesses shared memory.
    pub synchronizes: bool,
    /// Whether it belongs to the program, and not to the runtime or the standard library of its language.
    pub is_own: bool,
    /// The mean number of its first few executions that fell between the same two system calls. At least 1.
    pub repetitions: u32,
}
