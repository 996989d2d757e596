//! Runs the processes of a host in an unpacked image, without privileges. The `local` backend and the simulator share it.
//!
//! 1. `duress-images` fills the cache with [`UnpackedImage`]s, and the engine stores a run's [`RunImages`].
//! 2. The controller has a [`Container`] for each such host. It starts every process there as this program.
//! 3. That process calls [`enter`], which mounts the image with a writable layer on the node's disk.
//! 4. The sandbox has one user ID, so [`Users`] answers the system calls that deal with others.

mod container;
mod entry;
mod host_directory;
mod image;
mod users;

pub use container::{Container, Runtime};
pub use entry::{IMAGE_VARIABLE, enter, entered_device};
pub use host_directory::{HostDirectory, Layers, Provision, announced_overlay, prepare_layers, run_outputs};
pub use image::{Digest, FileIndex, ImageFile, PinnedImage, RunImages, UnpackedImage, cache_directory, user_cache};
pub use users::{FileStatus, SystemCall, Users};
