//! Diagnostics for `duress doctor`: tests this machine, a scenario or a client program, and suggests fixes.

mod check;
pub mod client;
pub mod host;
pub mod scenario;
mod simulation;

pub use check::{Check, State};
