//! Rewrites the results of the `stat` and `statfs` families.

use std::os::unix::fs::MetadataExt;

use duress_supervisor::{Call, Context, Errno};

use super::inodes::Inodes;
use crate::syscalls::identity::{Stat, Statx};
use crate::syscalls::machine::{BLOCK_SIZE, DISK_BLOCKS};
use crate::syscalls::results::checked;
use crate::syscalls::time::clocks::{EPOCH_NS, UPTIME};
use crate::syscalls::time::units::Format;

const STATX_BASIC_STATS: u32 = 0x7ff;

/// Runs a `stat` call. All files appear to belong to `owner`, because real owners depend on who started the run.
pub(super) fn stat(cx: &mut Context, call: &Call, inodes: &mut Inodes, owner: [u32; 2]) -> Result<(), Errno> {
    let (path, output) = match call.number {
        libc::SYS_fstat => (None, call.args[1]),
        libc::SYS_newfstatat => (Some(call.args[1]), call.args[2]),
        libc::SYS_statx => (Some(call.args[1]), call.args[4]),
        _ => (Some(call.args[0]), call.args[1]),
    };
    checked(cx.execute_call(call))?;
    // Python recompiles a module at every start if the source's time differs from the one in its bytecode file.
    let keep_time = path.is_some_and(|path| cx.read_string(call.tid, path).is_ok_and(|path| path.ends_with(b".py")));
    if call.number != libc::SYS_statx {
        return cx.put(call.tid, output, &Stat { owner, ..rewrite(cx.get(call.tid, output)?, inodes, keep_time) });
    }
    let Statx { links, mode, inode, size, times, special, device: [major, minor], .. } = cx.get(call.tid, output)?;
    let (device, links, times) = (libc::makedev(major, minor), links.into(), [times[3]; 3]);
    let file = rewrite(Stat { device, inode, links, mode, size, times, ..Stat::default() }, inodes, keep_time);
    let file = Statx {
        mask: STATX_BASIC_STATS,
        block_size: file.block_size as u32,
        links: file.links as u32,
        owner,
        mode,
        inode: file.inode,
        size: file.size,
        blocks: file.blocks,
        times: [file.times[1]; 4],
        special,
        device: [libc::major(file.device), libc::minor(file.device)],
        ..Statx::default()
    };
    cx.put(call.tid, output, &file)
}

fn rewrite(real: Stat, inodes: &mut Inodes, keep_time: bool) -> Stat {
    let id = (real.device, real.inode);
    let (device, inode) = inodes.translate(id);
    let time = match inodes.modified(id) {
        // The scenario's files are fresh copies on the root file system.
        None if keep_time && std::fs::metadata("/").is_ok_and(|root| root.dev() != real.device) => real.times[1],
        time => Format::Timespec.encode(time.unwrap_or(EPOCH_NS - UPTIME)),
    };
    // A directory with one link has an unknown number of subdirectories, as on Btrfs.
    let (links, size) = match real.mode & libc::S_IFMT {
        libc::S_IFDIR => (real.links.min(1), BLOCK_SIZE),
        _ => (real.links, real.size),
    };
    let blocks = size.div_ceil(BLOCK_SIZE) * (BLOCK_SIZE / 512);
    Stat { device, inode, links, size, block_size: BLOCK_SIZE, blocks, times: [time; 3], ..real }
}

/// Runs `statfs` or `fstatfs`. A simulated volume keeps its figures, which show a full disk.
pub(super) fn statfs(cx: &mut Context, call: &Call) -> Result<(), Errno> {
    const FUSE: u64 = 0x6573_5546;
    const PROC: u64 = 0x9fa0;
    const TMPFS: u64 = 0x0102_1994;
    const EXT4: u64 = 0xef53;
    const ST_VALID: u64 = 0x20;
    checked(cx.execute_call(call))?;
    let [kind, .., flags]: [u64; 11] = cx.get(call.tid, call.args[1])?;
    let kind = match kind {
        FUSE => return cx.put(call.tid, call.args[1] + std::mem::offset_of!(libc::statfs, f_fsid) as u64, &0_u64),
        PROC | TMPFS => kind,
        _ => EXT4,
    };
    let (total, free, flags) = (DISK_BLOCKS, DISK_BLOCKS / 4 * 3, flags & (ST_VALID | libc::ST_RDONLY));
    cx.put(call.tid, call.args[1], &[kind, BLOCK_SIZE, total, free, free, total, free, 0, 255, BLOCK_SIZE, flags])
}
