//! Reads a directory tree without following symbolic links.

use std::fs::{self, File, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use duress_deploy_api::data::DataSize;
use nix::errno::Errno;
use nix::unistd::{Whence, lseek};

/// The maximum number of names in a tree.
const MAX_ENTRIES: usize = 200_000;
/// Files are read in aligned blocks of this many bytes.
pub(super) const BLOCK: usize = 256 << 10;

/// A name in a tree.
pub(super) struct Entry {
    /// Relative to the tree's root.
    pub(super) path: PathBuf,
    pub(super) metadata: Metadata,
}

impl Entry {
    /// Opens a regular file of the tree at `root`.
    pub(super) fn open(&self, root: &Path, write: bool) -> io::Result<File> {
        File::options().read(true).write(write).custom_flags(libc::O_NOFOLLOW).open(root.join(&self.path))
    }

    /// Adds the path to an error.
    pub(super) fn locate(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{}: {error}", self.path.display()))
    }
}

/// All names under `root`, sorted by path, so that a directory precedes its contents.
pub(super) fn list(root: &Path) -> io::Result<Vec<Entry>> {
    if root.is_symlink() {
        return Err(io::Error::other("the data directory is a symbolic link"));
    }
    let mut entries = Vec::new();
    let mut pending = vec![PathBuf::new()];
    while let Some(parent) = pending.pop() {
        for found in fs::read_dir(root.join(&parent))? {
            if entries.len() == MAX_ENTRIES {
                return Err(io::Error::other(format!("the data directory has more than {MAX_ENTRIES} entries")));
            }
            let found = found?;
            let entry = Entry { path: parent.join(found.file_name()), metadata: found.metadata()? };
            pending.extend(entry.metadata.is_dir().then(|| entry.path.clone()));
            entries.push(entry);
        }
    }
    entries.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(entries)
}

pub(super) fn size(entries: &[Entry]) -> DataSize {
    let lengths = entries.iter().filter(|entry| entry.metadata.is_file()).map(|entry| entry.metadata.len());
    DataSize { files: lengths.clone().count() as u64, bytes: lengths.sum() }
}

/// Visits each block that has a non-zero byte, with its offset. Preallocated logs consist mostly of the other blocks.
pub(super) fn used_blocks(file: &File, visit: &mut dyn FnMut(u64, &[u8]) -> io::Result<()>) -> io::Result<()> {
    let length = file.metadata()?.len();
    let zeros = vec![0; length.min(BLOCK as u64) as usize];
    let mut buffer = zeros.clone();
    let mut offset = 0;
    while offset < length {
        match lseek(file, offset as libc::off_t, Whence::SeekData) {
            Ok(data) => offset = data as u64 - data as u64 % BLOCK as u64,
            Err(Errno::ENXIO) => break,
            // The file system does not report holes.
            Err(_) => {}
        }
        let block = &mut buffer[..length.saturating_sub(offset).min(BLOCK as u64) as usize];
        file.read_exact_at(block, offset)?;
        if *block != zeros[..block.len()] {
            visit(offset, block)?;
        }
        offset += BLOCK as u64;
    }
    Ok(())
}

/// A hash of the names in a tree and the contents of its files.
pub(super) fn digest(root: &Path) -> io::Result<u64> {
    let mut hasher = DefaultHasher::new();
    for entry in list(root)? {
        entry.path.hash(&mut hasher);
        if entry.metadata.is_file() {
            entry.metadata.len().hash(&mut hasher);
            used_blocks(&entry.open(root, false)?, &mut |offset, block| {
                (offset, block).hash(&mut hasher);
                Ok(())
            })?;
        }
    }
    Ok(hasher.finish())
}
