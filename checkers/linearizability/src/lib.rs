//! Linearizability checkers.

mod builtin;
mod checker;
pub mod engine;
mod initial;
pub mod models;
mod monitor;
mod object;
mod objects;
mod pipeline;
mod proofs;
pub mod registers;
pub mod search;
#[cfg(feature = "stateright")]
pub mod stateright;

pub use self::builtin::{all, named};
pub use self::objects::containers::packed::check_packed;
