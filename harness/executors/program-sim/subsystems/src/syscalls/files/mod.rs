//! File metadata, directory order, and the files of `/proc` and `/sys`.

mod directory;
mod followers;
mod generated;
mod inodes;
mod kernel_files;
mod kernel_tree;
mod modification;
mod mounts;
mod output;
mod path;
mod process_files;
mod stat;

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::rc::Rc;

use duress_deploy_api::guest::paths;
use duress_kernel::{AccessKind, FileName, may_enter_kernel_files};
use duress_supervisor::{Access, Call, Context, Errno, Outcome, Pid, Rule, Subsystem, Tid, control};

use self::directory::Listings;
pub use self::followers::follow_writes;
use self::inodes::{Inodes, Timestamp};
use self::kernel_files::KernelFiles;
use self::kernel_tree::Node;
use self::modification::{ATTRIBUTE_CALLS, NAME_CALLS};
use self::mounts::View;
use self::output::Outputs;
use self::path::PathArgument;
use crate::syscalls::containers::Containers;
use crate::syscalls::processes::Processes;
use crate::syscalls::results::checked;
use crate::syscalls::time::clocks::ClockTable;
use crate::syscalls::time::units::Format;
use crate::syscalls::{SocketTables, identity};

/// The calls that look up a file.
#[rustfmt::skip]
const LOOKUPS: &[i64] = &[
    libc::SYS_access, libc::SYS_chdir, libc::SYS_creat, libc::SYS_faccessat, libc::SYS_faccessat2, libc::SYS_fstat,
    libc::SYS_fstatfs, libc::SYS_lstat, libc::SYS_newfstatat, libc::SYS_open, libc::SYS_openat, libc::SYS_readlink,
    libc::SYS_readlinkat, libc::SYS_stat, libc::SYS_statfs, libc::SYS_statx,
];
/// The calls that move data. Later subsystems or the kernel complete them.
#[rustfmt::skip]
const TRANSFERS: &[i64] = &[
    libc::SYS_copy_file_range, libc::SYS_pread64, libc::SYS_preadv, libc::SYS_preadv2, libc::SYS_pwrite64,
    libc::SYS_pwritev, libc::SYS_pwritev2, libc::SYS_read, libc::SYS_readv, libc::SYS_sendfile, libc::SYS_splice,
    libc::SYS_write, libc::SYS_writev,
];
const OTHERS: &[i64] =
    &[libc::SYS_fallocate, libc::SYS_getdents64, libc::SYS_io_submit, libc::SYS_mount, libc::SYS_msync];

/// The subsystem for file metadata.
#[derive(Debug)]
pub(crate) struct Files {
    clocks: Rc<ClockTable>,
    processes: Rc<Processes>,
    containers: Containers,
    inodes: Inodes,
    listings: Listings,
    kernel_files: KernelFiles,
    outputs: Outputs,
}

impl Files {
    pub(crate) fn new(
        clocks: Rc<ClockTable>,
        processes: Rc<Processes>,
        sockets: Rc<dyn SocketTables>,
        containers: Containers,
    ) -> Files {
        let (listings, kernel_files, outputs) = Default::default();
        Files { clocks, processes, containers, inodes: Inodes::new(sockets), listings, kernel_files, outputs }
    }

    fn now(&self, cx: &Context, call: &Call) -> Timestamp {
        Format::Timespec.encode(self.clocks.wall_time(cx, call.host))
    }

    /// Decides whether a path leads into `/proc` or `/sys`. For most paths, that takes no system call.
    fn resolve(&self, cx: &Context, call: &Call, path: &PathArgument, follow: bool) -> Result<Node, Errno> {
        let is_relative = path.name.is_relative() && !path.name.as_os_str().is_empty();
        let may_enter = may_enter_kernel_files(path.name.as_os_str().as_bytes())
            || is_relative && cx.kernel().process_of(call.thread).browses_kernel_files;
        match may_enter.then(|| path.absolute(cx)).flatten() {
            Some(path) => kernel_tree::resolve(cx, call, &path, follow),
            None => Ok(Node::Ordinary),
        }
    }

