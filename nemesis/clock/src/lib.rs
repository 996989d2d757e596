//! Skews the clocks of running programs: static or dynamic, in any language, without a restart and
//! without a preloaded library.
//!
//! Programs read clocks through the vDSO, which the kernel maps into every process. This crate
//! redirects `clock_gettime`, `gettimeofday` and `time` there to a stub that gets the true time from
//! the kernel, applies the skew and counts the read. The count is the evidence that a fault took
//! effect.
//!
//! | change | effect |
//! |---|---|
//! | [`Change::Jump`] | the clock steps forward or back |
//! | [`Change::Rate`] | the clock runs fast or slow |
//! | [`Change::Strobe`] | the clock alternates between two offsets |
//! | [`Change::Freeze`] | the clock stands still |
//! | [`Change::Reset`] | the true time again |
//!
//! There are two ways to use it:
//!
//! - [`HostClock`] gives a group of processes one clock from their start. It covers all of their
//!   descendants, direct system calls and absolute deadlines. Runs use this.
//! - [`skew`], [`read`] and [`watch`] act on one process that is already running. The state is kept in
//!   that process, so any controller can reset it. Only vDSO reads are skewed: absolute deadlines
//!   expire on the true clock, and `exec` removes the skew.
//!
//! Relative timeouts, `CLOCK_MONOTONIC_RAW`, `CLOCK_TAI` and CPU-time clocks always stay true. Both
//! ways need permission to trace the processes. Linux on x86-64 and AArch64.
//!
//! [`ClockModel`] is the same arithmetic without any process, for simulated hosts.

mod data;
mod error;
mod host;
mod maps;
mod patch;
mod procfs;
mod stub;
mod tracee;
mod vdso;
mod watch;

pub use data::Clock;
pub use error::ClockError;
pub use host::model::ClockModel;
pub use host::{HostClock, supervise};
pub use patch::{Change, ClockState, Reading, process_tree, read, skew};
pub use watch::{ClockSamples, sample, watch};
