//! The arguments by which calls name files.

use std::ffi::OsString;
use std::fs;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use duress_supervisor::{Call, Context, Errno, Tid};

use crate::syscalls::identity::{self, Identity};

/// A path of a thread. The empty path stands for the file behind `directory`.
#[derive(Debug)]
pub(super) struct PathArgument {
    tid: Tid,
    /// A descriptor or `AT_FDCWD`.
    pub(super) directory: i32,
    pub(super) name: PathBuf,
}

impl PathArgument {
    /// Argument `index`, relative to the working directory.
    pub(super) fn plain(cx: &Context, call: &Call, index: usize) -> Result<Self, Errno> {
        let name = if call.args[index] == 0 { Vec::new() } else { cx.read_string(call.tid, call.args[index])? };
        Ok(Self { tid: call.tid, directory: libc::AT_FDCWD, name: OsString::from_vec(name).into() })
    }

    /// Argument `index`, relative to the descriptor that precedes it.
    pub(super) fn at(cx: &Context, call: &Call, index: usize) -> Result<Self, Errno> {
        Ok(Self { directory: call.args[index - 1] as i32, ..Self::plain(cx, call, index)? })
    }

    /// The descriptor in the first argument.
    pub(super) fn descriptor(call: &Call) -> Self {
        Self { tid: call.tid, directory: call.args[0] as i32, name: PathBuf::new() }
    }

    pub(super) fn is_descriptor(&self) -> bool {
        self.name.as_os_str().is_empty() && self.directory != libc::AT_FDCWD
    }

    pub(super) fn parent(&self) -> Self {
        Self { name: self.name.parent().unwrap_or(&self.name).into(), ..*self }
    }

    /// Looks the file up in the thread's mount namespace. `flags` may be `AT_SYMLINK_NOFOLLOW`.
    pub(super) fn identify(&self, cx: &Context, flags: i32) -> Result<Identity, Errno> {
        let below = |link: &str, path: &Path| {
            identity::of_path(libc::AT_FDCWD, &Path::new(&format!("/proc/{}/{link}", self.tid)).join(path), flags)
        };
        match (self.name.strip_prefix("/"), self.directory) {
            (Ok(path), _) => below("root", path),
            (_, libc::AT_FDCWD) => below("cwd", &self.name),
            (_, fd) => identity::of_path(cx.borrow(self.tid, fd)?.as_raw_fd(), &self.name, flags | libc::AT_EMPTY_PATH),
        }
    }

    /// The absolute path, without following links.
    pub(super) fn absolute(&self, cx: &Context) -> Option<PathBuf> {
        let base = match self.directory {
            _ if self.name.is_absolute() => return Some(self.name.clone()),
            libc::AT_FDCWD => fs::read_link(format!("/proc/{}/cwd", self.tid)).ok()?,
            fd => of_file(&cx.borrow(self.tid, fd).ok()?)?,
        };
        Some(base.join(&self.name))
    }
}

/// The path of a borrowed descriptor.
pub(super) fn of_file(file: &impl AsRawFd) -> Option<PathBuf> {
    fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
}
