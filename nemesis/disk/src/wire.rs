//! The FUSE wire format: requests read from `/dev/fuse`, and the replies written to it.
//!
//! Layouts and numbers are those of `<linux/fuse.h>`, protocol 7.39, in native byte order. The `fuser` crate is
//! not used because it rejects `FUSE_TMPFILE` before a file system sees it.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{IoSlice, Write};
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::errno::Errno;

/// The path of the FUSE device.
pub const DEVICE: &str = "/dev/fuse";

/// The largest write that the kernel may send, in bytes.
pub(crate) const MAX_WRITE: u32 = 1 << 20;

/// An `ioctl` without arguments, which fails with the error that a `syncfs` on its descriptor has yet to report.
pub(crate) const TAKE_DISK_ERROR: u32 = 0xd5_01;

/// The seconds for which the kernel may cache a name, its absence or the attributes of an inode: ten years. The kernel
/// tracks the changes that it requests itself, and is notified of the others.
const CACHE_TIMEOUT: u64 = 10 * 365 * 24 * 3600;

/// Request opcodes.
pub(crate) mod op {
    pub(crate) const LOOKUP: u32 = 1;
    pub(crate) const FORGET: u32 = 2;
    pub(crate) const GETATTR: u32 = 3;
    pub(crate) const SETATTR: u32 = 4;
    pub(crate) const READLINK: u32 = 5;
    pub(crate) const SYMLINK: u32 = 6;
    pub(crate) const MKNOD: u32 = 8;
    pub(crate) const MKDIR: u32 = 9;
    pub(crate) const UNLINK: u32 = 10;
    pub(crate) const RMDIR: u32 = 11;
    pub(crate) const RENAME: u32 = 12;
    pub(crate) const LINK: u32 = 13;
    pub(crate) const OPEN: u32 = 14;
    pub(crate) const READ: u32 = 15;
    pub(crate) const WRITE: u32 = 16;
    pub(crate) const STATFS: u32 = 17;
    pub(crate) const RELEASE: u32 = 18;
    pub(crate) const FSYNC: u32 = 20;
    pub(crate) const SETXATTR: u32 = 21;
    pub(crate) const GETXATTR: u32 = 22;
    pub(crate) const REMOVEXATTR: u32 = 24;
    pub(crate) const FLUSH: u32 = 25;
    pub(crate) const INIT: u32 = 26;
    pub(crate) const OPENDIR: u32 = 27;
    pub(crate) const READDIR: u32 = 28;
    pub(crate) const RELEASEDIR: u32 = 29;
    pub(crate) const FSYNCDIR: u32 = 30;
    pub(crate) const CREATE: u32 = 35;
    pub(crate) const INTERRUPT: u32 = 36;
    pub(crate) const IOCTL: u32 = 39;
    pub(crate) const BATCH_FORGET: u32 = 42;
    pub(crate) const FALLOCATE: u32 = 43;
    pub(crate) const RENAME2: u32 = 45;
    pub(crate) const LSEEK: u32 = 46;
    pub(crate) const TMPFILE: u32 = 51;
    pub(crate) const STATX: u32 = 52;
}

/// A request: the fields of its header, and its unread arguments.
#[derive(Clone)]
pub(crate) struct Request<'a> {
    pub(crate) opcode: u32,
    /// Identifies the request in its reply.
    pub(crate) unique: u64,
    /// The file, or for an operation on a name its directory.
    pub(crate) inode: u64,
    pub(crate) user: u32,
    pub(crate) group: u32,
    /// The calling thread, or zero for the kernel itself.
    pub(crate) thread: u32,
    rest: &'a [u8],
}

impl<'a> Request<'a> {
    /// Parses the header of a message.
    pub(crate) fn parse(message: &'a [u8]) -> nix::Result<Request<'a>> {
        let mut request = Request { opcode: 0, unique: 0, inode: 0, user: 0, group: 0, thread: 0, rest: message };
        let [_length, opcode] = request.u32s()?;
        let [unique, inode] = request.u64s()?;
        let [user, group, thread, _padding] = request.u32s()?;
        Ok(Request { opcode, unique, inode, user, group, thread, rest: request.rest })
    }

    /// Takes the next `length` bytes.
    pub(crate) fn bytes(&mut self, length: usize) -> nix::Result<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(Errno::EINVAL)?;
        self.rest = rest;
        Ok(taken)
    }

