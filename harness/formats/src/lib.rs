//! Readers and writers for the history formats of other tools.

pub use duress_core::history::formats::*;
