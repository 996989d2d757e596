//! Decides what the caller may do with the machine's files, from within a sandbox that may know only the caller's ID.

use std::fs::{self, File, FileTimes, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;

use nix::unistd::{AccessFlags, access};

/// The users that the sandbox's namespace knows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ownership {
    /// Whether only the caller has an ID, which is 0. Root's sandbox knows all users.
    has_one_user: bool,
}

impl Ownership {
    pub(crate) fn current() -> io::Result<Ownership> {
        let map = fs::read_to_string("/proc/self/uid_map")?;
        Ok(Ownership { has_one_user: matches!(Vec::from_iter(map.split_whitespace())[..], [_, _, "1"]) })
    }

    /// Whether any file can be [foreign](Self::is_foreign).
    pub(crate) fn has_foreign_files(self) -> bool {
        self.has_one_user
    }

    /// Whether the sandbox lacks the owner or the group of a file. overlayfs cannot copy such a file up, so a write to
    /// it, or below it, fails with `EOVERFLOW`.
    pub(crate) fn is_foreign(self, file: &Metadata) -> bool {
        self.has_one_user && (file.uid(), file.gid()) != (0, 0)
    }

    /// Gives the stand-in `copy` of a file or directory its owner, permissions and time. The stand-in of a foreign file
    /// belongs to the caller, so its owner gets just the access that the caller has to the original.
    pub(crate) fn copy_attributes(self, original: &Path, copy: &Path) -> io::Result<()> {
        let file = original.metadata()?;
        let mut mode = file.mode() & 0o7777;
        if self.is_foreign(&file) {
            mode &= !0o700;
            for (flag, bit) in [(AccessFlags::R_OK, 0o400), (AccessFlags::W_OK, 0o200), (AccessFlags::X_OK, 0o100)] {
                if access(original, flag).is_ok() {
                    mode |= bit;
                }
            }
        } else if !self.has_one_user {
            // In a container, even root lacks some IDs.
            let _ = chown(copy, Some(file.uid()), Some(file.gid()));
        }
        if file.is_file() {
            File::open(copy)?.set_times(FileTimes::new().set_modified(file.modified()?))?;
        }
        fs::set_permissions(copy, Permissions::from_mode(mode))
    }
}

pub(crate) fn is_writable(path: &Path) -> bool {
    access(path, AccessFlags::W_OK).is_ok()
}
