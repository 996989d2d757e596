//! The user, groups and privileges that a service runs with.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::{fs, io};

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};

use super::failed;

/// A user of the image.
pub(super) struct Identity {
    uid: Uid,
    gid: Gid,
    groups: Vec<Gid>,
    pub(super) home: String,
}

impl Identity {
    /// Looks up `USER[:GROUP]`, by name or number; an empty text means root. `extra_groups` are added to the user's own.
    pub(super) fn lookup(text: &str, extra_groups: &[String]) -> io::Result<Identity> {
        let (name, group) = text.split_once(':').unwrap_or((text, ""));
        // The C library would load the image's name service modules, which belong to another C library.
        let [passwd, all_groups] = ["/etc/passwd", "/etc/group"]
            .map(|file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned());
        let (uid, user) = find(&passwd, "user", if name.is_empty() { "0" } else { name })?;
        let gid_of = |name: &str| find(&all_groups, "group", name).map(|(gid, _)| Gid::from_raw(gid));
        let gid = gid_of(if group.is_empty() { user.get(3).unwrap_or(&"0") } else { group })?;
        let has_member =
            |entry: &Vec<&str>| entry.get(3).is_some_and(|all| all.split(',').any(|one| user.first() == Some(&one)));
        let mut groups = vec![gid];
        for name in
            entries(&all_groups).filter(has_member).map(|entry| entry[2]).chain(extra_groups.iter().map(String::as_str))
        {
            groups.extend(Some(gid_of(name)?).filter(|gid| !groups.contains(gid)));
        }
        Ok(Identity { uid: Uid::from_raw(uid), gid, groups, home: user.get(5).unwrap_or(&"/").to_string() })
    }

    /// Switches this process to the user.
    pub(super) fn assume(&self) -> io::Result<()> {
        self.set_ids().map_err(failed(format!("become {}:{}", self.uid, self.gid)))
    }

    /// Makes a command run as the user.
    #[expect(unsafe_code, reason = "`Command` has no stable way to set supplementary groups")]
    pub(super) fn assign_to(self, command: &mut Command) {
        // SAFETY: the closure makes only system calls, and allocates nothing.
        unsafe { command.pre_exec(move || Ok(self.set_ids()?)) };
    }

    fn set_ids(&self) -> nix::Result<()> {
        match setgroups(&self.groups) {
            // A user namespace with a single ID forbids the call, and has no other groups to give up.
            Err(Errno::EPERM) if self.groups == [Gid::current()] => {}
            result => result?,
        }
        setgid(self.gid).and_then(|()| setuid(self.uid))
    }
}

/// The fields of each line of passwd(5) or group(5). The first is a name, and the third its number.
fn entries(file: &str) -> impl Iterator<Item = Vec<&str>> {
    file.lines().map(|line| line.split(':').collect::<Vec<_>>()).filter(|fields| fields.len() > 2)
}

/// The number and the entry for a name. A number needs no entry.
fn find<'a>(file: &'a str, kind: &str, name: &str) -> io::Result<(u32, Vec<&'a str>)> {
    let number = name.parse().ok();
    let entry = entries(file).find(|entry| entry[if number.is_some() { 2 } else { 0 }] == name).unwrap_or_default();
    let number = number.or_else(|| entry.get(2)?.parse().ok());
    Ok((number.ok_or_else(|| io::Error::other(format!("the image has no {kind} {name}")))?, entry))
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
