//! Types shared by all Duress crates: seeds, histories and plugin descriptions.
#![warn(missing_docs)]

#[doc(hidden)]
pub mod ddmin;
pub mod history;
#[doc(hidden)]
pub mod migration;
pub mod plugin;
pub mod seed;
#[doc(hidden)]
pub mod text;
