//! Target adapters, which connect a target to the simulator, the runtime and the model checker.
//!
//! The harness sees every target as a [`TargetAdapter`]. [`Machines`] implements that trait for any
//! [`Protocol`](duress_target_api::Protocol). Targets whose nodes are external programs implement `ProgramAdapter`.
//!
//! | feature | adds |
//! |---|---|
//! | `runtime` | real processes: state machines on tokio, and external programs (Unix only) |
//! | `model-check` | exhaustive exploration with stateright |
#![warn(missing_docs)]

mod capabilities;
mod machines;
#[cfg(feature = "runtime")]
mod programs;

pub use capabilities::{MachineAdapter, NotModelCheckable, ScenarioTemplate, SimulatedTarget, TargetAdapter};
pub use machines::{Machines, OpaqueMachines};
#[cfg(feature = "runtime")]
pub use programs::{
    AdapterError, Administrator, ClientLauncher, ExitPolicy, HostAddresses, LineReader, LogObserver, MonitorLauncher,
    MonitorNotice, MonitorReport, NodeLauncher, NodePlacement, Program, ProgramAdapter,
};
