//! Simulated runs of the bundled key-value service.

mod determinism;
mod disks;
mod end_to_end;
mod links;
mod pinned_traces;
mod processes;
mod schedules;
mod steering;
mod support;
