//! The user, groups and privileges that a service runs with.

use std::ffi::CString;
use std::io;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{Gid, Group, Uid, User, getgrouplist, setgid, setgroups, setuid};

use super::failed;

/// A user of the image.
pub(super) struct Identity {
    pub(super) uid: Uid,
    pub(super) gid: Gid,
    groups: Vec<Gid>,
    pub(super) home: String,
}

impl Identity {
    /// Looks up `USER[:GROUP]`, by name or number; an empty text means root. `extra_groups` are added to the user's own.
    pub(super) fn lookup(text: &str, extra_groups: &[String]) -> io::Result<Identity> {
        let (name, group) = text.split_once(':').unwrap_or((text, ""));
        let (uid, user) = match if name.is_empty() { Ok(0) } else { name.parse() } {
            // A number needs no entry, nor even an /etc/passwd.
            Ok(number) => (Uid::from_raw(number), User::from_uid(Uid::from_raw(number)).unwrap_or(None)),
            Err(_) => {
                let user = User::from_name(name).ok().flatten().ok_or_else(|| missing("user", name))?;
                (user.uid, Some(user))
            }
        };
        let gid = if group.is_empty() { user.as_ref().map_or(Gid::from_raw(0), |user| user.gid) } else { gid(group)? };
        let mut groups = match &user {
            Some(user) => getgrouplist(&CString::new(user.name.as_str())?, gid)?,
            None => vec![gid],
        };
        for group in extra_groups {
            groups.push(self::gid(group)?);
        }
        let home = user.map_or("/".into(), |user| user.dir.to_string_lossy().into_owned());
        Ok(Identity { uid, gid, groups, home })
    }

    /// Switches this process to the user.
    pub(super) fn assume(&self) -> io::Result<()> {
        match setgroups(&self.groups) {
            // A user namespace with a single ID forbids the call, and has no other groups to give up.
            Err(Errno::EPERM) if self.groups == [Gid::current()] => {}
            result => result.map_err(failed("set the supplementary groups"))?,
        }
        setgid(self.gid).and_then(|()| setuid(self.uid)).map_err(failed(format!("become {}:{}", self.uid, self.gid)))
    }
}

fn gid(name: &str) -> io::Result<Gid> {
    let named = || Group::from_name(name).ok().flatten().map(|group| group.gid).ok_or_else(|| missing("group", name));
    name.parse().map(Gid::from_raw).or_else(|_| named())
}

fn missing(kind: &str, name: &str) -> io::Error {
    io::Error::other(format!("the image has no {kind} {name}"))
}

/// Removes capabilities from the bounding set, so that the next program to be executed lacks them.
#[expect(unsafe_code, reason = "nix has no wrapper for PR_CAPBSET_DROP")]
pub(super) fn restrict(capabilities: &[u8], no_new_privileges: bool) -> io::Result<()> {
    for capability in capabilities {
        // SAFETY: this option of prctl(2) takes one integer and touches no memory.
        match Errno::result(unsafe { libc::prctl(libc::PR_CAPBSET_DROP, libc::c_ulong::from(*capability)) }) {
            // EINVAL: the kernel is older than the capability.
            Ok(_) | Err(Errno::EINVAL) => {}
            Err(error) => return Err(failed("drop a capability")(error)),
        }
    }
    if no_new_privileges {
        nix::sys::prctl::set_no_new_privs().map_err(failed("set no-new-privileges"))
    } else {
        Ok(())
    }
}
