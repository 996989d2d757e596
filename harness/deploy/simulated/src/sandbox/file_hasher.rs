//! Hashes files as simulated programs would find them.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2, readlinkat};
use xxhash_rust::xxh3::Xxh3;

/// Reading more would take about as long as most `prepare` steps.
const MAX_HASHED_BYTES: u64 = 1 << 30;

/// A hash of everything that lookups of some paths can show: links, errors, modes, contents and listings.
pub(super) struct FileHasher {
    root: File,
    hash: Xxh3,
    bytes: u64,
    /// The latest time at which one of the regular files has changed, in seconds and nanoseconds since 1970.
    pub(super) last_change: (i64, i64),
}

impl FileHasher {
    /// All paths and links are resolved as if `root` were the root directory.
    pub(super) fn new(root: &Path) -> io::Result<FileHasher> {
        Ok(FileHasher { root: File::open(root)?, hash: Xxh3::new(), bytes: 0, last_change: (0, 0) })
    }

    pub(super) fn finish(&self) -> String {
        format!("{:032x}", self.hash.digest128())
    }

    pub(super) fn add_text(&mut self, text: impl AsRef<[u8]>) {
        self.hash.update(&text.as_ref().len().to_le_bytes());
        self.hash.update(text.as_ref());
    }

    /// Adds the result of looking up one of the machine's paths, which need not exist. Programs see the times of its files.
    pub(super) fn add_input(&mut self, path: &Path, is_listed: bool) -> io::Result<()> {
        let file = self.open(path, OFlag::empty()).ok().and_then(|file| File::from(file).metadata().ok());
        match file {
            // The entries of a directory such as `/tmp` change all the time.
            Some(file) if file.is_dir() && !is_listed => {
                self.add_text(path.as_os_str().as_bytes());
                self.add_text(file.mode().to_le_bytes());
                return Ok(());
            }
            Some(file) if file.is_file() => self.add_text(format!("{:?}", file.modified()?)),
            _ => {}
        }
        self.add_path(path)
    }

    fn add_path(&mut self, path: &Path) -> io::Result<()> {
        self.add_text(path.as_os_str().as_bytes());
        let target = self.open(path, OFlag::O_NOFOLLOW).and_then(|link| readlinkat(link, ""));
        self.add_text(target.unwrap_or_default().as_bytes());
        let file = match self.open(path, OFlag::empty()) {
            Ok(file) => File::from(file),
            Err(errno @ (Errno::ENOENT | Errno::ENOTDIR | Errno::EACCES | Errno::ELOOP | Errno::ENAMETOOLONG)) => {
                self.add_text(errno.desc());
                return Ok(());
            }
            Err(errno) => return Err(errno.into()),
        };
        let metadata = file.metadata()?;
        self.add_text(metadata.mode().to_le_bytes());
        let reopened = PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let read = if metadata.is_file() {
            self.last_change = self.last_change.max((metadata.ctime(), metadata.ctime_nsec()));
            self.add_text(format!("{} {}", metadata.len(), metadata.nlink()));
            self.add_contents(&reopened)
        } else if metadata.is_dir() {
            self.add_listing(&reopened)
        } else {
            Ok(())
        };
        match read {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => self.add_text("unreadable"),
            other => other?,
        }
        Ok(())
    }

    /// Adds every file below `directory`, which is a path on this machine and the root of this hasher.
    pub(super) fn add_tree(&mut self, directory: &Path) -> io::Result<()> {
        let mut pending = vec![PathBuf::new()];
        while let Some(parent) = pending.pop() {
            for entry in super::root::sorted_entries(&directory.join(&parent))? {
                let path = parent.join(entry.file_name().unwrap_or_default());
                self.add_path(&path)?;
                if entry.symlink_metadata()?.is_dir() {
                    pending.push(path);
                }
            }
        }
        Ok(())
    }

    fn open(&self, path: &Path, flags: OFlag) -> nix::Result<OwnedFd> {
        let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC | flags).resolve(ResolveFlag::RESOLVE_IN_ROOT);
        openat2(&self.root, path, how)
    }

    fn add_contents(&mut self, file: &Path) -> io::Result<()> {
        let mut file = File::open(file)?;
        let mut buffer = [0; 1 << 16];
        while self.bytes <= MAX_HASHED_BYTES {
            let length = file.read(&mut buffer)?;
            if length == 0 {
                return Ok(());
            }
            self.hash.update(&buffer[..length]);
            self.bytes += length as u64;
        }
        Err(io::Error::other(format!("the files have more than {MAX_HASHED_BYTES} bytes")))
    }

    fn add_listing(&mut self, directory: &Path) -> io::Result<()> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            entries.push((entry.file_name(), [kind.is_file(), kind.is_dir(), kind.is_symlink()].map(u8::from)));
        }
        entries.sort();
        for (name, kind) in entries {
            self.add_text(name.as_bytes());
            self.add_text(kind);
        }
        Ok(())
    }
}
