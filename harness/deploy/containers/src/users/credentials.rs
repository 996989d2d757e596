//! The user and group IDs of a process, with the rules of credentials(7) for changing them.

use nix::errno::Errno;

/// An argument that leaves an ID as it is.
pub(super) const UNCHANGED: u32 = u32::MAX;

/// The real, the effective and the saved ID of a user or a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ids(pub(super) [u32; 3]);

impl Ids {
    /// setuid(2).
    pub(super) fn set(&mut self, id: u32, is_privileged: bool) -> nix::Result<()> {
        let [real, _, saved] = self.0;
        self.0 = match id {
            UNCHANGED => return Err(Errno::EINVAL),
            _ if is_privileged => [id; 3],
            _ if id == real || id == saved => [real, id, saved],
            _ => return Err(Errno::EPERM),
        };
        Ok(())
    }

    /// setreuid(2).
    pub(super) fn set_two(&mut self, [real, effective]: [u32; 2], is_privileged: bool) -> nix::Result<()> {
        let [old_real, old_effective, _] = self.0;
        if !is_privileged && ![UNCHANGED, old_real, old_effective].contains(&real) {
            return Err(Errno::EPERM);
        }
        self.set_three([real, effective, UNCHANGED], is_privileged)?;
        if real != UNCHANGED || ![UNCHANGED, old_real].contains(&effective) {
            self.0[2] = self.0[1];
        }
        Ok(())
    }

    /// setresuid(2).
    pub(super) fn set_three(&mut self, new: [u32; 3], is_privileged: bool) -> nix::Result<()> {
        if !is_privileged && new.iter().any(|id| *id != UNCHANGED && !self.0.contains(id)) {
            return Err(Errno::EPERM);
        }
        self.0 = merged(self.0, new);
        Ok(())
    }
}

pub(super) fn merged<const N: usize>(old: [u32; N], new: [u32; N]) -> [u32; N] {
    std::array::from_fn(|at| if new[at] == UNCHANGED { old[at] } else { new[at] })
}

/// The default is root.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Credentials {
    pub(super) user: Ids,
    pub(super) group: Ids,
    pub(super) supplementary: Vec<u32>,
    /// Whether `PR_SET_KEEPCAPS` is set. `setpriv` relies on it to change its groups after its user.
    pub(super) keeps_capabilities: bool,
    /// Whether the process has made a user namespace of its own, in which the kernel's IDs apply.
    pub(super) is_native: bool,
}

impl Credentials {
    /// The effective user and group.
    pub(super) fn owner(&self) -> [u32; 2] {
        [self.user.0[1], self.group.0[1]]
    }

    pub(super) fn is_privileged(&self) -> bool {
        self.user.0[1] == 0 || self.keeps_capabilities
    }

    /// The rules of chown(2).
    pub(super) fn may_change_owner(&self, old: [u32; 2], [user, group]: [u32; 2]) -> bool {
        let [own_user, own_group] = self.owner();
        let is_member = self.supplementary.contains(&group);
        let is_own_group = is_member || [UNCHANGED, old[1], own_group].contains(&group);
        self.is_privileged()
            || [user, group] == [UNCHANGED; 2]
            || old[0] == own_user && [UNCHANGED, own_user].contains(&user) && is_own_group
    }
}