    /// Handles one of [`LOOKUPS`].
    fn look_up(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let (path, next) = match call.number {
            libc::SYS_fstat | libc::SYS_fstatfs => (PathArgument::descriptor(call), 1),
            libc::SYS_faccessat
            | libc::SYS_faccessat2
            | libc::SYS_newfstatat
            | libc::SYS_openat
            | libc::SYS_readlinkat
            | libc::SYS_statx => (PathArgument::at(cx, call, 1)?, 2),
            _ => (PathArgument::plain(cx, call, 0)?, 1),
        };
        let first = call.args[next];
        let second = call.args[next + 1];
        let follows = |flags: i32| flags & libc::AT_SYMLINK_NOFOLLOW == 0;
        match call.number {
            libc::SYS_creat => self.open(cx, call, &path, libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC),
            libc::SYS_open | libc::SYS_openat => self.open(cx, call, &path, first as i32),
            libc::SYS_chdir => self.open(cx, call, &path, libc::O_DIRECTORY),
            libc::SYS_readlink | libc::SYS_readlinkat => self.readlink(cx, call, &path, [first, second]),
            libc::SYS_access | libc::SYS_faccessat | libc::SYS_faccessat2 => {
                let follow = call.number != libc::SYS_faccessat2 || follows(second as i32);
                let Node::Generated(path) = self.resolve(cx, call, &path, follow)? else { return Ok(Outcome::Next) };
                let denied = if generated::is_writable(&path) { libc::X_OK } else { libc::X_OK | libc::W_OK };
                if first as i32 & denied == 0 { Ok(Outcome::Return(0)) } else { Err(Errno(libc::EACCES)) }
            }
            libc::SYS_statfs | libc::SYS_fstatfs => {
                let node = self.resolve(cx, call, &path, true)?;
                stat::statfs(cx, call, &mut self.inodes, (&path, node)).map(|()| Outcome::Return(0))
            }
            _ => {
                let node = self.resolve(cx, call, &path, follows(stat::arguments(call).0))?;
                let owner = self.processes.get(call.pid).owner;
                stat::stat(cx, call, &mut self.inodes, (&path, node), owner, &self.containers)
                    .map(|()| Outcome::Return(0))
            }
        }
    }

    fn open(&mut self, cx: &mut Context, call: &Call, path: &PathArgument, flags: i32) -> Result<Outcome, Errno> {
        let node = self.resolve(cx, call, path, flags & libc::O_NOFOLLOW == 0)?;
        if let Some(result) = self.outputs.reopen(cx, call, path, flags) {
            return Ok(Outcome::Return(result));
        }
        match node {
            Node::Ordinary => {
                let now = self.now(cx, call);
                modification::open(cx, call, &mut self.inodes, (path, flags), now)
            }
            Node::Real(path) => {
                let path = kernel_tree::outer_path(cx, call.tid, &path)?;
                let process = cx.kernel().thread(call.thread).process;
                cx.kernel_mut().process_mut(process).browses_kernel_files |= Path::new(&path).is_dir();
                Ok(Outcome::Next)
            }
            Node::Generated(path) if flags & libc::O_ACCMODE != libc::O_RDONLY && generated::is_writable(&path) => {
                Ok(Outcome::Next)
            }
            Node::Generated(path) => generated::open(cx, call, &path, flags).map(Outcome::Return),
        }
    }

    fn readlink(&mut self, cx: &Context, call: &Call, path: &PathArgument, output: [u64; 2]) -> Result<Outcome, Errno> {
        let [buffer, capacity] = output;
        // `/dev/fd` is a link to the caller's descriptors.
        let node = match path.name.strip_prefix("/dev/fd") {
            Ok(fd) if !fd.as_os_str().is_empty() => {
                Node::Real(format!("/proc/{}/fd/{}", cx.local_id(call.tid, call.pid), fd.display()))
            }
            _ => self.resolve(cx, call, path, false)?,
        };
        let link = match node {
            Node::Generated(_) => return Err(Errno(libc::EINVAL)),
            Node::Real(path) if capacity as i32 > 0 => {
                self.simulated_link(kernel_tree::outer_path(cx, call.tid, &path)?.as_ref())
            }
            _ => None,
        };
        let Some(link) = link else { return Ok(Outcome::Next) };
        let length = link.len().min(capacity as u32 as usize);
        cx.write(call.tid, buffer, &link.as_bytes()[..length]).map(|()| Outcome::Return(length as i64))
    }

