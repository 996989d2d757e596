//! The errors of mounting and controlling a disk.

use std::io;
use std::path::PathBuf;

/// A failure of the harness's file system, as opposed to an injected fault.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The FUSE device cannot be opened.
    #[error("cannot use {}: {source}. {}", crate::DEVICE, advice(.source))]
    Device {
        /// The OS error.
        source: io::Error,
    },
    /// A file system operation failed.
    #[error("can't {doing} {path}: {source}", path = path.display())]
    Io {
        /// The operation that failed.
        doing: &'static str,
        /// The path that it was applied to.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
}

impl DiskError {
    pub(crate) fn io(doing: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> DiskError {
        let path = path.into();
        move |source| DiskError::Io { doing, path, source }
    }
}

/// The remedy for an unusable FUSE device.
fn advice(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => {
            "Load the driver with `sudo modprobe fuse`; in a container, start it with `--device /dev/fuse`"
        }
        io::ErrorKind::PermissionDenied => {
            "The current user needs write access: run `sudo chmod 666 /dev/fuse`, or start the container with \
             `--device /dev/fuse`"
        }
        _ => "The kernel needs the driver (CONFIG_FUSE_FS): `sudo modprobe fuse`",
    }
}
