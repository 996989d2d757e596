//! Makes the `stat` calls of a program in its place, so that their results can be changed.
#![expect(unsafe_code, reason = "the results keep the kernel's layout")]

use std::fs::File;
use std::mem::offset_of;
use std::os::fd::AsRawFd;

use duress_linux::remote;
use nix::errno::Errno;
use nix::sys::stat::fstat;

use super::call::SystemCall;

/// The size of `struct statx`, and the offsets of its `stx_nlink` and `stx_uid`.
const STATX: [usize; 3] = [256, 16, 20];
/// The same for `struct stat`. In both, the group follows the user.
const STAT: [usize; 3] = [size_of::<libc::stat>(), offset_of!(libc::stat, st_nlink), offset_of!(libc::stat, st_uid)];

/// The fields of a real `stat` result that identify a file.
#[derive(Clone, Copy, Debug)]
pub struct FileStatus {
    pub device: u64,
    pub inode: u64,
    pub mode: u32,
}

impl FileStatus {
    pub(super) fn of(file: &File) -> nix::Result<FileStatus> {
        fstat(file).map(|status| FileStatus { device: status.st_dev, inode: status.st_ino, mode: status.st_mode })
    }
}

/// Writes the status of `file` to the caller's address `output`, with this owner and number of links.
pub(super) fn put(
    call: SystemCall,
    output: u64,
    file: &File,
    (owner, links): ([u32; 2], Option<u32>),
) -> nix::Result<()> {
    let mut bytes = [0_u8; STATX[0]];
    let is_statx = call.number == libc::SYS_statx;
    let descriptor = file.as_raw_fd();
    let buffer = bytes.as_mut_ptr();
    // SAFETY: the buffer has room for either result.
    Errno::result(unsafe {
        match is_statx {
            true => libc::syscall(libc::SYS_statx, descriptor, c"".as_ptr(), libc::AT_EMPTY_PATH, call.args[3], buffer),
            false => libc::syscall(libc::SYS_fstat, descriptor, buffer),
        }
    })?;
    let [size, links_at, owner_at] = if is_statx { STATX } else { STAT };
    bytes[owner_at..][..8].copy_from_slice(owner.map(u32::to_le_bytes).as_flattened());
    if let Some(links) = links {
        bytes[links_at..][..4].copy_from_slice(&links.to_le_bytes());
    }
    remote::write(call.thread, output, &bytes[..size])
}
