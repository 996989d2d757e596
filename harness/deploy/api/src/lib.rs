//! What a back end is: where a target's hosts come from, processes on them, and families of harm.
//!
//! A run is driven over these traits and knows no other name of whoever is behind them.
//!
//! - A [`Backend`] says what it has and what it [lacks](Backend::lacks), runs the harness where hosts
//!   can be had ([`enter`](Backend::enter)), and makes hosts there ([`up`](Backend::up)).
//! - A [`Site`] is those hosts: it starts [processes](Process) on them, and offers harm of
//!   [links](links::Links), [clocks](clocks::Clocks) and [disks](disks::Disks). Harm of processes is
//!   done to the [`Process`] itself.
//! - Each family *applies*, *undoes* and *measures*. It holds no view of faults: what several of them
//!   amount to is the caller's business, who says what shall hold from now on and asks what does.
//!
//! **Plain data in, plain data out**, so that all of it can be carried over a protocol to an agent on
//! a far host: hosts are named, processes have numbers, rules and figures can be serialized. The one
//! descriptor is the control channel, whose bytes whoever is in between passes on.
//!
//! **Calls block** until what they ask is done and seen. None may block for long while holding
//! something that another call needs: a process is killed while somebody watches it.
//!
//! This crate knows nothing of targets, faults' schedules or evidence; it is words and traits, and
//! does nothing itself.

mod backend;
mod capability;
pub mod clocks;
mod deployment;
pub mod disks;
mod error;
mod hosts;
pub mod links;
mod process;

use smol_str::SmolStr;

pub use backend::{Backend, Inside, Options};
pub use capability::{Family, Lacking};
pub use deployment::{Captured, Machines, Site};
pub use error::{Error, ErrorKind};
pub use hosts::{HostSpec, Image, Network, Places, Size};
pub use process::{Exit, Knocked, Process, ProcessId, ProcessSpec, ProcessState, Resource, Slowness, Watched};

/// A host's name.
pub type Host = SmolStr;
