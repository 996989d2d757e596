//! Validates and performs one AIO request.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use duress_disk::InterruptedWrite;
use duress_kernel::AioRing;
use duress_supervisor::{Call, Context, Errno, Pid, Tid};
use nix::fcntl::{FcntlArg, fcntl};

use super::notifier;
use super::ring::Memory;
use crate::syscalls::identity::{self, FileId};
use crate::syscalls::iocb::{self, Iocb};

/// The alignment of the supervisor's buffers, which suits `O_DIRECT` on every file system.
const ALIGNMENT: usize = 4096;
/// The kernel's `MAX_RW_COUNT`. Longer transfers are short.
const MAX_TRANSFER: u64 = 0x7fff_f000;
/// The flags that the supervisor's own write passes on.
const WRITE_FLAGS: i32 = libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND;

/// A request that has been accepted. It keeps its file open.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) file: FileId,
    /// Whether the request makes data durable.
    pub(super) syncs: bool,
    /// Whether `io_submit` returns before the request completes.
    pub(super) is_asynchronous: bool,
    iocb: Iocb,
    address: u64,
    descriptor: File,
    /// The addresses and lengths of the program's buffers.
    buffers: Vec<[u64; 2]>,
    /// The bytes to write or the room to read into, from `start` on.
    data: Vec<u8>,
    start: usize,
    /// The request holds a reference to this eventfd.
    notifier: Option<duress_supervisor::FileId>,
}

impl Request {
    /// Reads request `index` of a call of `io_submit`, with the data to write.
    pub(super) fn read(cx: &mut Context, call: &Call, index: u64) -> Result<Request, Errno> {
        let (address, iocb) = Iocb::read(cx, call, index)?;
        let descriptor = File::from(cx.borrow(call.tid, iocb.descriptor)?);
        let has_notifier = iocb.flags & iocb::FLAG_RESFD != 0;
        let notifier = has_notifier.then(|| notifier::resolve(cx, call, iocb.eventfd)).transpose()?;
        let file = identity::of_descriptor(cx, call, iocb.descriptor)?;
        let flags = fcntl(&descriptor, FcntlArg::F_GETFL).map_err(io::Error::from)?;
        let is_sync = matches!(iocb.opcode, iocb::FSYNC | iocb::FDSYNC);
        let is_direct = flags & libc::O_DIRECT != 0;
        let buffers = match is_sync {
            _ if iocb.reserved != 0 => return Err(Errno(libc::EINVAL)),
            _ if flags & libc::O_PATH != 0 => return Err(Errno(libc::EBADF)),
            true if iocb.buffer | iocb.length | iocb.offset as u64 != 0 || iocb.rw_flags != 0 => {
                return Err(Errno(libc::EINVAL));
            }
            true => Vec::new(),
            false => buffers(cx, call.tid, &iocb, flags)?,
        };
        match (file.kind, is_sync) {
            (libc::S_IFREG, _) | (libc::S_IFDIR, true) => {}
            (libc::S_IFDIR, false) | (_, true) => return Err(Errno(libc::EINVAL)),
            _ => {
                cx.unsupported(call, "a transfer on a pipe, socket or device");
                return Err(Errno(libc::EINVAL));
            }
        }
        let length = buffers.iter().map(|[_, length]| *length as usize).sum::<usize>();
        if iocb.is_write() && iocb.offset as u64 + length as u64 > file_size_limit(call.pid) {
            cx.unsupported(call, "a write beyond RLIMIT_FSIZE");
            return Err(Errno(libc::EFBIG));
        }
        let mut data = vec![0; length + ALIGNMENT];
        let start = data.as_ptr().addr().wrapping_neg() % ALIGNMENT;
        data.truncate(start + length);
        let mut at = start;
        for &[address, length] in buffers.iter().filter(|_| iocb.is_write()) {
            cx.read(call.tid, address, &mut data[at..at + length as usize])?;
            at += length as usize;
        }
        let is_durable = flags & libc::O_DSYNC != 0 || iocb.rw_flags & (libc::RWF_DSYNC | libc::RWF_SYNC) != 0;
        let syncs = is_sync || iocb.is_write() && is_durable;
        let is_asynchronous = is_sync || is_direct;
        notifier.into_iter().for_each(|file| cx.kernel_mut().retain(file));
        Ok(Request { file: file.id, syncs, is_asynchronous, iocb, address, descriptor, buffers, data, start, notifier })
    }

    /// Performs the request, and reports its result in the process's ring at this address.
    pub(super) fn complete(mut self, cx: &mut Context, pid: Pid, ring: u64) {
        let result = self.perform(cx, pid).map_or_else(|Errno(errno)| -i64::from(errno), |length| length as i64);
        // A program that has unmapped its ring gets no event.
        let memory = Memory(cx, pid);
        let event = [self.iocb.data, self.address, result as u64, 0];
        let _ = AioRing::load(&memory, ring).and_then(|ring| ring.push(&memory, &event));
        if let Some(file) = self.notifier {
            notifier::signal(cx, file);
            cx.kernel_mut().release(file);
        }
    }

