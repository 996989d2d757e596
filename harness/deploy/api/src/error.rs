//! Backend errors, serializable so that agents can return them.

use serde::{Deserialize, Serialize};

use crate::UnsupportedFamily;

/// A backend failure. It is never attributed to the target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{words}")]
pub struct Error {
    /// The category of the failure.
    pub kind: ErrorKind,
    /// The message: the operation, its outcome and, if known, a remedy.
    pub words: String,
}

/// The category of a backend failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The process has exited.
    Gone,
    /// The host can't be reached any more.
    Lost,
    /// The operation was refused or failed.
    Failed,
}

impl Error {
    /// Creates an error of kind [`ErrorKind::Failed`].
    pub fn failed(message: impl ToString) -> Error {
        Error { kind: ErrorKind::Failed, words: message.to_string() }
    }

    /// Creates an error of kind [`ErrorKind::Gone`].
    pub fn gone(message: impl ToString) -> Error {
        Error { kind: ErrorKind::Gone, words: message.to_string() }
    }
}

impl From<UnsupportedFamily> for Error {
    fn from(unsupported: UnsupportedFamily) -> Error {
        Error::failed(unsupported)
    }
}
