//! Spreads a hunt, a suite or a matrix over many machines: [`shards`] splits the work and merges the results, and
//! [`batch`] submits the shards to Slurm or Kubernetes.

pub mod batch;
pub mod shards;
