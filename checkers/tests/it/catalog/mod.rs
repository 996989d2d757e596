//! Properties that all built-in checkers share.

mod arbitrary;
pub mod corpus;
mod coverage;
mod decision;
mod every_checker;
mod indeterminate;
mod inputs;
mod long_runs;
mod packed;
mod plain_counts;
mod read_back;
mod runner;
