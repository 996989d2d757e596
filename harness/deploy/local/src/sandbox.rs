//! The sandbox: new user, mount, PID, network, UTS and IPC namespaces that end with their first process, so that
//! nothing created inside outlives a run.
//!
//! Three processes take part:
//!
//! - The *outer process* is started by the user. It calls [`enter`], forwards signals and waits.
//! - *Init* is this program re-executed as PID 1 of the new namespace. It reaps orphans, forwards signals and watches
//!   its *lifeline*, a socket to the outer process.
//! - The *inner process*, PID 2, is forked from init by [`prepare_inside`] and does the work. It inherits no orphans,
//!   so `std::process` works normally.
//!
//! If the outer process dies, both the parent-death signal (prctl(2)) and EOF on the lifeline terminate init. Init also
//! exits when the inner process does. The kernel then kills every process in the PID namespace, which releases the
//! namespaces, mounts and interfaces (pid_namespaces(7)).

mod enter;
mod init;
pub(crate) mod namespaces;

pub use enter::{SandboxProcess, enter};
pub use init::{interrupted, prepare_inside};

pub(crate) use enter::GO;

/// The descriptor on which init inherits its lifeline. Control channels use the same number, so the inner process keeps
/// it reserved.
const LIFELINE: i32 = 3;

/// The exit code for a harness or infrastructure failure, as in Jepsen.
const INFRASTRUCTURE: i32 = 254;
