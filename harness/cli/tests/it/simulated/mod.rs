//! Unmodified programs in the simulator.

mod aiming;
mod applications;
mod commands;
mod conformance;
mod coverage;
mod crashes;
mod debugging;
mod disks;
mod failures;
mod findings;
mod gdb;
mod hunts;
mod images;
mod invariants;
mod isolation;
mod logs;
mod machine;
mod network;
mod recovery;
mod restarts;
mod runtimes;
mod sandbox;
mod search;
mod self_tests;
mod storage;
mod templates;
