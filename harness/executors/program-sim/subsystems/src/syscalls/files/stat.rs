//! Rewrites the results of the `stat` and `statfs` families.

use std::path::{Path, PathBuf};

use duress_supervisor::{Call, Context, Errno};

use super::generated;
use super::inodes::Inodes;
use super::kernel_tree::{self, Node};
use super::mounts::FileSystem;
use super::path::{self, PathArgument};
use crate::syscalls::containers::Containers;
use crate::syscalls::identity::{self, Stat, Statx};
use crate::syscalls::machine::{BLOCK_SIZE, DISK_BLOCKS, FREE_DISK_BLOCKS};
use crate::syscalls::results::checked;
use crate::syscalls::time::clocks::{EPOCH_NS, UPTIME};
use crate::syscalls::time::units::Format;

const STATX_BASIC_STATS: u32 = 0x7ff;

/// The flags of a `stat` call, and the address of its result.
pub(super) fn arguments(call: &Call) -> (i32, u64) {
    match call.number {
        libc::SYS_stat => (0, call.args[1]),
        libc::SYS_lstat => (libc::AT_SYMLINK_NOFOLLOW, call.args[1]),
        libc::SYS_fstat => (libc::AT_EMPTY_PATH, call.args[1]),
        libc::SYS_newfstatat => (call.args[3] as i32, call.args[2]),
        _ => (call.args[2] as i32, call.args[4]),
    }
}

/// Runs a `stat` call. Files belong to `owner` until a program changes that, because real owners depend on who started
/// the run.
pub(super) fn stat(
    cx: &mut Context,
    call: &Call,
    inodes: &mut Inodes,
    (path, node): (&PathArgument, Node),
    owner: [u32; 2],
    containers: &Containers,
) -> Result<(), Errno> {
    let (flags, output) = arguments(call);
    let (real, kernel_path) = match node {
        Node::Generated(path) => generated_status(inodes, path),
        // Asking from the supervisor saves a stop.
        _ if path.is_descriptor() && flags == libc::AT_EMPTY_PATH => {
            let file = cx.borrow(call.tid, path.directory)?;
            let real = identity::status(&file)?;
            match (real.device == inodes.memfd_device).then(|| generated::path_of(&file)).flatten() {
                Some(path) => generated_status(inodes, path),
                None => (real, inodes.is_proc(real.device).then(|| path::of_file(&file)).flatten()),
            }
        }
        Node::Real(path) => (execute(cx, call, output)?, Some(path.into())),
        Node::Ordinary => (execute(cx, call, output)?, None),
    };
    let mut file = match inodes.is_proc(real.device) {
        true => in_proc(real, inodes, kernel_path.or_else(|| path.absolute(cx)).unwrap_or_default().as_ref(), owner),
        false => rewrite(real, inodes, &path.name, containers.contains(call.host), owner),
    };
    containers.complete(call, &real, &mut file);
    if call.number != libc::SYS_statx {
        return cx.put(call.tid, output, &file);
    }
    let [accessed, modified, changed] = file.times;
    let file = Statx {
        mask: STATX_BASIC_STATS,
        block_size: file.block_size as u32,
        links: file.links as u32,
        owner: file.owner,
        mode: file.mode,
        inode: file.inode,
        size: file.size,
        blocks: file.blocks,
        times: [accessed, [0; 2], changed, modified],
        special: [libc::major(file.special), libc::minor(file.special)],
        device: [libc::major(file.device), libc::minor(file.device)],
        ..Statx::default()
    };
    cx.put(call.tid, output, &file)
}

fn execute(cx: &mut Context, call: &Call, output: u64) -> Result<Stat, Errno> {
    checked(cx.execute_call(call))?;
    if call.number != libc::SYS_statx {
        return cx.get(call.tid, output);
    }
    let Statx { links, mode, inode, size, blocks, times, special, device, .. } = cx.get(call.tid, output)?;
    let [special, device] = [special, device].map(|[major, minor]| libc::makedev(major, minor));
    Ok(Stat {
        device,
        inode,
        links: links.into(),
        mode,
        special,
        size,
        blocks,
        times: [times[3]; 3],
        ..Stat::default()
    })
}

fn generated_status(inodes: &Inodes, path: String) -> (Stat, Option<PathBuf>) {
    let mode = libc::S_IFREG | if generated::is_writable(&path) { 0o644 } else { 0o444 };
    (Stat { device: inodes.proc_device, mode, links: 1, ..Stat::default() }, Some(path.into()))
}

