//! The file system of a simulation: the machine's, with a fresh `/tmp` and the run's files below `/duress`.
//!
//! An unprivileged user can't create `/duress`, so the root is a tmpfs into which the machine's directories are bound.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use duress_containers::UnpackedImage;
use duress_deploy_api::guest::paths;
pub use duress_program_sim_api::RUN_DIRECTORY;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

/// The directory of everything that belongs to the simulation.
pub(crate) const BASE: &str = "/duress";
/// This executable, as simulated programs see it.
pub const EXECUTABLE: &str = "/duress/bin/duress";
pub(crate) const HOME: &str = "/duress/home";
/// The cache of container images, in a run that has any.
pub(crate) const IMAGE_CACHE: &str = "/duress/cache";
/// The layers that hide the output of runs in the directories that containers mount.
pub(crate) const MASKS: &str = "/duress/masks";
/// A directory on the real disk for the changes to those directories, which tmpfs cannot hold before Linux 6.6.
pub(crate) const SPARE_LAYER: &str = "/duress/spare-layer";

/// The mount point of the root until it is entered. It belongs to the sandbox's own `/proc`, so it hides no user's file.
const STAGING: &str = "/proc/sys";
/// Directories with sockets of name services outside the simulation.
const HIDDEN: [&str; 3] = ["/run/nscd", "/run/systemd", "/var/lib/sss"];
/// The loader maps its cache before any library, so the size of that file decides the addresses of all of them.
const LIBRARY_CACHE_BYTES: u64 = 512 << 10;
pub(super) const NONE: Option<&str> = None;

/// The location of a path of the simulation for a process that has not [entered](enter) the root.
pub(super) fn staged(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    Path::new(STAGING).join(path.strip_prefix("/").unwrap_or(path))
}

/// Creates the root, with the entries of the directory `system`. The entries of its `/tmp` that hold one of the `named` paths
/// stay visible.
pub(super) fn create(system: &Path, named: &BTreeSet<PathBuf>) -> io::Result<()> {
    mount_tmpfs("/", "mode=755")?;
    // Keeps the root out of the recursive binds below it.
    mount(NONE, STAGING, NONE, MsFlags::MS_UNBINDABLE, NONE)?;
    for directory in [RUN_DIRECTORY, HOME] {
        mount_tmpfs(directory, "mode=755")?;
    }
    mount_tmpfs("/tmp", "mode=1777")?;
    ["/proc", "/sys"].into_iter().try_for_each(|directory| fs::create_dir(staged(directory)))?;
    if std::env::current_exe().and_then(|executable| bind(&executable, EXECUTABLE.as_ref())).is_err() {
        // The file has been replaced since this process started.
        fs::copy("/proc/self/exe", staged(EXECUTABLE))?;
    }
    let resolved: Vec<PathBuf> = named.iter().filter_map(|path| path.canonicalize().ok()).collect();
    let in_tmp = named.iter().chain(&resolved).filter(|path| path.starts_with("/tmp"));
    let mut entries = BTreeSet::new();
    for entry in sorted_entries(system)? {
        entries.insert(Path::new("/").join(entry.file_name().unwrap_or_default()));
    }
    entries.extend(in_tmp.map(|path| path.components().take(3).collect::<PathBuf>()));
    if system != Path::new("/") {
        // The image cache has added these to the recorded files.
        entries.retain(|entry| !entry.ends_with(UnpackedImage::MARKER) && entry != Path::new(paths::ROOT));
        bind("/dev".as_ref(), "/dev".as_ref())?;
    }
    for entry in entries.iter().filter(|entry| staged(entry).symlink_metadata().is_err()) {
        let source = system.join(entry.strip_prefix("/").unwrap_or(entry));
        if let Ok(target) = source.read_link() {
            symlink(target, staged(entry))?;
        } else if source.is_dir() || source.is_file() {
            bind(&source, entry)?;
        }
    }
    if system != Path::new("/") {
        // The outer sandbox has its own copy, which the controller fills.
        mount(Some("/etc/hosts"), &staged("/etc/hosts"), NONE, MsFlags::MS_BIND, NONE)?;
    }
    if let Some(file) = resolve(system, "etc/resolv.conf") {
        // Lookups that /etc/hosts does not answer are refused at once.
        cover(&file, b"nameserver 127.0.0.1\n", 0)?;
    }
    if let Some(file) = resolve(system, "etc/ld.so.cache") {
        cover(&file, &fs::read(staged(&file))?, LIBRARY_CACHE_BYTES)?;
    }
    for directory in HIDDEN.iter().filter(|directory| staged(directory).is_dir()) {
        mount_tmpfs(directory, "mode=755")?;
    }
    Ok(())
}

/// The path in the simulation of an existing file below `system`, without links.
fn resolve(system: &Path, relative: &str) -> Option<PathBuf> {
    let real = system.join(relative).canonicalize().ok()?;
    Some(Path::new("/").join(real.strip_prefix(system.canonicalize().ok()?).ok()?))
}

/// Hides a file behind one with these contents, which zeros extend to `min_length` bytes.
fn cover(file: &Path, contents: &[u8], min_length: u64) -> io::Result<()> {
    let substitute = staged(RUN_DIRECTORY).join("substitute");
    fs::write(&substitute, contents)?;
    File::options().write(true).open(&substitute)?.set_len(min_length.max(contents.len() as u64))?;
    mount(Some(&substitute), &staged(file), NONE, MsFlags::MS_BIND, NONE)?;
    fs::remove_file(substitute)
}

/// Gives the calling process, the first of its PID namespace, a mount namespace in which the root has a `/proc`.
pub(super) fn mount_proc() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    Ok(mount(Some("proc"), &staged("/proc"), Some("proc"), flags, NONE)?)
}

/// Moves the calling process into the root, after [`mount_proc`].
pub(super) fn enter() -> io::Result<()> {
    std::env::set_current_dir(STAGING)?;
    // A plain chroot would forbid the user namespaces of `root: false`, and pivot_root fails on an initramfs.
    mount(Some("."), "/", NONE, MsFlags::MS_MOVE, NONE)?;
    std::os::unix::fs::chroot(".")?;
    std::env::set_current_dir(HOME)
}

/// Makes the root's mounts ordinary ones, after the last [`bind`].
pub(super) fn finish() -> io::Result<()> {
    Ok(mount(NONE, STAGING, NONE, MsFlags::MS_PRIVATE, NONE)?)
}

/// Makes the machine's file or directory `source` visible at `target`.
pub(super) fn bind(source: &Path, target: &Path) -> io::Result<()> {
    let point = staged(target);
    if source.is_dir() {
        fs::create_dir_all(&point)?;
    } else {
        point.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::create_new(&point)?;
    }
    mount(Some(source), &point, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)
        .map_err(|errno| io::Error::other(format!("cannot bind {}: {errno}", source.display())))
}

pub(super) fn mount_tmpfs(target: &str, options: &str) -> io::Result<()> {
    fs::create_dir_all(staged(target))?;
    Ok(mount(Some("tmpfs"), &staged(target), Some("tmpfs"), MsFlags::MS_NOSUID, Some(options))?)
}

pub(super) fn sorted_entries(directory: &Path) -> io::Result<BTreeSet<PathBuf>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect()
}
