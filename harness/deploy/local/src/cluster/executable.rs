//! The path and name under which this program starts itself.

use std::ffi::OsString;

/// The running executable, even if its file has been replaced.
pub(super) const THIS_PROGRAM: &str = "/proc/self/exe";

/// The name under which this program was started.
pub(super) fn program_name() -> OsString {
    std::env::args_os().next().unwrap_or_else(|| "duress".into())
}