/// The time of the files that the simulation has not changed.
fn boot_time() -> [u64; 2] {
    Format::Timespec.encode(EPOCH_NS - UPTIME)
}

fn in_proc(real: Stat, inodes: &mut Inodes, path: &Path, owner: [u32; 2]) -> Stat {
    let device = inodes.device(real.device).0;
    let inode = kernel_tree::inode(path);
    // Programs count a process's threads by the links of `task`.
    let is_supervisor = real.device == inodes.proc_device && path.starts_with("/proc/1");
    let links = if path.ends_with("task") && !is_supervisor { real.links } else { 1 };
    Stat { device, inode, links, owner, block_size: 1024, times: [boot_time(); 3], ..real }
}

fn rewrite(real: Stat, inodes: &mut Inodes, name: &Path, is_container: bool, owner: [u32; 2]) -> Stat {
    let id = (real.device, real.inode);
    let (device, inode) = inodes.translate(id);
    let is_in_memory = inodes.device(real.device).1 == FileSystem::Memory;
    // Build tools and caches compare the times of the machine's files, as Python does for its bytecode.
    let is_machine_file = real.mode & libc::S_IFMT == libc::S_IFREG
        && ![inodes.run_device, inodes.memfd_device].contains(&real.device)
        && !matches!(inodes.device(real.device).1, FileSystem::Fuse | FileSystem::Proc | FileSystem::Sys);
    // The times in an image show when it was unpacked, so a container keeps only those that Python needs.
    let is_python = name.extension().is_some_and(|extension| extension == "py");
    let keeps_time = is_machine_file && (!is_container || is_python);
    let initial = if keeps_time { real.times[1] } else { boot_time() };
    let file = inodes.get(id);
    let times = [file.accessed, file.modified, file.changed].map(|time| time.unwrap_or(initial));
    let owner = [0, 1].map(|index| file.owner[index].unwrap_or(owner[index]));
    // A directory with one link has an unknown number of subdirectories, as on Btrfs.
    let (links, size, allocated) = match real.mode & libc::S_IFMT {
        libc::S_IFDIR => (real.links.min(1), BLOCK_SIZE, BLOCK_SIZE),
        libc::S_IFREG if is_in_memory => (real.links, real.size, file.reserved_bytes().max(real.blocks * 512)),
        _ => (real.links, real.size, real.size),
    };
    let blocks = allocated.div_ceil(BLOCK_SIZE) * (BLOCK_SIZE / 512);
    Stat { device, inode, links, owner, size, block_size: BLOCK_SIZE, blocks, times, ..real }
}

/// Runs `statfs` or `fstatfs`. A disk with faults keeps its figures, which show when it is full.
pub(super) fn statfs(
    cx: &mut Context,
    call: &Call,
    inodes: &mut Inodes,
    (path, node): (&PathArgument, Node),
) -> Result<(), Errno> {
    const ST_VALID: u64 = 0x20;
    let mut file_system = FileSystem::Proc;
    let mut flags = ST_VALID;
    let is_generated = || generated::path_of(&cx.borrow(call.tid, path.directory).ok()?);
    if !(matches!(node, Node::Generated(_)) || path.is_descriptor() && is_generated().is_some()) {
        checked(cx.execute_call(call))?;
        let [magic, .., real_flags]: [u64; 11] = cx.get(call.tid, call.args[1])?;
        if magic == FileSystem::Fuse.magic() {
            return cx.put(call.tid, call.args[1] + std::mem::offset_of!(libc::statfs, f_fsid) as u64, &0_u64);
        }
        if magic != FileSystem::Proc.magic() {
            file_system = path.identify(cx, 0).map_or(FileSystem::Root, |file| inodes.device(file.id.0).1);
        }
        flags |= real_flags & libc::ST_RDONLY;
    }
    let (total, free) = match file_system {
        FileSystem::Proc | FileSystem::Sys => (0, 0),
        _ => (DISK_BLOCKS, FREE_DISK_BLOCKS),
    };
    let fields = [file_system.magic(), BLOCK_SIZE, total, free, free, total, free, 0, 255, BLOCK_SIZE, flags];
    cx.put(call.tid, call.args[1], &fields)
}
