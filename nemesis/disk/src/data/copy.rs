//! Copies a directory tree with its links, owners, permissions and modification times. Copies are sparse.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, lchown, symlink};
use std::path::Path;

use nix::sys::stat::{Mode, SFlag, mknod};

use super::scan::{self, Entry};
use crate::volume::layer::LAYER;

/// Copies the contents of `from` into the empty directory `to`.
pub(super) fn tree(from: &Path, to: &Path) -> io::Result<()> {
    let entries = scan::list(from)?;
    let mut first_names = BTreeMap::new();
    for entry in &entries {
        let first = *first_names.entry((entry.metadata.dev(), entry.metadata.ino())).or_insert(&entry.path);
        let path = to.join(&entry.path);
        let made = if *first == entry.path { create(from, entry, &path) } else { fs::hard_link(to.join(first), path) };
        made.map_err(|error| entry.locate(&error))?;
    }
    // Directories come last, because they may be read-only.
    entries
        .iter()
        .rev()
        .try_for_each(|entry| set_attributes(entry, &to.join(&entry.path)).map_err(|e| entry.locate(&e)))
}

fn create(from: &Path, entry: &Entry, path: &Path) -> io::Result<()> {
    let metadata = &entry.metadata;
    if metadata.is_dir() {
        fs::create_dir(path).and_then(|()| copy_opacity(&from.join(&entry.path), path))
    } else if metadata.is_symlink() {
        symlink(fs::read_link(from.join(&entry.path))?, path)
    } else if metadata.is_file() {
        let copy = File::create_new(path)?;
        scan::used_blocks(&entry.open(from, false)?, &mut |offset, block| copy.write_all_at(block, offset))?;
        copy.set_len(metadata.len())?;
        copy.set_modified(metadata.modified()?)
    } else {
        Ok(mknod(path, SFlag::from_bits_truncate(metadata.mode()), Mode::empty(), metadata.rdev())?)
    }
}

/// Keeps the mark by which a directory of a container's writable layer hides that of the image.
#[expect(unsafe_code, reason = "nix has no extended attributes")]
fn copy_opacity(from: &Path, to: &Path) -> io::Result<()> {
    if !from.iter().any(|name| name == LAYER) {
        return Ok(());
    }
    let name = c"user.overlay.opaque".as_ptr();
    let from = File::open(from)?;
    let to = File::open(to)?;
    let mut value = 0_u8;
    // SAFETY: the name is terminated, and both calls access at most the one byte of `value`.
    let failed = unsafe {
        libc::fgetxattr(from.as_raw_fd(), name, (&raw mut value).cast(), 1) == 1
            && libc::fsetxattr(to.as_raw_fd(), name, (&raw const value).cast(), 1, 0) < 0
    };
    if failed { Err(io::Error::last_os_error()) } else { Ok(()) }
}

fn set_attributes(entry: &Entry, path: &Path) -> io::Result<()> {
    let wanted = &entry.metadata;
    let actual = path.symlink_metadata()?;
    if (actual.uid(), actual.gid()) != (wanted.uid(), wanted.gid()) {
        lchown(path, Some(wanted.uid()), Some(wanted.gid()))?;
    }
    if wanted.is_symlink() { Ok(()) } else { fs::set_permissions(path, wanted.permissions()) }
}
