//! The writes that wait for a disk. If their process is killed by a power loss, the disk can tear them.

use duress_disk::InterruptedWrite;
use duress_supervisor::{Call, Context};
use nix::fcntl::{FcntlArg, fcntl};
use nix::unistd::{Whence, lseek};

/// Only this many bytes at the start of a write can survive, as on real processes.
const MAX_BYTES: usize = 1 << 20;

/// The status flags that apply to a write. `O_SYNC` includes `O_DSYNC`.
pub(super) fn write_flags(cx: &Context, call: &Call) -> i32 {
    let has = |flags: i32| call.number == libc::SYS_pwritev2 && call.args[5] as i32 & flags != 0;
    let own = cx.borrow_argument(call, 0).ok().and_then(|file| fcntl(&*file, FcntlArg::F_GETFL).ok());
    own.unwrap_or(0)
        | if has(libc::RWF_DSYNC | libc::RWF_SYNC) { libc::O_DSYNC } else { 0 }
        | if has(libc::RWF_APPEND) { libc::O_APPEND } else { 0 }
}

/// Copies the data of a synchronous or direct write, because the memory of a killed process is gone.
pub(super) fn capture(cx: &Context, call: &Call, inode: u64) -> Option<InterruptedWrite> {
    let flags = Some(write_flags(cx, call)).filter(|flags| flags & (libc::O_DSYNC | libc::O_DIRECT) != 0)?;
    let [_, address, count, position, ..] = call.args;
    let vector = |index: u64| cx.get(call.tid, address.wrapping_add(16 * index)).ok();
    let buffers: Vec<[u64; 2]> = match call.number {
        _ if flags & libc::O_ACCMODE == libc::O_RDONLY => return None,
        libc::SYS_write | libc::SYS_pwrite64 => vec![[address, count]],
        _ => (0..count.min(libc::UIO_MAXIOV as u64)).map(vector).collect::<Option<_>>()?,
    };
    let mut data = Vec::new();
    for [address, length] in buffers {
        data.extend(cx.read_vec(call.tid, address, (length as usize).min(MAX_BYTES - data.len())).ok()?);
    }
    let offset = match matches!(call.number, libc::SYS_write | libc::SYS_writev) || position as i64 == -1 {
        true => lseek(&*cx.borrow_argument(call, 0).ok()?, 0, Whence::SeekCur).ok()? as u64,
        false => position,
    };
    Some(InterruptedWrite { inode, offset: (flags & libc::O_APPEND == 0).then_some(offset), data })
}
