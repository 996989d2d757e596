//! The error of the tools.

use std::io;
use std::path::PathBuf;

use duress_engine::Failure;

/// An error that prevented a tool from producing a result.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ToolError {
    /// The input is invalid, or the harness failed.
    #[error(transparent)]
    Failure(#[from] Failure),
    /// The file at this path cannot be read.
    #[error("cannot read {}", .0.display())]
    Read(PathBuf, #[source] io::Error),
    /// The file at this path cannot be written.
    #[error("cannot write {}", .0.display())]
    Write(PathBuf, #[source] io::Error),
}

impl From<ToolError> for Failure {
    fn from(error: ToolError) -> Failure {
        match error {
            ToolError::Failure(failure) => failure,
            ToolError::Read(_, ref source) | ToolError::Write(_, ref source) => {
                Failure::infrastructure(&error.to_string(), source)
            }
        }
    }
}
