//! Keeps the credentials of each process, and answers the calls that read or change them.
//!
//! A seccomp listener hears of no `fork`. So each process carries the index of its credentials in an attribute that the
//! kernel copies to children and has ignored since Linux 2.4: the soft limit on file locks.
#![expect(unsafe_code, reason = "nix has no `prlimit`")]

use std::ptr::{null, null_mut};

use duress_linux::{procfs, remote};
use nix::errno::Errno;
use nix::sys::socket::{getsockopt, sockopt};

use super::call::SystemCall;
use super::credentials::Credentials;

/// The limit that stands for the first credentials. Any limit outside the table means root.
const FIRST_LIMIT: u64 = 1 << 40;
/// The bound on the distinct credentials of one run.
const MAX_CREDENTIALS: usize = 1 << 16;
/// Linux's `NGROUPS_MAX`.
const MAX_GROUPS: u32 = 1 << 16;

/// The calls of this module that need no condition.
#[rustfmt::skip]
pub(super) const CALLS: [i64; 14] = [
    libc::SYS_getuid, libc::SYS_geteuid, libc::SYS_getresuid, libc::SYS_setuid, libc::SYS_setreuid, libc::SYS_setresuid,
    libc::SYS_getgid, libc::SYS_getegid, libc::SYS_getresgid, libc::SYS_setgid, libc::SYS_setregid, libc::SYS_setresgid,
    libc::SYS_getgroups, libc::SYS_setgroups,
];

#[derive(Debug, Default)]
pub(super) struct Processes {
    credentials: Vec<Credentials>,
}

impl Processes {
    pub(super) fn get(&self, thread: i32) -> Credentials {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        // SAFETY: the call writes one `rlimit`, or nothing if the thread is gone.
        unsafe { libc::prlimit(thread, libc::RLIMIT_LOCKS, null(), &raw mut limit) };
        self.credentials.get(limit.rlim_cur.wrapping_sub(FIRST_LIMIT) as usize).cloned().unwrap_or_default()
    }

    fn set(&mut self, thread: i32, credentials: Credentials) -> nix::Result<()> {
        let index = self.credentials.iter().position(|known| *known == credentials).unwrap_or(self.credentials.len());
        if index == MAX_CREDENTIALS {
            return Err(Errno::EAGAIN);
        } else if index == self.credentials.len() {
            self.credentials.push(credentials);
        }
        let limit = libc::rlimit { rlim_cur: FIRST_LIMIT + index as u64, rlim_max: libc::RLIM_INFINITY };
        // SAFETY: the call reads one `rlimit`.
        Errno::result(unsafe { libc::prlimit(thread, libc::RLIMIT_LOCKS, &raw const limit, null_mut()) }).map(drop)
    }

    /// The result of a call, or `None` if the kernel is to execute it.
    pub(super) fn handle(&mut self, call: SystemCall, mut own: Credentials) -> nix::Result<Option<i64>> {
        let SystemCall { thread, number, args } = call;
        let [first, second, third, ..] = args.map(|argument| argument as u32);
        let is_privileged = own.is_privileged();
        let put_each =
            |ids: [u32; 3]| (0..3).try_for_each(|at| remote::write(thread, args[at], &ids[at].to_ne_bytes()));
        match number {
            libc::SYS_getuid => return Ok(Some(own.user.0[0].into())),
            libc::SYS_geteuid => return Ok(Some(own.user.0[1].into())),
            libc::SYS_getgid => return Ok(Some(own.group.0[0].into())),
            libc::SYS_getegid => return Ok(Some(own.group.0[1].into())),
            libc::SYS_getresuid => return put_each(own.user.0).map(|()| Some(0)),
            libc::SYS_getresgid => return put_each(own.group.0).map(|()| Some(0)),
            libc::SYS_getgroups => return put_groups(call, &own.supplementary).map(Some),
            libc::SYS_getsockopt if [second, third] == [libc::SOL_SOCKET, libc::SO_PEERCRED].map(|id| id as u32) => {
                return Ok(self.put_peer(call).map(|()| 0));
            }
            libc::SYS_setuid => own.user.set(first, is_privileged)?,
            libc::SYS_setgid => own.group.set(first, is_privileged)?,
            libc::SYS_setreuid => own.user.set_two([first, second], is_privileged)?,
            libc::SYS_setregid => own.group.set_two([first, second], is_privileged)?,
            libc::SYS_setresuid => own.user.set_three([first, second, third], is_privileged)?,
            libc::SYS_setresgid => own.group.set_three([first, second, third], is_privileged)?,
            libc::SYS_setgroups if is_privileged => own.supplementary = read_groups(call)?,
            libc::SYS_setgroups => return Err(Errno::EPERM),
            libc::SYS_prctl if first as i32 == libc::PR_SET_KEEPCAPS => {
                own.keeps_capabilities = is_privileged && second != 0
            }
            libc::SYS_unshare if first as i32 & libc::CLONE_NEWUSER != 0 => own.is_native = true,
            _ => return Ok(None),
        }
        self.set(thread, own).map(|()| CALLS.contains(&number).then_some(0))
    }

    /// `SO_PEERCRED`, by which databases authenticate local users. Errors are left to the kernel.
    fn put_peer(&self, SystemCall { thread, args, .. }: SystemCall) -> Option<()> {
        let peer = getsockopt(&remote::duplicate(thread, args[0] as i32)?, sockopt::PeerCredentials).ok()?.pid();
        let [user, group] = self.get(Some(peer).filter(|pid| *pid > 1)?).owner();
        let mut room = [0; 4];
        remote::read(thread, args[4], &mut room).ok()?;
        let bytes = [visible_pid(thread, peer) as u32, user, group].map(u32::to_ne_bytes).concat();
        let length = u32::from_ne_bytes(room).min(bytes.len() as u32);
        remote::write(thread, args[3], &bytes[..length as usize]).ok()?;
        remote::write(thread, args[4], &length.to_ne_bytes()).ok()
    }
}

/// The ID by which `viewer` knows a process, or 0 if that is outside its PID namespace.
fn visible_pid(viewer: i32, pid: i32) -> i32 {
    if procfs::nested_id(viewer).is_none() {
        pid
    } else if procfs::namespace(viewer, "pid") == procfs::namespace(pid, "pid") {
        procfs::nested_id(pid).unwrap_or(0)
    } else {
        0
    }
}

fn put_groups(SystemCall { thread, args, .. }: SystemCall, groups: &[u32]) -> nix::Result<i64> {
    match args[0] as i32 {
        0 => {}
        room if room < groups.len() as i32 => return Err(Errno::EINVAL),
        _ => remote::write(thread, args[1], &groups.iter().flat_map(|group| group.to_ne_bytes()).collect::<Vec<_>>())?,
    }
    Ok(groups.len() as i64)
}

fn read_groups(SystemCall { thread, args, .. }: SystemCall) -> nix::Result<Vec<u32>> {
    let count = Some(args[0] as u32).filter(|count| *count <= MAX_GROUPS).ok_or(Errno::EINVAL)? as usize;
    let mut bytes = vec![[0; 4]; count];
    if remote::read(thread, args[1], bytes.as_flattened_mut())? < 4 * count {
        return Err(Errno::EFAULT);
    }
    let mut groups: Vec<u32> = bytes.into_iter().map(u32::from_ne_bytes).collect();
    groups.sort_unstable();
    Ok(groups)
}
