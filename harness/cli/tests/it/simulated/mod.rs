//! Unmodified programs in the simulator.

mod debugging;
mod hunts;
mod machine;
mod disks;
mod runtimes;
mod sandbox;
