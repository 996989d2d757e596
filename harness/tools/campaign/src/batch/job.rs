//! The job that a campaign submits, and the operations of a batch engine.

use std::collections::BTreeSet;
use std::fmt;

use duress_engine::Failure;
use serde::{Deserialize, Serialize};

/// The exit code of a usage error in a shard, `EX_USAGE` of sysexits.h. The usual 255 is ambiguous: containerd reports
/// it for the containers of a node that has rebooted, and those must be retried.
pub const USAGE_EXIT_CODE: u8 = 64;

/// A job with one task per shard.
///
/// A task exits with 0 once its shard is finished, whatever the verdict. It is retried after any other exit code except
/// [`USAGE_EXIT_CODE`], after a signal, and after the loss of its node.
#[derive(Debug)]
pub struct Job {
    /// The name that identifies the job: `duress-` and hexadecimal digits.
    pub name: String,
    /// The program and the arguments of each task, without `--shard`.
    pub command: Vec<String>,
    /// The arguments that follow `--shard`: none, or `--` and a project's test command.
    pub trailing: Vec<String>,
    /// The absolute working directory of the tasks.
    pub working_directory: String,
    /// The absolute directory for the output of the tasks, unless the engine stores it.
    pub log_directory: String,
    /// The number of tasks.
    pub shards: u32,
    /// The maximum number of tasks at a time.
    pub parallelism: u32,
    /// The number of CPUs of each task.
    pub cpus: u16,
    /// The memory of each task, in bytes.
    pub memory: Option<u64>,
    /// The maximum number of retries of each task.
    pub retries: u32,
}

/// The tasks of a job that have not ended.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Queue {
    /// The indexes of the shards that are running or waiting, starting at 1.
    pub active: BTreeSet<u32>,
    /// The number of those that are running.
    pub running: u32,
}

/// The output of a client program that has succeeded.
#[derive(Debug)]
#[non_exhaustive]
pub struct Reply {
    /// The standard output.
    pub output: String,
    /// The standard error. It may be the only sign that an accepted job will never start.
    pub warnings: String,
}

/// A system that schedules and retries jobs.
pub trait BatchEngine {
    /// The script or manifest of a job.
    fn definition(&self, job: &Job) -> Result<String, Failure>;
    /// Submits a definition, and returns the engine's reply.
    fn submit(&self, definition: &str) -> Result<Reply, Failure>;
    /// The tasks of the job with this name and number of shards. An unknown job has none.
    fn queue(&self, name: &str, shards: u32) -> Result<Queue, Failure>;
    /// Ends all tasks of the job with this name.
    fn cancel(&self, name: &str) -> Result<(), Failure>;
}

/// The supported engines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum EngineKind {
    Slurm,
    Kubernetes,
}

impl fmt::Display for EngineKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EngineKind::Slurm => "slurm",
            EngineKind::Kubernetes => "kubernetes",
        })
    }
}
