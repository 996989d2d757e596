//! Tests of the workloads, in one binary.

mod client;
mod failure_detection;
mod standard;
mod watch;
