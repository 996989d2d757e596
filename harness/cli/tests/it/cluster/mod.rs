//! Tests on real clusters. They mostly wait, so several run at a time.

mod backends;
mod builtin_clients;
mod clock_faults;
mod conformance;
mod disk_faults;
mod disk_semantics;
mod docs;
mod examples;
mod exclusive;
mod exec_target;
mod fault_kinds;
mod host_clocks;
mod interrupts;
mod maelstrom;
mod network_faults;
mod operate;
mod overlapping_faults;
mod replay;
mod stored_runs;
mod systems;
mod verdicts;
