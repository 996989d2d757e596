//! Decides whether a file system can hold the writable layer of an overlay.
//!
//! overlayfs marks directories with extended attributes. It also mounts without them, but then fails with `EIO` when a
//! program removes or replaces a directory of a lower layer. tmpfs has them since Linux 6.6.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use nix::errno::Errno;
use nix::sys::statfs::{NFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC, fstatfs};

/// Whether the file system of `directory` can hold the upper layer of an overlay.
#[expect(unsafe_code, reason = "nix has no extended attributes")]
pub fn can_hold_layer(directory: &Path) -> io::Result<bool> {
    let directory = File::open(directory)?;
    if [NFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC].contains(&fstatfs(&directory)?.filesystem_type()) {
        return Ok(false);
    }
    let name = c"user.overlay.opaque";
    // SAFETY: the name is terminated, and with a size of 0 the call writes nothing.
    let size = unsafe { libc::fgetxattr(directory.as_raw_fd(), name.as_ptr(), std::ptr::null_mut(), 0) };
    Ok(Errno::result(size) != Err(Errno::EOPNOTSUPP))
}
