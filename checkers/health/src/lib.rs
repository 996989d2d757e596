//! Checkers that apply to any workload: whether faults were verified, nodes crashed or logged failures, and enough
//! operations succeeded.

mod action_table;
pub mod antithesis;
mod availability;
pub mod commands;
mod crash_loops;
pub mod crashes;
pub mod excused_exits;
pub mod faults;
pub mod final_checks;
mod frequent_errors;
pub mod generator;
pub mod liveness;
mod load;
pub mod log_patterns;
pub mod maelstrom;
mod measurements;
mod outages;
mod partial_outages;
pub mod project_tests;
mod quoting;
pub mod service_level;
pub mod single_test;
pub mod stats;
mod totals;
pub mod updates;
