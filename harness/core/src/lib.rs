//! Types shared by all Duress crates: seeds, histories and plugin descriptions.

pub mod history;
pub mod plugin;
pub mod seed;