    /// The target of a link to a generated file, or of one such as `pipe:[1234]`. Returns `None` for any other link.
    fn simulated_link(&mut self, path: &Path) -> Option<String> {
        let target = std::fs::read_link(path).ok()?;
        if let Some(path) = generated::path_in_link(target.to_str()?) {
            return Some(path.into());
        }
        let (kind, number) = target.to_str()?.strip_suffix(']')?.split_once(":[")?;
        let file = identity::of_path(libc::AT_FDCWD, path, 0).ok()?;
        (number.parse() == Ok(file.id.1)).then(|| format!("{kind}:[{}]", self.inodes.translate(file.id).1))
    }

    /// Observes one of [`TRANSFERS`] that the kernel has passed on.
    fn transfer(&mut self, cx: &mut Context, call: &Call) -> Result<(), Errno> {
        let (source, destination) = match call.number {
            libc::SYS_read | libc::SYS_readv | libc::SYS_pread64 | libc::SYS_preadv | libc::SYS_preadv2 => {
                (Some(0), None)
            }
            libc::SYS_sendfile => (Some(1), Some(0)),
            libc::SYS_copy_file_range | libc::SYS_splice => (Some(0), Some(2)),
            _ => (None, Some(0)),
        };
        for (index, is_write) in [(source, false), (destination, true)] {
            let Some(index) = index else { continue };
            let Some(file) = identity::of_argument(cx, call, index).ok().filter(|file| file.kind == libc::S_IFREG)
            else {
                continue;
            };
            if file.id.0 == self.inodes.memfd_device {
                let file = cx.borrow_argument(call, index)?;
                match generated::path_of(&*file) {
                    Some(_) if is_write => return Err(Errno(libc::EBADF)),
                    Some(path) => {
                        let has_offset =
                            matches!(call.number, libc::SYS_pread64 | libc::SYS_preadv | libc::SYS_preadv2);
                        let offset = Some(call.args[3]).filter(|offset| has_offset && *offset != u64::MAX);
                        let tables = (&*self.clocks, &*self.processes, &self.containers);
                        let text = || self.kernel_files.text(cx, call, &path, tables, &mut self.inodes);
                        generated::refresh(&file, offset, text)?;
                        continue;
                    }
                    None => {}
                }
            }
            if is_write {
                cx.kernel_mut().announce_write(file.inode());
            }
            let is_single =
                matches!(call.number, libc::SYS_read | libc::SYS_pread64 | libc::SYS_write | libc::SYS_pwrite64);
            let length = is_single.then_some(call.args[2]);
            self.touch(file.id, self.now(cx, call), is_write, length);
            if call.woken.is_none() {
                self.count_transfer(call.pid, is_write, length.unwrap_or(0));
            }
        }
        Ok(())
    }

    /// Updates the times of a file, unless the transfer is known to be empty.
    fn touch(&mut self, file: identity::FileId, now: Timestamp, is_write: bool, length: Option<u64>) {
        match length {
            Some(0) => {}
            _ if is_write => self.inodes.get(file).modify(now),
            _ => self.inodes.get(file).access(now),
        }
    }

    fn count_transfer(&self, pid: Pid, is_write: bool, bytes: u64) {
        let mut process = self.processes.get(pid);
        let transfers = if is_write { &mut process.writes } else { &mut process.reads };
        (transfers.calls, transfers.bytes) = (transfers.calls + 1, transfers.bytes.saturating_add(bytes));
    }

