//! Runs unmodified programs one thread at a time, in virtual time.
//!
//! A seccomp filter stops every system call that could block or reveal the real world, and the supervisor handles the
//! stop through ptrace. Exactly one traced thread runs at any moment, and the seed picks the next. A call that would
//! block leaves its thread *parked* at the stop. When all threads are parked, time jumps to the next deadline.
//!
//! This crate simulates threads, processes, signals and futexes. Clocks, I/O, the network and disks are
//! [`Subsystem`]s that the caller passes to [`run`]. The crate is empty except on x86-64 Linux.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod call;
mod config;
mod context;
pub mod control;
mod filter;
mod launch;
mod names;
mod plain;
mod procfs;
mod subsystem;
mod supervisor;
mod switching;
mod sys;

pub use call::{Call, Errno, Host, HostClocks, Interrupt, Nanos, Outcome, Pid, Rule, Tid, Wait, Wake};
pub use config::{Config, End, Report};
pub use context::Context;
pub use names::syscall_name;
pub use plain::Plain;
pub use subsystem::Subsystem;
pub use supervisor::run;
