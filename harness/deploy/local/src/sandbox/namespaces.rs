//! Creates namespaces and maps their user IDs, for both the sandbox and the preflight.
#![expect(unsafe_code, reason = "a process can only be created in new namespaces by a raw clone(2)")]

use std::fs;
use std::io;

use duress_deploy_api::Network;
use nix::errno::Errno;
use nix::unistd::{getegid, geteuid};

use crate::{DeployError, advice};

/// The namespaces of a sandbox.
const ALL: i32 = libc::CLONE_NEWUSER
    | libc::CLONE_NEWNS
    | libc::CLONE_NEWPID
    | libc::CLONE_NEWNET
    | libc::CLONE_NEWUTS
    | libc::CLONE_NEWIPC;

/// Clones a child into new sandbox namespaces, where it runs `child` and exits with the result. Returns its PID and
/// whether it has its own user namespace.
///
/// Root skips the user namespace if that is refused, and also on the host's network, which cannot be configured from
/// within one.
///
/// # Errors
/// If the namespaces cannot be created.
///
/// # Safety
/// The parent may be multithreaded, so `child` must make only async-signal-safe calls (signal-safety(7)) and must not
/// unwind.
pub(crate) unsafe fn clone(network: Network, child: impl Fn() -> i32) -> Result<(u32, bool), Errno> {
    let root = geteuid().is_root();
    let own = network == Network::Overlay;
    let all = if own { ALL } else { ALL & !libc::CLONE_NEWNET };
    let with_users = || {
        // SAFETY: the caller upholds the same contract.
        unsafe { clone_with(all, &child) }.map(|pid| (pid, true))
    };
    let without = || {
        // SAFETY: as above.
        unsafe { clone_with(all & !libc::CLONE_NEWUSER, &child) }.map(|pid| (pid, false))
    };
    match (root, own) {
        (true, true) => with_users().or_else(|refused| without().map_err(|_| refused)),
        (true, false) => without(),
        (false, _) => with_users(),
    }
}

/// Clones a child into new namespaces, as `flags` say.
///
/// # Safety
/// As for [`clone`].
unsafe fn clone_with(flags: i32, child: &impl Fn() -> i32) -> Result<u32, Errno> {
    // SAFETY: without CLONE_VM this is fork(2): the child has a private copy of memory and only this thread. The caller
    // guarantees that `child` is safe to run there.
    let pid = unsafe { libc::syscall(libc::SYS_clone, flags | libc::SIGCHLD, 0, 0, 0, 0) };
    if pid == 0 {
        let code = child();
        // SAFETY: _exit(2) has no preconditions. Neither destructors nor exit handlers may run in
        // the copy.
        unsafe { libc::_exit(code) }
    }
    Errno::result(pid).map(|pid| pid as u32)
}

/// Writes the ID mappings of the user namespace of `pid`.
///
/// Root gets an identity mapping, so that other users' files stay accessible. Any other user is mapped to root inside
/// the namespace.
pub(crate) fn map_users(pid: u32) -> Result<(), DeployError> {
    let uid = geteuid();
    let gid = getegid();
    if uid.is_root() && map_identically(pid).is_ok() {
        return Ok(());
    }
    let write = |file: &str, content: String| {
        fs::write(format!("/proc/{pid}/{file}"), &content).map_err(|e| {
            let errno = Errno::from_raw(e.raw_os_error().unwrap_or(0));
            DeployError::kernel(format!("write {content:?} to {file} of the new user namespace"), e)
                .advise(advice::user_namespace(errno))
        })
    };
    write("setgroups", "deny".into())?;
    write("uid_map", format!("0 {uid} 1"))?;
    write("gid_map", format!("0 {gid} 1"))
}

fn map_identically(pid: u32) -> io::Result<()> {
    for file in ["uid_map", "gid_map"] {
        let own = fs::read_to_string(format!("/proc/self/{file}"))?;
        let identical: String = own
            .lines()
            .filter_map(|line| {
                let mut fields = line.split_ascii_whitespace();
                let first = fields.next()?;
                let _ = fields.next()?;
                let count = fields.next()?;
                Some(format!("{first} {first} {count}\n"))
            })
            .collect();
        fs::write(format!("/proc/{pid}/{file}"), identical)?;
    }
    Ok(())
}
