//! Moves processes into a view that has been mounted.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{chdir, chroot};

use crate::mounts::{NONE, set_propagation};
use crate::view::{
    ROOT, ROOT_HELPERS, ROOT_HOSTS, SIMULATED_STATE, STATE, TMP_HOSTS, USER, USER_HOSTS, USER_IN_VIEW, VARIABLES,
    share_state, staged,
};

const SIMULATED_USER: &str = "/duress/view/user";

/// The way of one host's processes into the view.
#[derive(Clone, Debug)]
pub struct HostEntry {
    /// Whether the process has yet to change its root.
    enters_root: bool,
    /// The host's own `/tmp`, and its mount point.
    tmp: Option<(CString, CString)>,
    /// The file of the user namespace, unless the programs are root.
    user: Option<CString>,
    variables: Option<BTreeMap<String, String>>,
}

fn c_string(path: &Path) -> io::Result<CString> {
    Ok(CString::new(path.as_os_str().as_bytes())?)
}

fn find_state() -> Option<&'static Path> {
    [SIMULATED_STATE, STATE].into_iter().map(Path::new).find(|state| state.is_dir())
}

/// Whether a node runs in this process's view, as an ordinary user.
pub fn has_ordinary_user(node: &str) -> bool {
    find_state().is_some_and(|state| state.join(USER_HOSTS).join(node).exists() && state.join(USER).exists())
}

/// The directory in which this process sees the `/tmp` of a host that has its own.
pub fn own_tmp(host: &str) -> Option<PathBuf> {
    Some(find_state()?.join(TMP_HOSTS).join(host)).filter(|tmp| tmp.is_dir())
}

/// Makes a helper that has started as root the programs' user. It must have one thread. Async-signal-safe.
pub fn drop_root() -> io::Result<()> {
    for file in [SIMULATED_USER, USER_IN_VIEW] {
        if let Ok(user) = open(file, OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty()) {
            return Ok(setns(user, CloneFlags::CLONE_NEWUSER)?);
        }
    }
    Ok(())
}

/// Makes the process of `command` [drop root](drop_root).
#[expect(unsafe_code, reason = "the namespace is entered between fork and exec")]
pub fn drop_root_in(command: &mut Command) {
    // SAFETY: `drop_root` makes only system calls.
    unsafe { command.pre_exec(drop_root) };
}

impl HostEntry {
    /// The entry of `host` into the view that this process has mounted or entered, if there is one. A program that belongs
    /// to no host has the name `""`. A helper is a process of Duress itself.
    pub fn of(host: &str, is_helper: bool) -> io::Result<Option<HostEntry>> {
        let Some(state) = find_state() else { return Ok(None) };
        let enters_root = state == Path::new(STATE) && staged("/proc").exists();
        let mut entry = HostEntry { enters_root, tmp: None, user: None, variables: None };
        if !host.is_empty() && state.join(TMP_HOSTS).join(host).exists() {
            let point = if enters_root { staged("/tmp") } else { "/tmp".into() };
            entry.tmp = Some((c_string(&state.join(TMP_HOSTS).join(host))?, c_string(&point)?));
        }
        let stays_root = state.join(ROOT_HOSTS).join(host).is_file() || is_helper && state.join(ROOT_HELPERS).exists();
        if !stays_root && state.join(USER).exists() {
            entry.user = Some(c_string(&state.join(USER))?);
        }
        if let Ok(json) = fs::read(state.join(VARIABLES)) {
            entry.variables = Some(serde_json::from_slice(&json)?);
        }
        Ok(Some(entry))
    }

    /// The variables of the programs, unless they inherit those of this process.
    pub fn variables(&self) -> Option<&BTreeMap<String, String>> {
        self.variables.as_ref()
    }

    /// Makes the process of `command` enter the view. It then has no privileges, so this must be its last `pre_exec` step.
    #[expect(unsafe_code, reason = "the namespaces are entered between fork and exec")]
    pub fn apply(&self, command: &mut Command) {
        let inherited = env::current_dir().unwrap_or_else(|_| PathBuf::from("/"));
        let is_inherited = command.get_current_dir().is_none();
        // `Command` itself refuses a directory with a zero byte.
        let directory = c_string(&inherited.join(command.get_current_dir().unwrap_or(&inherited))).unwrap_or_default();
        let entry = self.clone();
        let enter = move || {
            let open_user = |file: &CString| open(file.as_c_str(), OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty());
            let user = entry.user.as_ref().map(open_user).transpose()?;
            if entry.enter_mounts()?
                && let Err(error) = chdir(directory.as_c_str())
            {
                // An inherited directory may be one that this user cannot enter again.
                if is_inherited { chdir(c"/")? } else { Err(error)? }
            }
            user.map_or(Ok(()), |user| setns(user, CloneFlags::CLONE_NEWUSER))?;
            Ok(())
        };
        // SAFETY: `enter` makes only system calls, on memory that it owns.
        unsafe { command.pre_exec(enter) };
    }

    /// Returns whether the process has other mounts now.
    fn enter_mounts(&self) -> nix::Result<bool> {
        if !self.enters_root && self.tmp.is_none() {
            return Ok(false);
        }
        unshare(CloneFlags::CLONE_NEWNS)?;
        set_propagation(MsFlags::MS_SLAVE)?;
        if let Some((tmp, point)) = &self.tmp {
            mount(Some(tmp.as_c_str()), point.as_c_str(), NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
        }
        if self.enters_root {
            change_root()?;
        }
        Ok(true)
    }
}

/// A plain chroot would forbid new user namespaces, and pivot_root fails on an initramfs.
pub(crate) fn change_root() -> nix::Result<()> {
    chdir(ROOT)?;
    mount(Some("."), "/", NONE, MsFlags::MS_MOVE, NONE)?;
    chroot(".")
}

/// Moves this process into the view for good, in a new mount namespace. `prepare` can add mounts that only this process and
/// its descendants see.
pub fn enter_root(prepare: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    set_propagation(MsFlags::MS_PRIVATE)?;
    share_state()?;
    prepare()?;
    change_root()?;
    // Later mounts must reach the hosts that have a `/tmp`, and so a mount namespace, of their own.
    Ok(set_propagation(MsFlags::MS_SHARED)?)
}
