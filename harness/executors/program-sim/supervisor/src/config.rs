//! The input and the result of a simulation.

use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;
use std::time::Duration;

use crate::Nanos;

/// The first process of a simulation, and the simulation's limits.
#[derive(Debug)]
pub struct Config {
    /// The executable. `PATH` is not searched.
    pub program: PathBuf,
    /// The arguments after the program's name.
    pub args: Vec<OsString>,
    /// The complete environment.
    pub env: Vec<(OsString, OsString)>,
    /// The source of every random decision.
    pub seed: u64,
    /// The number of CPUs that each host reports, from 1 to 64.
    pub cpus: u32,
    /// Receives one line per stop. Equal runs write equal lines, up to the ` # ` that starts a comment.
    pub trace: Option<File>,
    /// The virtual time at which the simulation aborts.
    pub time_limit: Option<Nanos>,
    /// The CPU time that a thread may use between two stops before the simulation aborts.
    pub spin_limit: Duration,
    /// The number of stops by which each host may exceed a total of 200,000 per virtual second without an abort.
    pub stop_burst: u64,
    /// Whether calls may run inside the programs. The run is the same without the shim, but slower, and no program can
    /// overwrite the kernel. A [`trace`](Self::trace) turns the shim off.
    pub shim: bool,
}

impl Config {
    /// Runs `program` with seed 0, no arguments and an empty environment.
    pub fn new(program: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            args: Vec::new(),
            env: Vec::new(),
            seed: 0,
            cpus: 1,
            trace: None,
            time_limit: None,
            spin_limit: Duration::from_secs(20),
            stop_burst: 1_000_000,
            shim: true,
        }
    }
}

/// The reason why a simulation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The first process exited with this `wait` status.
    Exited(i32),
    /// A subsystem called [`Context::halt`](crate::Context::halt).
    Halted,
    /// The simulation could not continue, so its result is unknown.
    Aborted(duress_program_sim_api::Abort),
}

/// The summary of a finished simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The reason why the simulation ended.
    pub end: End,
    /// A hash of every stop's thread, time, call, instruction and stack pointers, and simulated result.
    pub stop_hash: u64,
    /// A hash of every message's time, hosts and bytes.
    pub message_hash: u64,
    /// The number of stops.
    pub stops: u64,
    /// The number of those that were calls in the shim.
    pub shim_calls: u64,
    /// The number of messages.
    pub messages: u64,
    /// The number of those that the kernel has delivered without the supervisor.
    pub direct_messages: u64,
    /// The number of calls that the shim has passed to disks without FUSE.
    pub direct_disk_calls: u64,
    /// The virtual time at the end.
    pub virtual_time: Nanos,
    /// The calls that have failed because the simulator lacks a feature.
    pub refusals: duress_program_sim_api::Refusals,
}
