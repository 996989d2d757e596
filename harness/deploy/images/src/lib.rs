//! Reads container images into a cache, without a container engine.
//!
//! A `source` yields an image's configuration and layers: from `files`, from an installed `engine` or from a `registry`.
//! The `policy` chooses among them.
//! Each `layer` is verified and unpacked once. `tree` merges an image's layers in memory, and links their files into one
//! root. Images are untrusted: no name from a layer reaches the file system before it is resolved inside that tree.

mod build_context;
mod cache;
mod engine;
mod files;
mod layer;
mod name;
mod policy;
mod registry;
mod save;
mod source;
mod stream;
#[cfg(test)]
mod tests;
mod tree;

pub use cache::{Cache, Progress};
pub use engine::{name_in_engine, provide_in_engine};
pub use save::SavedImage;
pub use stream::OVER_LIMIT;
