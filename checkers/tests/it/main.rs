//! Tests of the checkers, in one binary. Linearizability and isolation have their own, which are optimized.

mod api;
mod cases;
pub mod catalog;
mod collections;
mod health;
mod invariants;