    fn mount(&mut self, cx: &mut Context, call: &Call) -> Result<(), Errno> {
        let [_, _, kind, flags, ..] = call.args;
        checked(cx.execute_call(call))?;
        let existing = libc::MS_BIND | libc::MS_MOVE | libc::MS_REMOUNT | libc::MS_REC;
        if kind != 0
            && flags & existing == 0
            && let Ok(path) = PathArgument::plain(cx, call, 1)
            && let (Ok(root), Some(point)) = (path.identify(cx, 0), path.absolute(cx))
        {
            self.inodes.add_mount(View::of(cx, &self.containers, call.tid), root.id.0, point.to_string_lossy().into());
            let kind = cx.read_string(call.tid, kind)?;
            if kind == b"proc" && cx.init_of(call.pid) == Some(call.pid) {
                self.inodes.add_private_proc(call.pid, root.id.0);
            } else if self.containers.contains(call.host) && kind == b"overlay" {
                // The working directory is the writable layer.
                let layer = identity::of_path(libc::AT_FDCWD, format!("/proc/{}/cwd", call.tid).as_ref(), 0)?;
                self.inodes.add_overlay((call.host, point), root.id.0, layer.id.0);
            }
        }
        Ok(())
    }
}

impl Subsystem for Files {
    fn name(&self) -> &'static str {
        followers::SUBSYSTEM
    }

    fn start(&mut self, cx: &mut Context) {
        cx.kernel_mut().storage.memfd_device = self.inodes.memfd_device;
        cx.kernel_mut().storage.harness_directory = FileName::new(paths::relative(paths::ROOT).as_bytes());
    }

    fn accessed(&mut self, cx: &mut Context, accesses: &[Access]) {
        for &Access { time, pid, host, inode, kind, .. } in accesses {
            if let AccessKind::Read(bytes) | AccessKind::Write(bytes) = kind {
                let now = Format::Timespec.encode(cx.wall_clock_at(host, time));
                let is_write = matches!(kind, AccessKind::Write(_));
                self.touch((inode.device, inode.number), now, is_write, Some(bytes));
                self.count_transfer(pid, is_write, bytes);
            }
        }
    }

    fn control(&mut self, cx: &mut Context, tid: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        control::serve(request, |descriptors| followers::serve(cx, tid, descriptors).map_err(|Errno(errno)| errno))
    }

    fn rules(&self) -> Vec<Rule> {
        let absent = [libc::SYS_getdents, libc::SYS_openat2].map(|number| Rule::Fail(number, libc::ENOSYS));
        let stopped = [LOOKUPS, TRANSFERS, NAME_CALLS, ATTRIBUTE_CALLS, OTHERS].concat();
        stopped.into_iter().map(Rule::Stop).chain(absent).collect()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let now = self.now(cx, call);
        let inodes = &mut self.inodes;
        match call.number {
            number if TRANSFERS.contains(&number) => return self.transfer(cx, call).map(|()| Outcome::Next),
            number if LOOKUPS.contains(&number) => return self.look_up(cx, call),
            libc::SYS_mknod | libc::SYS_mknodat => {
                // `Io` must hear of named pipes, and completes the call.
                return modification::change_names(cx, call, inodes, now).map(|()| Outcome::Next);
            }
            libc::SYS_ftruncate if self.outputs.contains(cx, call.tid, call.args[0] as i32) => {
                return Err(Errno(libc::EINVAL));
            }
            number if NAME_CALLS.contains(&number) => modification::change_names(cx, call, inodes, now)?,
            number if ATTRIBUTE_CALLS.contains(&number) => modification::change_attributes(cx, call, inodes, now)?,
            libc::SYS_getdents64 => return self.listings.getdents64(cx, call, inodes).map(Outcome::Return),
            libc::SYS_fallocate => modification::allocate(cx, call, inodes, now)?,
            libc::SYS_mount => self.mount(cx, call)?,
            libc::SYS_io_submit | libc::SYS_msync if call.woken.is_none() => {
                let written = match call.number {
                    libc::SYS_msync => modification::written_by_mappings(call),
                    _ => modification::written_by_requests(cx, call),
                };
                written.into_iter().for_each(|file| inodes.get(file).modify(now));
                return Ok(Outcome::Next);
            }
            _ => return Ok(Outcome::Next),
        }
        Ok(Outcome::Return(0))
    }

    fn fork(&mut self, cx: &mut Context, parent: Pid, child: Pid) {
        self.outputs.fork(cx, parent, child);
    }

    fn exec(&mut self, cx: &mut Context, pid: Pid) {
        self.outputs.exec(cx, pid);
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.listings.exit(pid);
        self.inodes.remove_private_proc(pid);
    }
}
