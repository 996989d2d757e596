//! Types shared by all Duress crates: seeds, histories and plugin descriptions.
#![warn(missing_docs)]

#[doc(hidden)]
pub mod ddmin;
pub mod history;
pub mod plugin;
pub mod seed;
#[doc(hidden)]
pub mod text;