    /// Takes the next `N` 32-bit fields.
    pub(crate) fn u32s<const N: usize>(&mut self) -> nix::Result<[u32; N]> {
        let (fields, _) = self.bytes(4 * N)?.as_chunks();
        Ok(std::array::from_fn(|at| u32::from_ne_bytes(fields[at])))
    }

    /// Takes the next `N` 64-bit fields.
    pub(crate) fn u64s<const N: usize>(&mut self) -> nix::Result<[u64; N]> {
        let (fields, _) = self.bytes(8 * N)?.as_chunks();
        Ok(std::array::from_fn(|at| u64::from_ne_bytes(fields[at])))
    }

    /// Takes the next NUL-terminated string.
    pub(crate) fn name(&mut self) -> nix::Result<&'a OsStr> {
        let length = self.rest.iter().position(|byte| *byte == 0).ok_or(Errno::EINVAL)?;
        Ok(OsStr::from_bytes(&self.bytes(length + 1)?[..length]))
    }
}

/// The fields of `fuse_attr` that vary.
pub(crate) struct Attributes {
    pub(crate) inode: u64,
    pub(crate) size: u64,
    /// The times of the last access, modification and status change.
    pub(crate) times: [SystemTime; 3],
    /// The file type and the permissions.
    pub(crate) mode: u32,
    pub(crate) links: u32,
    pub(crate) user: u32,
    pub(crate) group: u32,
}

/// The body of a reply.
#[derive(Debug, Default)]
pub(crate) struct Body(pub(crate) Vec<u8>);

impl Body {
    pub(crate) fn u32s(mut self, fields: &[u32]) -> Body {
        self.0.extend(fields.iter().flat_map(|field| field.to_ne_bytes()));
        self
    }

    pub(crate) fn u64s(mut self, fields: &[u64]) -> Body {
        self.0.extend(fields.iter().flat_map(|field| field.to_ne_bytes()));
        self
    }

    /// `fuse_entry_out`.
    pub(crate) fn entry(attributes: &Attributes) -> Body {
        Body::default().u64s(&[attributes.inode, 0, CACHE_TIMEOUT, CACHE_TIMEOUT]).u32s(&[0, 0]).attributes(attributes)
    }

    /// The `fuse_entry_out` of a name that does not exist. Unlike `ENOENT`, this reply is cached.
    pub(crate) fn missing_entry() -> Body {
        const ENTRY_BYTES: usize = 128;
        let mut body = Body::default().u64s(&[0, 0, CACHE_TIMEOUT]);
        body.0.resize(ENTRY_BYTES, 0);
        body
    }

    /// `fuse_attr_out`.
    pub(crate) fn status(attributes: &Attributes) -> Body {
        Body::default().u64s(&[CACHE_TIMEOUT]).u32s(&[0, 0]).attributes(attributes)
    }

    fn attributes(self, attributes: &Attributes) -> Body {
        let Attributes { inode, size, times, mode, links, user, group } = *attributes;
        let times = times.map(timestamp);
        self.u64s(&[inode, size, size.div_ceil(512)])
            .u64s(&times.map(|(seconds, _)| seconds))
            .u32s(&times.map(|(_, nanos)| nanos))
            .u32s(&[mode, links, user, group, 0, 4096, 0])
    }

    /// `fuse_write_out`.
    pub(crate) fn written(bytes: u64) -> Body {
        Body::default().u32s(&[bytes as u32, 0])
    }

    /// Appends `fuse_open_out`. With `direct`, reads and writes bypass the page cache.
    pub(crate) fn opened(self, handle: u64, direct: bool) -> Body {
        self.u64s(&[handle]).u32s(&[direct.into(), 0])
    }

    /// Appends a `fuse_dirent`, unless that would exceed `limit` bytes. `next` is the offset of the entry after it.
    pub(crate) fn push_entry(&mut self, inode: u64, next: u64, mode: u32, name: &OsStr, limit: usize) -> bool {
        let end = (self.0.len() + 24 + name.len()).next_multiple_of(8);
        if end > limit {
            return false;
        }
        *self = std::mem::take(self).u64s(&[inode, next]).u32s(&[name.len() as u32, (mode & libc::S_IFMT) >> 12]);
        self.0.extend_from_slice(name.as_bytes());
        self.0.resize(end, 0);
        true
    }
}

