//! The error type of every fallible operation.

use std::process::ExitCode;

use thiserror::Error;

use crate::exit::{UNKNOWN, USAGE};

/// An error that prevented an operation from producing a verdict.
#[derive(Debug, Error)]
pub enum Failure {
    /// The harness or the infrastructure failed: exit code 254.
    #[error("{0}")]
    Infrastructure(String),
    /// The arguments or the configuration are invalid: exit code 255.
    #[error("{0}")]
    Usage(String),
    /// The operation was interrupted before a verdict: exit code 2.
    #[error("{0}")]
    Interrupted(String),
}

impl Failure {
    /// A usage error with the message of `error`.
    pub fn usage(error: impl std::fmt::Display) -> Failure {
        Failure::Usage(error.to_string())
    }

    /// The exit code of this error.
    pub fn code(&self) -> ExitCode {
        ExitCode::from(self.number())
    }

    /// The exit code as a number.
    pub fn number(&self) -> u8 {
        match self {
            Failure::Infrastructure(_) => 254,
            Failure::Usage(_) => USAGE,
            Failure::Interrupted(_) => UNKNOWN,
        }
    }

    /// The error's kind in JSON output.
    pub fn kind(&self) -> &'static str {
        match self {
            Failure::Infrastructure(_) => "infrastructure",
            Failure::Usage(_) => "usage",
            Failure::Interrupted(_) => "interrupted",
        }
    }

    /// An infrastructure failure, from the failed action and its cause.
    pub fn infrastructure(context: &str, error: impl std::fmt::Display) -> Failure {
        Failure::Infrastructure(format!("{context}: {error}"))
    }
}

#[cfg(feature = "check")]
impl From<duress_check::Error> for Failure {
    fn from(error: duress_check::Error) -> Failure {
        match error {
            duress_check::Error::Usage(message) => Failure::Usage(message),
            other => Failure::Infrastructure(other.to_string()),
        }
    }
}
