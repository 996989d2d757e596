//! The backing directory, which holds exactly the durable state.
//!
//! The directory always looks as a power loss would leave it. Files without a durable name need storage too, so a
//! sibling directory holds *objects*: one file per inode, named by its number. Names in the backing directory are hard
//! links to objects. Both directories are accessed through descriptors, because the FUSE mount covers the first.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AtFlags, OFlag, open, openat, renameat};
use nix::sys::stat::{FchmodatFlags, Mode, SFlag, fchmodat, mkdirat, mknodat};
use nix::sys::statvfs::{Statvfs, fstatvfs};
use nix::unistd::{UnlinkatFlags, linkat, symlinkat, unlinkat};

use crate::DiskError;

/// The temporary name of a link that is about to replace another. It cannot collide with an object.
const TEMP_LINK: &str = "coming";

/// The backing directory and its object store. Paths are relative to the backing directory.
#[derive(Debug)]
pub(crate) struct Backing {
    root: OwnedFd,
    objects: OwnedFd,
    /// The path of the object store.
    objects_path: PathBuf,
}

impl Backing {
    /// Opens the directory and creates an empty object store. Objects left by an earlier mount are removed, which loses
    /// only files without a durable name.
    pub(crate) fn open(directory: &Path) -> Result<Backing, DiskError> {
        let mut name = directory.file_name().unwrap_or(OsStr::new("data")).to_owned();
        name.push(".objects");
        let objects_path = directory.with_file_name(name);
        match fs::remove_dir_all(&objects_path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(DiskError::io("clear", &objects_path)(error));
            }
            _ => {}
        }
        fs::create_dir(&objects_path).map_err(DiskError::io("make", &objects_path))?;
        let handle = |path: &Path| {
            let flags = OFlag::O_DIRECTORY | OFlag::O_RDONLY | OFlag::O_CLOEXEC;
            open(path, flags, Mode::empty()).map_err(|errno| DiskError::io("open", path)(errno.into()))
        };
        Ok(Backing { root: handle(directory)?, objects: handle(&objects_path)?, objects_path })
    }

    /// Makes an empty object.
    pub(crate) fn create(&self, inode: u64) -> nix::Result<File> {
        let flags = OFlag::O_RDWR | OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_CLOEXEC;
        openat(&self.objects, object(inode).as_str(), flags, Mode::from_bits_truncate(0o600)).map(File::from)
    }

    /// Opens an object.
    pub(crate) fn object(&self, inode: u64) -> nix::Result<File> {
        openat(&self.objects, object(inode).as_str(), OFlag::O_RDWR | OFlag::O_CLOEXEC, Mode::empty()).map(File::from)
    }

    /// Opens a file in the backing directory for reading.
    pub(crate) fn open_durable(&self, path: &Path) -> nix::Result<File> {
        openat(&self.root, path, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty()).map(File::from)
    }

    /// Links an existing file into the object store.
    pub(crate) fn adopt(&self, inode: u64, path: &Path) -> nix::Result<()> {
        linkat(&self.root, path, &self.objects, object(inode).as_str(), AtFlags::empty())
    }

    /// Removes an object.
    pub(crate) fn remove(&self, inode: u64) -> nix::Result<()> {
        unlinkat(&self.objects, object(inode).as_str(), UnlinkatFlags::NoRemoveDir)
    }

    /// Links an object into the backing directory, atomically replacing any file at `path`.
    pub(crate) fn link(&self, inode: u64, path: &Path) -> nix::Result<()> {
        match unlinkat(&self.objects, TEMP_LINK, UnlinkatFlags::NoRemoveDir) {
            Ok(()) | Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno),
        }
        linkat(&self.objects, object(inode).as_str(), &self.objects, TEMP_LINK, AtFlags::empty())?;
        renameat(&self.objects, TEMP_LINK, &self.root, path)
    }

    /// Makes a directory.
    pub(crate) fn make_directory(&self, path: &Path, mode: u32) -> nix::Result<()> {
        mkdirat(&self.root, path, Mode::S_IRWXU)?;
        self.set_directory_mode(path, mode)
    }

    /// Sets a directory's mode, always keeping full access for its owner.
    pub(crate) fn set_directory_mode(&self, path: &Path, mode: u32) -> nix::Result<()> {
        let mode = Mode::from_bits_truncate(mode) | Mode::S_IRWXU;
        fchmodat(&self.root, &Path::new(".").join(path), mode, FchmodatFlags::FollowSymlink)
    }

    /// Makes a socket or a named pipe. A whiteout becomes an empty file, because not every file system allows one.
    pub(crate) fn make_special(&self, path: &Path, file_type: u32, mode: u32) -> nix::Result<()> {
        let file_type = if file_type == libc::S_IFCHR { libc::S_IFREG } else { file_type };
        mknodat(&self.root, path, SFlag::from_bits_truncate(file_type), Mode::from_bits_truncate(mode), 0)
    }

    /// Makes a symbolic link.
    pub(crate) fn make_link(&self, target: &Path, path: &Path) -> nix::Result<()> {
        symlinkat(target, &self.root, path)
    }

    /// Removes a path from the backing directory, recursively.
    pub(crate) fn remove_path(&self, path: &Path) -> nix::Result<()> {
        let mut stack = vec![path.to_path_buf()];
        let mut directories = Vec::new();
        while let Some(path) = stack.pop() {
            match unlinkat(&self.root, &path, UnlinkatFlags::NoRemoveDir) {
                // Unlinking a directory gives EPERM in POSIX and EISDIR on Linux.
                Err(Errno::EISDIR | Errno::EPERM) => {
                    for name in self.names(&path)? {
                        stack.push(path.join(name));
                    }
                    directories.push(path);
                }
                result => result?,
            }
        }
        directories.iter().rev().try_for_each(|path| unlinkat(&self.root, path, UnlinkatFlags::RemoveDir))
    }

    /// The names in a directory.
    fn names(&self, path: &Path) -> nix::Result<Vec<OsString>> {
        let flags = OFlag::O_DIRECTORY | OFlag::O_RDONLY | OFlag::O_CLOEXEC;
        let mut directory = Dir::openat(&self.root, path, flags, Mode::empty())?;
        let mut names = Vec::new();
        for entry in directory.iter() {
            let name = OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned();
            if name != "." && name != ".." {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// The space statistics of the underlying file system.
    pub(crate) fn space(&self) -> nix::Result<Statvfs> {
        fstatvfs(&self.root)
    }

    /// Removes the object store. Files with a durable name remain.
    pub(crate) fn close(self) -> io::Result<()> {
        fs::remove_dir_all(&self.objects_path)
    }
}

/// Sets an object's mode, always keeping read and write access for its owner.
pub(crate) fn set_mode(object: &File, mode: u32) -> io::Result<()> {
    object.set_permissions(fs::Permissions::from_mode(mode & 0o777 | 0o600))
}

fn object(inode: u64) -> String {
    inode.to_string()
}