/// Answers `FUSE_INIT`. Also returns whether the kernel allows shared mappings of files opened for direct IO,
/// as Linux does since 6.6. With `in_order`, readahead is synchronous and no request overtakes a background one.
pub(crate) fn handshake(request: &mut Request<'_>, in_order: bool) -> nix::Result<(Body, bool)> {
    const ASYNC_READ: u32 = 1;
    const BIG_WRITES: u32 = 1 << 5;
    const MAX_PAGES: u32 = 1 << 22;
    const INIT_EXT: u32 = 1 << 30;
    /// In the second word of flags.
    const DIRECT_IO_ALLOW_MMAP: u32 = 1 << 4;

    let [major, _minor, readahead, offered] = request.u32s()?;
    if major != 7 {
        return Err(Errno::EPROTO);
    }
    let [offered_2] = if offered & INIT_EXT == 0 { [0] } else { request.u32s()? };
    // Zero keeps the kernel's two 16-bit limits on background requests.
    let (async_read, background) = if in_order { (0, u32::MAX) } else { (ASYNC_READ, 0) };
    let flags = offered & (async_read | BIG_WRITES | MAX_PAGES | INIT_EXT);
    let flags_2 = offered_2 & DIRECT_IO_ALLOW_MMAP;
    // The one is the resolution of times, in ns.
    let mut body = Body::default().u32s(&[7, 39, readahead, flags, background, MAX_WRITE, 1]);
    body.0.extend([(MAX_WRITE / 4096) as u16, 0].into_iter().flat_map(u16::to_ne_bytes));
    Ok((body.u32s(&[flags_2]).u32s(&[0; 7]), flags_2 != 0))
}

/// Sends the reply to a request.
pub(crate) fn reply(device: &File, unique: u64, result: nix::Result<Body>) {
    match result {
        Ok(body) => send(device, unique, 0, &body),
        Err(errno) => send(device, unique, -(errno as i32), &Body::default()),
    }
}

/// Makes the kernel drop its entry for a name. Blocks until the pending requests for the directory are answered, so
/// the caller must not hold the volume's lock.
pub(crate) fn invalidate_entry(device: &File, directory: u64, name: &OsStr) {
    const NOTIFY_INVAL_ENTRY: i32 = 3;
    let mut body = Body::default().u64s(&[directory]).u32s(&[name.len() as u32, 0]);
    body.0.extend_from_slice(name.as_bytes());
    body.0.push(0);
    send(device, 0, NOTIFY_INVAL_ENTRY, &body);
}

/// Makes the kernel drop the attributes of an inode, and write back and drop its pages. Blocks until they are written,
/// so the caller must not hold the volume's lock.
pub(crate) fn invalidate_inode(device: &File, inode: u64) {
    const NOTIFY_INVAL_INODE: i32 = 2;
    send(device, 0, NOTIFY_INVAL_INODE, &Body::default().u64s(&[inode, 0, 0]));
}

fn send(mut device: &File, unique: u64, code: i32, body: &Body) {
    let header = Body::default().u32s(&[16 + body.0.len() as u32, code as u32]).u64s(&[unique]);
    // The write fails if the request was aborted, the inode is not cached or the file system is unmounted.
    // In each case no caller waits for the message.
    let _ = device.write_vectored(&[IoSlice::new(&header.0), IoSlice::new(&body.0)]);
}

/// Seconds since 1970 in two's complement, and nanoseconds.
fn timestamp(time: SystemTime) -> (u64, u32) {
    let nanos = match time.duration_since(UNIX_EPOCH) {
        Ok(after) => after.as_nanos() as i128,
        Err(before) => -(before.duration().as_nanos() as i128),
    };
    (nanos.div_euclid(1_000_000_000) as u64, nanos.rem_euclid(1_000_000_000) as u32)
}

/// The inverse of [`timestamp`].
pub(crate) fn time(seconds: u64, nanos: u32) -> nix::Result<SystemTime> {
    let seconds = seconds as i64;
    let distance = Duration::from_secs(seconds.unsigned_abs());
    let whole = if seconds < 0 { UNIX_EPOCH.checked_sub(distance) } else { UNIX_EPOCH.checked_add(distance) };
    whole.and_then(|whole| whole.checked_add(Duration::from_nanos(nanos.into()))).ok_or(Errno::EINVAL)
}
