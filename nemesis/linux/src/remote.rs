//! The memory and the paths of a thread that waits in a system call.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{IoSlice, IoSliceMut};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::stat::Mode;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

/// Reads memory. The result is short if the mapping ends.
pub fn read(thread: i32, address: u64, bytes: &mut [u8]) -> nix::Result<usize> {
    let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
    process_vm_readv(Pid::from_raw(thread), &mut [IoSliceMut::new(bytes)], &remote)
}

pub fn write(thread: i32, address: u64, bytes: &[u8]) -> nix::Result<()> {
    let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
    let written = process_vm_writev(Pid::from_raw(thread), &[IoSlice::new(bytes)], &remote)?;
    if written == bytes.len() { Ok(()) } else { Err(Errno::EFAULT) }
}

pub fn read_path(thread: i32, address: u64) -> nix::Result<PathBuf> {
    let mut bytes = [0; libc::PATH_MAX as usize];
    read(thread, address, &mut bytes)?;
    Ok(OsStr::from_bytes(&bytes[..memchr::memchr(0, &bytes).ok_or(Errno::ENAMETOOLONG)?]).into())
}

/// The link in `/proc` for a descriptor or `AT_FDCWD`.
pub fn descriptor_link(thread: i32, descriptor: i32) -> PathBuf {
    match descriptor {
        libc::AT_FDCWD => format!("/proc/{thread}/cwd").into(),
        descriptor => format!("/proc/{thread}/fd/{descriptor}").into(),
    }
}

/// The absolute form of a path that starts at `directory`, as the thread sees it.
pub fn absolute(thread: i32, directory: i32, path: PathBuf) -> nix::Result<PathBuf> {
    match path.is_absolute() {
        true => Ok(path),
        false => Ok(fs::read_link(descriptor_link(thread, directory)).map_err(|_| Errno::EBADF)?.join(path)),
    }
}

/// Opens an absolute path of the thread with `O_PATH` and `flags`. Links into `/proc/PID` fail.
pub fn open(thread: i32, path: &Path, flags: OFlag) -> nix::Result<File> {
    let handle = OFlag::O_PATH | OFlag::O_CLOEXEC;
    let root = nix::fcntl::open(format!("/proc/{thread}/root").as_str(), handle, Mode::empty())?;
    let open = || openat2(&root, path, OpenHow::new().flags(handle | flags).resolve(ResolveFlag::RESOLVE_IN_ROOT));
    // A rename anywhere on the machine can disturb a lookup of `..`.
    let mut attempts = std::iter::repeat_with(open).take(1_000);
    attempts.find(|opened| !matches!(opened, Err(Errno::EAGAIN))).unwrap_or(Err(Errno::EAGAIN)).map(File::from)
}

/// Duplicates a descriptor of the thread; see pidfd_getfd(2).
pub fn duplicate(thread: i32, descriptor: i32) -> Option<OwnedFd> {
    let open = |call, first: i32, second: i32| {
        // SAFETY: both calls take only integers, and return a new descriptor that nothing else owns.
        unsafe { Errno::result(libc::syscall(call, first, second, 0)).ok().map(|new| OwnedFd::from_raw_fd(new as i32)) }
    };
    let process = open(libc::SYS_pidfd_open, crate::procfs::process_of(thread)?, 0)?;
    open(libc::SYS_pidfd_getfd, process.as_raw_fd(), descriptor)
}
