//! Decodes the system calls that open or rename a file.

use std::path::PathBuf;

use duress_linux::remote;

/// The positions of a call's arguments.
pub(crate) struct Signature {
    pub(crate) number: i64,
    directory: Option<usize>,
    path: usize,
    /// `None` for a call that replaces the file.
    pub(crate) flags: Option<usize>,
}

pub(crate) const CALLS: &[Signature] = &[
    Signature { number: libc::SYS_openat, directory: Some(0), path: 1, flags: Some(2) },
    Signature { number: libc::SYS_renameat, directory: Some(2), path: 3, flags: None },
    Signature { number: libc::SYS_renameat2, directory: Some(2), path: 3, flags: None },
    #[cfg(target_arch = "x86_64")]
    Signature { number: libc::SYS_open, directory: None, path: 0, flags: Some(1) },
    #[cfg(target_arch = "x86_64")]
    Signature { number: libc::SYS_creat, directory: None, path: 0, flags: None },
    #[cfg(target_arch = "x86_64")]
    Signature { number: libc::SYS_rename, directory: None, path: 1, flags: None },
];

/// A call that a stopped thread is about to make.
pub(super) struct Access {
    thread: i32,
    directory: i32,
    address: u64,
    flags: i32,
}

impl Access {
    pub(super) fn decode(thread: i32, number: i64, args: [u64; 6]) -> Option<Access> {
        let call = CALLS.iter().find(|call| call.number == number)?;
        let directory = call.directory.map_or(libc::AT_FDCWD, |at| args[at] as i32);
        let flags = call.flags.map_or(libc::O_WRONLY | libc::O_TRUNC, |at| args[at] as i32);
        let is_file = flags & (libc::O_DIRECTORY | libc::O_PATH) == 0;
        is_file.then_some(Access { thread, directory, address: args[call.path], flags })
    }

    pub(super) fn writes(&self) -> bool {
        self.flags & libc::O_ACCMODE != libc::O_RDONLY
    }

    pub(super) fn reads(&self) -> bool {
        self.flags & libc::O_ACCMODE != libc::O_WRONLY
    }

    pub(super) fn replaces(&self) -> bool {
        self.flags & libc::O_TRUNC != 0
    }

    /// The absolute path, as the thread sees it.
    pub(super) fn path(&self) -> Option<PathBuf> {
        remote::absolute(self.thread, self.directory, remote::read_path(self.thread, self.address).ok()?).ok()
    }
}
