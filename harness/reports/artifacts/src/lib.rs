//! Builds the artifacts of a stored run: its HTML report, CI report, counterexample and message diagram.
//!
//! `duress-report` defines these formats and knows nothing of scenarios or the simulator. This crate supplies their
//! content.

mod capture;
pub mod caveats;
pub mod ci;
pub mod diagram;
pub mod html;
pub mod hunt;
pub mod messages;
mod pcapng;
mod program_trace;

pub use duress_engine::counterexample;
