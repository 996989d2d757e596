//! The data that outlives a run.

use std::any::Any;
use std::sync::Arc;

/// The data that is kept of a run that is not valid.
#[derive(Clone, Debug, Default)]
pub enum KeptRun {
    /// Only its case.
    #[default]
    Nothing,
    /// The run in its executor's own type. A nondeterministic target may never produce it again.
    InMemory(Arc<dyn Any + Send + Sync>),
    /// A run directory within the hunt's.
    Directory {
        name: String,
        /// Whether it still has the nodes' data.
        has_data: bool,
    },
}

impl KeptRun {
    /// The run in memory, if it has this type.
    pub fn get<T: Any>(&self) -> Option<&T> {
        match self {
            KeptRun::InMemory(run) => run.downcast_ref(),
            _ => None,
        }
    }
}
