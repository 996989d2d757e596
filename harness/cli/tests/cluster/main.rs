//! The real binary on real clusters: the stories it ships, and what users and machines do to it.

mod builtin_clients;
mod clock_faults;
mod clocks;
mod compose;
mod configs;
mod conformance;
mod disk_faults;
mod disks;
mod keep;
mod kinds;
mod maelstrom;
mod network;
mod processes;
mod programs;
mod rechecking;
mod replay;
mod robust;
mod safety;
mod stored;
mod stories;
mod support;
mod systems;
mod verdicts;
mod worlds;
