//! Properties that all built-in checkers share.

mod arbitrary;
pub mod corpus;
mod coverage;
mod decision;
mod every_checker;
mod indeterminate;
mod inputs;
mod packed;
mod read_back;
mod runner;
