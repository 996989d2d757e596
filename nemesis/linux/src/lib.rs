//! The Linux interfaces that the fault injectors and the program simulator share, on x86-64 and AArch64.
#![cfg(target_os = "linux")]
#![expect(unsafe_code, reason = "raw system calls")]

pub mod notify;
pub mod procfs;
pub mod ptrace;
pub mod remote;
pub mod seccomp;

pub use nix::errno::Errno;
