//! Copies a directory tree with its links, owners, permissions and modification times. Copies are sparse.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, lchown, symlink};
use std::path::Path;

use nix::sys::stat::{Mode, SFlag, mknod};

use super::scan::{self, Entry};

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
        fs::create_dir(path)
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

fn set_attributes(entry: &Entry, path: &Path) -> io::Result<()> {
    let (wanted, actual) = (&entry.metadata, path.symlink_metadata()?);
    if (actual.uid(), actual.gid()) != (wanted.uid(), wanted.gid()) {
        lchown(path, Some(wanted.uid()), Some(wanted.gid()))?;
    }
    if wanted.is_symlink() { Ok(()) } else { fs::set_permissions(path, wanted.permissions()) }
}