    /// Abandons the request. Returns it if it is a synchronous or direct write.
    pub(super) fn interrupt(mut self, cx: &mut Context) -> Option<InterruptedWrite> {
        self.notifier.into_iter().for_each(|file| cx.kernel_mut().release(file));
        let flags = fcntl(&self.descriptor, FcntlArg::F_GETFL).ok()?;
        let appends = flags & libc::O_APPEND != 0 || self.iocb.rw_flags & libc::RWF_APPEND != 0;
        let offset = (!appends).then_some(self.iocb.offset as u64);
        let data = self.data.split_off(self.start);
        let reaches_disk = self.iocb.is_write() && (self.syncs || self.is_asynchronous);
        reaches_disk.then_some(InterruptedWrite { inode: self.file.1, offset, data })
    }

    fn perform(&mut self, cx: &Context, pid: Pid) -> Result<usize, Errno> {
        let Iocb { opcode, offset, rw_flags, .. } = self.iocb;
        let data = &mut self.data[self.start..];
        match opcode {
            iocb::FSYNC => Ok(self.descriptor.sync_all().map(|()| 0)?),
            iocb::FDSYNC => Ok(self.descriptor.sync_data().map(|()| 0)?),
            iocb::PWRITE | iocb::PWRITEV => write(&self.descriptor, data, offset, rw_flags & WRITE_FLAGS),
            _ => {
                let total = self.descriptor.read_at(data, offset as u64)?;
                let mut rest = &data[..total];
                for &[address, length] in &self.buffers {
                    let (part, later) = rest.split_at(rest.len().min(length as usize));
                    cx.write(pid, address, part)?;
                    rest = later;
                }
                Ok(total)
            }
        }
    }
}

/// Validates a transfer on a file with these status flags, and returns its buffers.
fn buffers(cx: &Context, tid: Tid, iocb: &Iocb, flags: i32) -> Result<Vec<[u64; 2]>, Errno> {
    let mut buffers = match iocb.opcode {
        iocb::PREAD | iocb::PWRITE => vec![[iocb.buffer, iocb.length]],
        iocb::PREADV | iocb::PWRITEV if iocb.length <= libc::UIO_MAXIOV as u64 => {
            (0..iocb.length).map(|index| cx.get(tid, iocb.buffer.wrapping_add(16 * index))).collect::<Result<_, _>>()?
        }
        _ => return Err(Errno(libc::EINVAL)),
    };
    // As on ext4, a buffered write cannot promise not to wait.
    let no_wait = if iocb.is_write() && flags & libc::O_DIRECT == 0 { 0 } else { libc::RWF_NOWAIT };
    if iocb.rw_flags & !(WRITE_FLAGS | libc::RWF_HIPRI | no_wait) != 0 {
        return Err(Errno(libc::EOPNOTSUPP));
    }
    if flags & libc::O_ACCMODE == if iocb.is_write() { libc::O_RDONLY } else { libc::O_WRONLY } {
        return Err(Errno(libc::EBADF));
    }
    if iocb.offset < 0 || buffers.iter().any(|[_, length]| (*length as i64) < 0) {
        return Err(Errno(libc::EINVAL));
    }
    let mut room = MAX_TRANSFER;
    for [_, length] in &mut buffers {
        *length = room.min(*length);
        room -= *length;
    }
    Ok(buffers)
}

/// The soft `RLIMIT_FSIZE` of a process, which does not apply to the supervisor's writes.
#[expect(unsafe_code, reason = "nix has no `prlimit`")]
fn file_size_limit(pid: Pid) -> u64 {
    let mut limit = libc::rlimit { rlim_cur: u64::MAX, rlim_max: u64::MAX };
    // SAFETY: the pointer refers to one limit, which stays unchanged if the call fails.
    unsafe { libc::prlimit(pid, libc::RLIMIT_FSIZE, std::ptr::null(), &raw mut limit) };
    limit.rlim_cur
}

#[expect(unsafe_code, reason = "the standard library has no `pwritev2`")]
fn write(file: &File, data: &[u8], offset: i64, flags: i32) -> Result<usize, Errno> {
    let vector = [data.as_ptr().expose_provenance(), data.len()];
    // SAFETY: `vector` has the layout of one `iovec`, and describes a slice that the kernel only reads.
    let length = unsafe {
        libc::syscall(libc::SYS_pwritev2, file.as_raw_fd(), &raw const vector, 1_usize, offset, 0_usize, flags)
    };
    usize::try_from(length).map_err(|_| Errno::last())
}
