//! Reads the mount table, and adds single mounts.

use std::collections::BTreeMap;
use std::ffi::{CString, OsString};
use std::fs::{self, Permissions};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::mount::{MsFlags, mount};
use nix::sys::stat::Mode;

pub(crate) const NONE: Option<&str> = None;

/// The type of the file system at each mount point of the calling thread.
pub struct MountTable(BTreeMap<PathBuf, Vec<u8>>);

impl MountTable {
    /// Reads the current table.
    pub fn read() -> io::Result<MountTable> {
        let mut mounts = BTreeMap::new();
        for line in fs::read("/proc/thread-self/mounts")?.split(|byte| *byte == b'\n') {
            let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
            if let [_, point, kind, ..] = fields[..] {
                mounts.insert(unescape(point), kind.to_vec());
            }
        }
        Ok(MountTable(mounts))
    }

    /// The mount points inside a directory.
    pub fn below<'a>(&'a self, directory: &'a Path) -> impl Iterator<Item = &'a Path> {
        let points = self.0.range(directory.to_owned()..).map(|(point, _)| point.as_path());
        points.take_while(move |point| point.starts_with(directory)).filter(move |point| *point != directory)
    }

    /// Whether a look into the directory would make the machine mount something.
    pub(crate) fn is_automatic(&self, directory: &Path) -> bool {
        self.0.get(directory).is_some_and(|kind| kind == b"autofs")
    }
}

/// Decodes the octal escapes of the mount table, such as `\040` for a space.
fn unescape(field: &[u8]) -> PathBuf {
    let mut path = Vec::new();
    let mut rest = field;
    loop {
        rest = match rest {
            [b'\\', high @ b'0'..=b'3', middle @ b'0'..=b'7', low @ b'0'..=b'7', tail @ ..] => {
                path.push((high - b'0') << 6 | (middle - b'0') << 3 | (low - b'0'));
                tail
            }
            [byte, tail @ ..] => {
                path.push(*byte);
                tail
            }
            [] => return OsString::from_vec(path).into(),
        };
    }
}

/// Adds the path to an error.
pub(crate) fn failed<E: Into<io::Error>>(path: &Path) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("cannot mount {}: {error}", path.display()))
    }
}

/// Mounts an empty file system in memory.
pub fn mount_tmpfs(point: &Path, options: &str) -> io::Result<()> {
    mount(Some("tmpfs"), point, Some("tmpfs"), MsFlags::MS_NOSUID, Some(options)).map_err(failed(point))
}

/// Shows `source` and all mounts below it at `point`.
pub fn bind(source: &Path, point: &Path) -> io::Result<()> {
    mount(Some(source), point, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE).map_err(failed(source))
}

/// Like [`bind`], and refuses all writes. Devices stay writable.
#[expect(unsafe_code, reason = "nix has no mount_setattr")]
pub fn bind_read_only(source: &Path, point: &Path) -> io::Result<()> {
    const MOUNT_ATTR_RDONLY: u64 = 1;
    bind(source, point)?;
    let path = CString::new(point.as_os_str().as_bytes())?;
    // The fields of `struct mount_attr`. The first has the attributes to set.
    let attributes = [MOUNT_ATTR_RDONLY, 0, 0, 0];
    let flags = libc::AT_RECURSIVE | libc::AT_NO_AUTOMOUNT;
    let size = size_of_val(&attributes);
    // SAFETY: the path is terminated, and the kernel only reads `size` bytes of the attributes.
    let result =
        unsafe { libc::syscall(libc::SYS_mount_setattr, libc::AT_FDCWD, path.as_ptr(), flags, &attributes, size) };
    match Errno::result(result) {
        Err(Errno::ENOSYS) => Err(io::Error::other("protecting your files from programs needs Linux 5.12")),
        result => result.map(drop).map_err(failed(source)),
    }
}

/// Sets the propagation of all mounts of this namespace.
pub(crate) fn set_propagation(flag: MsFlags) -> nix::Result<()> {
    mount(NONE, "/", NONE, MsFlags::MS_REC | flag, NONE)
}

/// A path of a file that needs no quoting.
pub(crate) fn path_of(file: &OwnedFd) -> String {
    format!("/proc/self/fd/{}", file.as_raw_fd())
}

/// Mounts the directories `lower`, the first on top, below the writable layer `upper`.
pub(crate) fn mount_overlay(lower: &[PathBuf], upper: &Path, point: &Path) -> io::Result<()> {
    let work = upper.with_extension("work");
    fs::create_dir(&work)?;
    let mut directories = Vec::new();
    for directory in lower {
        directories.push(open(directory, OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?);
    }
    let lower: Vec<String> = directories.iter().map(path_of).collect();
    // With `xino`, all files of the overlay have one device number.
    let options = format!(
        "lowerdir={},upperdir={},workdir={},userxattr,xino=on,index=off",
        lower.join(":"),
        upper.display(),
        work.display()
    );
    mount(Some("overlay"), point, Some("overlay"), MsFlags::MS_NOSUID, Some(options.as_str()))?;
    // overlayfs creates a directory without permissions, which its owner could not delete.
    fs::set_permissions(work.join("work"), Permissions::from_mode(0o700))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_points_are_decoded_and_found_below_their_directory() {
        let points = [&br"/a"[..], br"/a/my\040disk\134", br"/a-b", br"/a/z/y"];
        let table = MountTable(points.map(|point| (unescape(point), Vec::new())).into());
        assert_eq!(Vec::from_iter(table.below("/a".as_ref())), [r"/a/my disk\", "/a/z/y"].map(Path::new));
    }
}
