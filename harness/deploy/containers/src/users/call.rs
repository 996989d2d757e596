//! Decodes the system calls that create a file, or that read or change its owner.

use std::fs::File;
use std::path::PathBuf;

use duress_linux::remote;
use libc::{AT_EMPTY_PATH, AT_SYMLINK_NOFOLLOW};
use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::stat::Mode;

/// A call that a stopped thread is about to make.
#[derive(Clone, Copy, Debug)]
pub struct SystemCall {
    pub thread: i32,
    pub number: i64,
    pub args: [u64; 6],
}

/// The effect of a call on a file. The numbers are indices of arguments.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Effect {
    Create,
    /// Creates the file if these flags say so.
    Open(usize),
    Rename,
    /// Takes the user here, and the group next.
    Chown(usize),
    /// Writes a `struct stat` or a `struct statx` here.
    Stat(usize),
}

/// The arguments that name the file.
#[derive(Clone, Copy)]
pub(super) enum Name {
    Descriptor,
    /// A directory at this index, then a path, and the index of the `AT_*` flags.
    At(usize, Option<usize>),
    /// A path at this index, and whether a link is followed.
    #[cfg(target_arch = "x86_64")]
    Path(usize, bool),
}

pub(super) const FILE_CALLS: &[(i64, Effect, Name)] = &[
    (libc::SYS_fstat, Effect::Stat(1), Name::Descriptor),
    (libc::SYS_newfstatat, Effect::Stat(2), Name::At(0, Some(3))),
    (libc::SYS_statx, Effect::Stat(4), Name::At(0, Some(2))),
    (libc::SYS_openat, Effect::Open(2), Name::At(0, None)),
    (libc::SYS_mkdirat, Effect::Create, Name::At(0, None)),
    (libc::SYS_mknodat, Effect::Create, Name::At(0, None)),
    (libc::SYS_symlinkat, Effect::Create, Name::At(1, None)),
    (libc::SYS_renameat, Effect::Rename, Name::At(0, None)),
    (libc::SYS_renameat2, Effect::Rename, Name::At(0, None)),
    (libc::SYS_fchown, Effect::Chown(1), Name::Descriptor),
    (libc::SYS_fchownat, Effect::Chown(2), Name::At(0, Some(4))),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_stat, Effect::Stat(1), Name::Path(0, true)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_lstat, Effect::Stat(1), Name::Path(0, false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_open, Effect::Open(1), Name::Path(0, true)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_creat, Effect::Create, Name::Path(0, true)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_mkdir, Effect::Create, Name::Path(0, false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_mknod, Effect::Create, Name::Path(0, false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_symlink, Effect::Create, Name::Path(1, false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_rename, Effect::Rename, Name::Path(0, false)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_chown, Effect::Chown(1), Name::Path(0, true)),
    #[cfg(target_arch = "x86_64")]
    (libc::SYS_lchown, Effect::Chown(1), Name::Path(0, false)),
];

/// The file that a call names.
pub(super) enum Target {
    Descriptor(i32),
    /// An absolute path, and whether a link in its last component is followed.
    Path(PathBuf, bool),
}

impl Target {
    pub(super) fn of(SystemCall { thread, args, .. }: SystemCall, name: Name) -> nix::Result<Target> {
        let (directory, address, flags) = match name {
            Name::Descriptor => return Ok(Target::Descriptor(args[0] as i32)),
            Name::At(at, flags) => (args[at] as i32, args[at + 1], flags.map_or(0, |at| args[at] as i32)),
            #[cfg(target_arch = "x86_64")]
            Name::Path(at, follows) => (libc::AT_FDCWD, args[at], if follows { 0 } else { AT_SYMLINK_NOFOLLOW }),
        };
        let path = if address == 0 { PathBuf::new() } else { remote::read_path(thread, address)? };
        match path.as_os_str().is_empty() {
            true if flags & AT_EMPTY_PATH == 0 => Err(Errno::ENOENT),
            true => Ok(Target::Descriptor(directory)),
            false => Ok(Target::Path(remote::absolute(thread, directory, path)?, flags & AT_SYMLINK_NOFOLLOW == 0)),
        }
    }

    /// Whether the path may lead through `/proc/self`, which means another process to the one that looks it up.
    pub(super) fn depends_on_caller(&self) -> bool {
        let prefixes = ["/proc", "/dev/fd", "/dev/stdin", "/dev/stdout", "/dev/stderr"];
        matches!(self, Target::Path(path, _) if prefixes.iter().any(|prefix| path.starts_with(prefix)))
    }

    /// Whether the file is a symbolic link to such a path.
    pub(super) fn links_to_caller(&self, thread: i32) -> bool {
        let Target::Path(path, true) = self else { return false };
        let Ok(link) = remote::open(thread, path, OFlag::O_NOFOLLOW) else { return false };
        let Ok(destination) = nix::fcntl::readlinkat(&link, "") else { return false };
        Target::Path(destination.into(), true).depends_on_caller()
    }

    /// Opens the file with `O_PATH`.
    pub(super) fn open(&self, thread: i32) -> nix::Result<File> {
        match self {
            Target::Path(path, follows) => {
                remote::open(thread, path, if *follows { OFlag::empty() } else { OFlag::O_NOFOLLOW })
            }
            Target::Descriptor(descriptor) => {
                let link = remote::descriptor_link(thread, *descriptor);
                let flags = OFlag::O_PATH | OFlag::O_CLOEXEC;
                nix::fcntl::open(&link, flags, Mode::empty()).map(File::from).map_err(|_| Errno::EBADF)
            }
        }
    }
}
