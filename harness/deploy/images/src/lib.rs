//! Reads container images into a cache, without a container engine.
//!
//! A `source` yields an image's configuration and layers: from `files`, from an installed `engine` or from a `registry`.
//! Each `layer` is verified and unpacked once. `tree` merges an image's layers in memory, and links their files into one
//! root. Images are untrusted: no name from a layer reaches the file system before it is resolved inside that tree.

mod cache;
mod engine;
mod files;
mod layer;
mod name;
mod registry;
mod source;
mod stream;
#[cfg(test)]
mod tests;
mod tree;

pub use cache::{Cache, Progress, PullPolicy};
pub use engine::{build, name_in_engine};
pub use name::ImageName;
pub use stream::OVER_LIMIT;
