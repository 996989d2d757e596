//! The `sim` backend for unmodified programs: a whole real run, executed deterministically in virtual time.
//!
//! [`Simulator`] enters a [`sandbox`] and starts the supervisor there, whose first traced process is the ordinary
//! controller. Nodes and clients are its descendants. The controller's deployment injects and measures faults
//! through control calls to the supervisor's subsystems.
//!
//! On other architectures than x86-64, the backend refuses every run.

mod backend;
#[cfg(target_arch = "x86_64")]
mod backtrace;
#[cfg(target_arch = "x86_64")]
mod coverage;
#[cfg(target_arch = "x86_64")]
mod debug;
#[cfg(target_arch = "x86_64")]
mod deployment;
#[cfg(target_arch = "x86_64")]
mod loaded_files;
#[cfg(target_arch = "x86_64")]
mod locks;
#[cfg(target_arch = "x86_64")]
mod logs;
#[cfg(target_arch = "x86_64")]
mod lookups;
#[cfg(target_arch = "x86_64")]
mod origin;
#[cfg(target_arch = "x86_64")]
mod output_hash;
#[cfg(target_arch = "x86_64")]
mod output_limit;
#[cfg(target_arch = "x86_64")]
mod place;
#[cfg(target_arch = "x86_64")]
mod preemptions;
mod process;
#[cfg(target_arch = "x86_64")]
mod process_control;
#[cfg(target_arch = "x86_64")]
mod profiler;
#[cfg(target_arch = "x86_64")]
mod progress;
mod project;
#[cfg(target_arch = "x86_64")]
mod recorder;
#[cfg(target_arch = "x86_64")]
mod requests;
pub mod sandbox;
#[cfg(target_arch = "x86_64")]
mod side_effects;
#[cfg_attr(not(target_arch = "x86_64"), path = "unsupported.rs")]
mod simulation;
#[cfg(target_arch = "x86_64")]
mod storm_watch;
#[cfg(target_arch = "x86_64")]
mod traps;

pub use backend::Simulator;
pub use simulation::simulate;
