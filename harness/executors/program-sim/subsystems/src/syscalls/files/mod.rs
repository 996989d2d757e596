//! File metadata, directory order, and the files of `/proc` and `/sys`.

mod directory;
mod inodes;
mod kernel_files;
mod modification;
mod process_files;
mod stat;

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;

use duress_supervisor::{Call, Context, Errno, Host, Outcome, Pid, Rule, Subsystem, Tid};

use self::directory::Listings;
use self::inodes::Inodes;
use self::kernel_files::Content;
use self::modification::Modifications;
use crate::syscalls::identity;
use crate::syscalls::procfs::{absolute_path, auxiliary_value};
use crate::syscalls::results::checked;
use crate::syscalls::time::clocks::ClockTable;

const CALLS: [i64; 18] = [
    libc::SYS_creat,
    libc::SYS_fstat,
    libc::SYS_fstatfs,
    libc::SYS_futimesat,
    libc::SYS_getdents64,
    libc::SYS_lstat,
    libc::SYS_mount,
    libc::SYS_newfstatat,
    libc::SYS_open,
    libc::SYS_openat,
    libc::SYS_readlink,
    libc::SYS_readlinkat,
    libc::SYS_stat,
    libc::SYS_statfs,
    libc::SYS_statx,
    libc::SYS_utime,
    libc::SYS_utimensat,
    libc::SYS_utimes,
];

/// The subsystem for file metadata.
#[derive(Debug, Default)]
pub(crate) struct Files {
    clocks: Rc<ClockTable>,
    inodes: Inodes,
    listings: Listings,
    modifications: Modifications,
    /// The effective user and group of each process, in its own user namespace.
    owners: BTreeMap<Pid, [u32; 2]>,
}

impl Files {
    pub(crate) fn new(clocks: Rc<ClockTable>) -> Files {
        Files { clocks, ..Files::default() }
    }

    fn open(&mut self, cx: &mut Context, call: &Call, directory: i32, name: u64, flags: i32) -> Result<Outcome, Errno> {
        let Some(path) = absolute_path(cx, call.tid, directory, name) else { return Ok(Outcome::Next) };
        if !path.starts_with("/proc") && !path.starts_with("/sys") {
            self.modifications.open(&mut self.inodes, call.tid, path, flags, self.clocks.wall_time(cx, call.host));
            return Ok(Outcome::Next);
        }
        match kernel_files::lookup(cx, call, &path.to_string_lossy()) {
            Content::Real => Ok(Outcome::Next),
            Content::Missing => Err(Errno(libc::ENOENT)),
            Content::Text(_) if flags & libc::O_DIRECTORY != 0 => Err(Errno(libc::ENOTDIR)),
            Content::Text(text) => {
                let flags = if flags & libc::O_CLOEXEC == 0 { 0 } else { libc::MFD_CLOEXEC.into() };
                let fd = checked(cx.execute(call.tid, libc::SYS_memfd_create, [name, flags, 0, 0, 0, 0]))?;
                File::from(cx.borrow(call.tid, fd as i32)?).write_all_at(text.as_bytes(), 0)?;
                Ok(Outcome::Return(fd))
            }
        }
    }

    /// Rewrites the inode number in a link such as `pipe:[1234]`. Returns `None` for any other link.
    fn anonymous_link(&mut self, cx: &Context, call: &Call, directory: i32, name: u64) -> Option<String> {
        let path = absolute_path(cx, call.tid, directory, name)?;
        let (owner, rest) = path.to_str()?.strip_prefix("/proc/")?.split_once('/')?;
        let path = format!("/proc/{}/{rest}", owner.parse().ok().or(owner.ends_with("self").then_some(call.tid))?);
        let target = std::fs::read_link(&path).ok()?;
        let (kind, number) = target.to_str()?.strip_suffix(']')?.split_once(":[")?;
        let file = identity::of_path(call.tid, Path::new(&path), 0).ok()?;
        (number.parse() == Ok(file.id.1)).then(|| format!("{kind}:[{}]", self.inodes.translate(file.id).1))
    }

