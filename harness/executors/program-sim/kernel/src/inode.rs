//! The identity of regular files and directories.

use crate::abi::STATX;
use crate::shared::shared;
use crate::{Call, Machine};

shared! {
    /// The real numbers of a file. They differ between runs, so only their equality may affect one.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub struct Inode {
        /// The `st_dev`.
        pub device: u64,
        /// The `st_ino`.
        pub number: u64,
    }
}

shared! {
    /// An open regular file or directory.
    #[derive(Clone, Copy, Debug)]
    pub struct Stored {
        /// The file.
        pub inode: Inode,
        /// Whether the file is a directory.
        pub is_directory: bool,
        /// `O_DSYNC`, which cannot change while the file is open.
        pub syncs_writes: bool,
        /// Whether the file's name has entered the journal.
        pub is_named: bool,
        /// Whether the file is the log of a program.
        pub is_log: bool,
    }
}

/// Runs `statx` in the process that makes `call`, if that takes no stop, and returns the words of its result. Cached
/// attributes suffice, which saves a request to a disk with faults.
fn cached_status(machine: &impl Machine, call: &Call, directory: i32, path: u64) -> Option<[u32; 64]> {
    const AT_SYMLINK_NOFOLLOW: u64 = 0x100;
    const AT_EMPTY_PATH: u64 = 0x1000;
    const AT_STATX_DONT_SYNC: u64 = 0x4000;
    const STATX_TYPE_INO_AND_SIZE: u64 = 0x301;

    let mut words = [0_u32; 64];
    let flags = AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH | AT_STATX_DONT_SYNC;
    let args = [directory as u64, path, flags, STATX_TYPE_INO_AND_SIZE, words.as_mut_ptr() as u64, 0];
    (machine.execute(&Call { number: STATX, args, ..*call })? == 0).then_some(words)
}

/// The length that Linux has cached for the file in a call's first argument.
pub(crate) fn cached_length(machine: &impl Machine, call: &Call) -> Option<u64> {
    let words = cached_status(machine, call, call.args[0] as i32, c"".as_ptr() as u64)?;
    Some(u64::from(words[11]) << 32 | u64::from(words[10]))
}

/// Looks up a regular file or a directory in the process that makes `call`, if that takes no stop. `path` is the
/// address of a path relative to the descriptor `directory`. The empty path stands for that descriptor, and a symbolic
/// link at the end is not followed. The result has only the inode and the type.
pub(crate) fn identify(machine: &impl Machine, call: &Call, directory: i32, path: u64) -> Option<Stored> {
    const S_IFMT: u32 = 0o170_000;
    const S_IFREG: u32 = 0o100_000;
    const S_IFDIR: u32 = 0o040_000;

    let words = cached_status(machine, call, directory, path)?;
    let is_directory = match words[7] & S_IFMT {
        S_IFREG => false,
        S_IFDIR => true,
        _ => return None,
    };
    // As in `makedev`.
    let [major, minor] = [words[34], words[35]].map(u64::from);
    let device = (major & !0xfff) << 32 | (major & 0xfff) << 8 | (minor & !0xff) << 12 | minor & 0xff;
    let number = u64::from(words[9]) << 32 | u64::from(words[8]);
    Some(Stored { inode: Inode { device, number }, is_directory, syncs_writes: false, is_named: false, is_log: false })
}
