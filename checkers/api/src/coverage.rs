//! How much of its input a checker examined. A `valid` verdict covers only that much.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The measure of checkers that examine the operations of a history.
pub const OPERATIONS: &str = "operations checked";

/// One measure of coverage, such as "80 of 100 keys read back".
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Coverage {
    /// The unit and what was done with it, in lower case: "keys read back".
    pub label: String,
    /// The number examined. Invariant: `examined <= total`.
    pub examined: usize,
    /// The total number.
    pub total: usize,
}

impl Coverage {
    /// Whether everything was examined.
    pub fn is_complete(&self) -> bool {
        self.examined == self.total
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} {}", self.examined, self.total, self.label)
    }
}
