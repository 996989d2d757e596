//! The parts of Linux that the supervisor emulates for simulated programs.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

pub mod disk;
pub mod network;
pub mod syscalls;