    fn readlink(&mut self, cx: &Context, call: &Call, directory: i32, arguments: [u64; 3]) -> Result<Outcome, Errno> {
        let [name, buffer, capacity] = arguments;
        let link = self.anonymous_link(cx, call, directory, name).filter(|_| capacity as i32 > 0);
        let Some(link) = link else { return Ok(Outcome::Next) };
        let length = link.len().min(capacity as u32 as usize);
        cx.write(call.tid, buffer, &link.as_bytes()[..length]).map(|()| Outcome::Return(length as i64))
    }

    fn mount(&mut self, cx: &mut Context, call: &Call) -> Result<(), Errno> {
        let [_, target, kind, flags, ..] = call.args;
        checked(cx.execute_call(call))?;
        let existing = libc::MS_BIND | libc::MS_MOVE | libc::MS_REMOUNT | libc::MS_REC;
        if kind != 0
            && flags & existing == 0
            && let Some(path) = absolute_path(cx, call.tid, libc::AT_FDCWD, target)
            && let Ok(root) = identity::of_path(call.tid, &path, 0)
        {
            self.inodes.forget_device(root.id.0);
        }
        Ok(())
    }
}

impl Subsystem for Files {
    fn name(&self) -> &'static str {
        "files"
    }

    fn rules(&self) -> Vec<Rule> {
        let absent = [libc::SYS_getdents, libc::SYS_openat2].map(|number| Rule::Fail(number, libc::ENOSYS));
        CALLS.into_iter().chain(modification::CALLS).map(Rule::Stop).chain(absent).collect()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        let [first, second, third, fourth, ..] = call.args;
        let inodes = &mut self.inodes;
        match call.number {
            libc::SYS_creat => return self.open(cx, call, libc::AT_FDCWD, first, libc::O_CREAT | libc::O_TRUNC),
            libc::SYS_open => return self.open(cx, call, libc::AT_FDCWD, first, second as i32),
            libc::SYS_openat => return self.open(cx, call, first as i32, second, third as i32),
            libc::SYS_readlink => return self.readlink(cx, call, libc::AT_FDCWD, [first, second, third]),
            libc::SYS_readlinkat => return self.readlink(cx, call, first as i32, [second, third, fourth]),
            libc::SYS_getdents64 => return self.listings.getdents64(cx, call, inodes).map(Outcome::Return),
            libc::SYS_stat | libc::SYS_lstat | libc::SYS_fstat | libc::SYS_newfstatat | libc::SYS_statx => {
                stat::stat(cx, call, inodes, self.owners.get(&call.pid).copied().unwrap_or_default())?;
            }
            libc::SYS_statfs | libc::SYS_fstatfs => stat::statfs(cx, call)?,
            libc::SYS_utime | libc::SYS_utimes | libc::SYS_futimesat | libc::SYS_utimensat => {
                let now = self.clocks.wall_time(cx, call.host);
                modification::set_times(cx, call, inodes, now)?;
            }
            libc::SYS_mount => self.mount(cx, call)?,
            number => {
                if modification::CALLS.contains(&number) {
                    self.modifications.observe(cx, call, inodes, self.clocks.wall_time(cx, call.host));
                }
                return Ok(Outcome::Next);
            }
        }
        Ok(Outcome::Return(0))
    }

    fn exec(&mut self, _cx: &mut Context, pid: Pid) {
        self.owners
            .insert(pid, [libc::AT_EUID, libc::AT_EGID].map(|key| auxiliary_value(pid, key).unwrap_or(0) as u32));
    }

    fn fork(&mut self, _cx: &mut Context, parent: Pid, child: Pid) {
        self.owners.insert(child, self.owners.get(&parent).copied().unwrap_or_default());
    }

    fn exit(&mut self, _cx: &mut Context, pid: Pid, _status: i32) {
        self.owners.remove(&pid);
        self.listings.exit(pid);
    }

    fn after_stop(&mut self, _cx: &mut Context, _tid: Tid, _host: Host) {
        self.modifications.finish(&mut self.inodes);
    }
}
