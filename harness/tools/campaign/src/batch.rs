//! Runs the shards of a command on a batch engine: as a Slurm array job, or as a Kubernetes Indexed Job.
//!
//! The engine schedules and retries the shards, and Duress talks to it only through its own client programs. The shards
//! write to a shared directory, the [`Campaign`]. Whether a shard is done follows from its result file there, because
//! engines forget finished jobs.

mod campaign;
mod client;
mod job;
mod kubernetes;
mod plan;
mod slurm;

pub use campaign::{Campaign, Record, Status};
pub use job::{BatchEngine, EngineKind, Job, Queue, Reply, USAGE_EXIT_CODE};
pub use kubernetes::{Kubernetes, PodOptions};
pub use plan::{Preflight, Resources};
pub use slurm::Slurm;
