//! Back ends whose nodes are elsewhere: in containers, in virtual machines, on hosts reached by SSH.
//!
//! They have one thing in common, and differ in little else: **a command whose standard input and output lead to an
//! agent**, which is this same program on the other side. `docker run -i …`, `ssh …` and a machine's serial port are
//! such commands.
//!
//! ```text
//!  outside               inside the sandbox                       elsewhere
//!  broker ── starts ──►  docker run -i … duress agent  ═══════►  agent, in a sandbox of its own
//!                        Line ◄──── messages ───────────────────►  ├ host n1: processes, clocks, disks
//!                         │ └ frames ► stand-in of n1 on the fabric └ frames of its interface
//!                        clients, fabric, probes, as ever
//! ```
//!
//! - The **agent** ([`agent`]) makes one host as the local back end does, and does to it what it is asked. When its
//!   controller is gone, so is everything that it has made.
//! - The **fabric** stays where the harness is: every frame between hosts crosses it, so all faults of links, their
//!   evidence and captures are those of the local back end.
//! - Unless hosts are to stay on their own network: then there is an agent for every host, those of clients here, and
//!   packets are filtered where they arrive ([`underlay`]).
//! - The **broker** is outside the sandbox, from where containers and networks can be reached.
//! - Each world is a [`World`](world::World): what it needs, and that command.
//!
//! A program that is carried elsewhere brings its libraries along ([`program`]), so it needs nothing there but a
//! kernel.

mod agent;
mod ask;
mod broker;
mod calls;
mod docker;
mod groups;
mod kernel_clocks;
mod line;
mod machine;
mod mishaps;
mod monitor;
mod program;
mod sidecar_logs;
mod site;
mod ssh;
mod stream;
mod underlay;
mod vm;
mod world;

use duress_deploy_api::Backend;

pub use agent::{again, agent};
pub use docker::{Leftover, image_starts, leftovers};
pub use machine::machine;

use world::Far;

/// All of them.
pub static BACKENDS: &[&dyn Backend] = &[&Far(docker::Docker), &Far(vm::Machines), &Far(ssh::Ssh)];
