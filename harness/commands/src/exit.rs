//! Exit codes, and the errors that have one of their own.

use std::process::ExitCode;

use duress_checkers::Verdict;
use thiserror::Error;

/// The exit code of a command line that asks for what can't be.
pub(crate) const USAGE: u8 = 255;
/// The exit code where nothing is known.
pub(crate) const UNKNOWN: u8 = 2;

/// Why a command could not do its work.
#[derive(Debug, Error)]
pub(crate) enum Failure {
    /// The harness or the infrastructure failed: exit code 254.
    #[error("{0}")]
    Infrastructure(String),
    /// The user asked for something that can't be: exit code 255.
    #[error("{0}")]
    Usage(String),
    /// Somebody ended it before there was a verdict: exit code 2, as nothing is known.
    #[error("{0}")]
    Interrupted(String),
}

impl Failure {
    pub(crate) fn code(&self) -> ExitCode {
        ExitCode::from(self.number())
    }

    pub(crate) fn number(&self) -> u8 {
        match self {
            Failure::Infrastructure(_) => 254,
            Failure::Usage(_) => USAGE,
            Failure::Interrupted(_) => UNKNOWN,
        }
    }

    /// Which kind it is, for programs.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Failure::Infrastructure(_) => "infrastructure",
            Failure::Usage(_) => "usage",
            Failure::Interrupted(_) => "interrupted",
        }
    }

    /// An infrastructure failure in words: what was tried, and what the system said.
    pub(crate) fn infrastructure(tried: &str, error: impl std::fmt::Display) -> Failure {
        Failure::Infrastructure(format!("{tried}: {error}"))
    }
}

/// The exit code of a verdict.
pub(crate) fn of(verdict: Verdict) -> ExitCode {
    ExitCode::from(match verdict {
        Verdict::Valid => 0,
        Verdict::Invalid => 1,
        Verdict::Unknown => UNKNOWN,
    })
}
