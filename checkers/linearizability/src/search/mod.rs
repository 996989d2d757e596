//! Searches for a linearization that work with any [`SequentialSpec`].

pub(crate) mod certify;
pub(crate) mod dead_ends;
pub(crate) mod entry;
pub mod forward;
mod spec;
pub mod wgl;

pub use self::entry::{Entry, Outcome};
pub use self::spec::SequentialSpec;
