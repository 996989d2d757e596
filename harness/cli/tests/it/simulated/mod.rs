//! Unmodified programs in the simulator.

mod debugging;
mod hunts;
mod machine;
mod disks;
mod network;
mod runtimes;
mod sandbox;
