//! Identifies real files without asking their file system, which may be a volume with injected faults.
#![expect(unsafe_code, reason = "the standard library has no `statx` with flags")]

use std::ffi::{CStr, CString};
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

pub(crate) use duress_supervisor::Identity;
use duress_supervisor::{Call, Context, Errno, Plain};

const AT_STATX_DONT_SYNC: i32 = 0x4000;
const STATX_TYPE_AND_INO: u32 = 0x101;

/// The kernel's `struct statx`. A time is a pair of seconds and nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Statx {
    pub(crate) mask: u32,
    pub(crate) block_size: u32,
    pub(crate) attributes: u64,
    pub(crate) links: u32,
    pub(crate) owner: [u32; 2],
    pub(crate) mode: u32,
    pub(crate) inode: u64,
    pub(crate) size: u64,
    pub(crate) blocks: u64,
    pub(crate) attributes_mask: u64,
    /// The times of access, birth, status change and modification.
    pub(crate) times: [[u64; 2]; 4],
    pub(crate) special: [u32; 2],
    pub(crate) device: [u32; 2],
    pub(crate) extensions: [u64; 14],
}

/// The kernel's `struct stat`.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Stat {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) links: u64,
    pub(crate) mode: u32,
    pub(crate) owner: [u32; 2],
    pub(crate) padding: u32,
    pub(crate) special: u64,
    pub(crate) size: u64,
    pub(crate) block_size: u64,
    pub(crate) blocks: u64,
    /// The times of access, modification and status change.
    pub(crate) times: [[u64; 2]; 3],
    pub(crate) unused: [u64; 3],
}

const _: () = assert!(size_of::<Statx>() == 256 && size_of::<Stat>() == size_of::<libc::stat>());

// SAFETY: integers without padding.
unsafe impl Plain for Statx {}
// SAFETY: integers without padding.
unsafe impl Plain for Stat {}

/// A device number and an inode number.
pub(crate) type FileId = (u64, u64);

/// The file behind a descriptor argument. The supervisor knows it for every read and write.
pub(crate) fn of_argument(cx: &Context, call: &Call, index: usize) -> Result<Identity, Errno> {
    known(cx, call, call.args[index] as i32).map_or_else(|| of_file(&*cx.borrow_argument(call, index)?), Ok)
}

/// The file behind any descriptor of the caller.
pub(crate) fn of_descriptor(cx: &Context, call: &Call, fd: i32) -> Result<Identity, Errno> {
    known(cx, call, fd).map_or_else(|| of_file(&cx.borrow(call.tid, fd)?), Ok)
}

fn known(cx: &Context, call: &Call, fd: i32) -> Option<Identity> {
    cx.identity(cx.lookup(call.tid, fd)?)
}

/// The file behind a borrowed descriptor.
pub(crate) fn of_file(file: &impl AsRawFd) -> Result<Identity, Errno> {
    statx(file.as_raw_fd(), c"", libc::AT_EMPTY_PATH)
}

/// Looks up a path of the supervisor. `flags` may be `AT_SYMLINK_NOFOLLOW`.
pub(crate) fn of_path(directory: i32, path: &Path, flags: i32) -> Result<Identity, Errno> {
    statx(directory, &CString::new(path.as_os_str().as_bytes()).map_err(|_| Errno(libc::EINVAL))?, flags)
}

/// All attributes of a file. Unlike the other functions, this one asks the file system.
pub(crate) fn status(file: &impl AsRawFd) -> Result<Stat, Errno> {
    let mut status = Stat::default();
    // SAFETY: `status` has the kernel's layout.
    let result = unsafe { libc::syscall(libc::SYS_fstat, file.as_raw_fd(), &raw mut status) };
    if result < 0 { Err(Errno::last()) } else { Ok(status) }
}

fn statx(directory: i32, path: &CStr, flags: i32) -> Result<Identity, Errno> {
    let mut file = Statx::default();
    let flags = flags | AT_STATX_DONT_SYNC;
    // SAFETY: `path` is terminated, and `file` has the kernel's layout.
    if unsafe { libc::syscall(libc::SYS_statx, directory, path.as_ptr(), flags, STATX_TYPE_AND_INO, &raw mut file) } < 0
    {
        return Err(Errno::last());
    }
    let id = (libc::makedev(file.device[0], file.device[1]), file.inode);
    Ok(Identity { id, kind: file.mode & libc::S_IFMT, special: file.special.into() })
}
