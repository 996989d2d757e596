//! Exit codes. They are the same as Jepsen's.

use std::process::ExitCode;

use duress_checker_api::Verdict;

/// The exit code of a usage error.
pub const USAGE: u8 = 255;

/// The exit code of an unknown verdict.
pub const UNKNOWN: u8 = 2;

/// The exit code of a verdict.
pub fn code_for(verdict: Verdict) -> ExitCode {
    ExitCode::from(match verdict {
        Verdict::Valid => 0,
        Verdict::Invalid => 1,
        Verdict::Unknown => UNKNOWN,
    })
}
