//! Runs unmodified programs one thread at a time, in virtual time.
//!
//! A seccomp filter stops every system call that could block or reveal the real world, and the supervisor handles the
//! stop through ptrace. The [`Kernel`] sees each call first, and decides which thread runs. Where it handles calls
//! repeatedly, the supervisor patches the program so that they run in the [shim](duress_kernel::shim), without a stop.
//!
//! This crate simulates processes and signals, and connects the kernel to real files. Timers, files, the network and
//! disks are [`Subsystem`]s that the caller passes to [`run`]. The crate is empty except on x86-64 Linux.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

mod config;
mod context;
pub mod control;
mod filter;
mod launch;
mod names;
mod rule;
mod shared;
mod subsystem;
mod supervisor;
mod switching;
mod sys;

pub use config::{Config, End, Report};
pub use context::{Context, HostClocks, Pause, is_simulator_memory};
pub use duress_kernel::{
    Access, Call, Errno, FileId, Host, Interrupt, Kernel, Nanos, Outcome, Pid, Plain, Tid, Wait, Wake,
};
use duress_linux::procfs;
pub use names::syscall_name;
pub use rule::Rule;
pub use shared::SharedDiskQueue;
pub use subsystem::{Emulated, Subsystem};
pub use supervisor::run;
pub use switching::share_traps;
pub use sys::{Identity, control_messages};
