//! Types shared by all Duress crates: seeds, histories and plugin descriptions.

#[doc(hidden)]
pub mod ddmin;
pub mod history;
pub mod plugin;
pub mod seed;
