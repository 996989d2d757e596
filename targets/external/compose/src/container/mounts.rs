//! Creates a node's volumes and mounts them, in a mount namespace that ends with the service's process.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{MetadataExt, chown, lchown, symlink};
use std::path::{Path, PathBuf};

use duress_containers::{HostDirectory, Provision};
use duress_deploy_api::guest::paths;
use nix::fcntl::{OFlag, open};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};
use nix::sys::statvfs::statvfs;
use serde::{Deserialize, Serialize};

use super::{SHARED, failed};

const HOSTS: &str = "/etc/hosts";
const NONE: Option<&str> = None;

/// One mount, with its storage decided.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Mounted {
    pub(crate) target: PathBuf,
    pub(crate) read_only: bool,
    pub(crate) backing: Backing,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Backing {
    /// A tmpfs with these options.
    Tmpfs(Vec<String>),
    /// The content of an archive, unpacked where no disk fault applies.
    Private(PathBuf),
    /// `subpath` of a directory on the node's disk or on the shared volume.
    Directory { path: PathBuf, subpath: PathBuf, seed: VolumeSeed },
    /// `subpath` of the [`HostDirectory`] with this number. If a node is its only `writer`, the changes go to that node's
    /// disk. `path` is the place for an empty source, and for the writer's copy under an engine.
    Host { number: usize, writer: Option<String>, path: PathBuf, subpath: PathBuf },
}

/// The initial content of a directory.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum VolumeSeed {
    Empty,
    /// The image's files at the mount's target.
    Image,
    /// The files of a directory.
    Copy(PathBuf),
}

/// The name of the top entry of an archive.
pub(crate) const ARCHIVE_ROOT: &str = "root";

/// The directory of an anonymous volume on the node's disk. It cannot collide with the name of a volume.
pub(crate) fn disk_name(target: &Path) -> String {
    target.to_string_lossy().replace('/', "+")
}

/// Moves this process into a mount namespace of its own, in which `/etc/hosts` can be replaced.
fn enter_namespace() -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).map_err(failed("create a mount namespace"))?;
    mount(NONE, "/", NONE, MsFlags::MS_PRIVATE | MsFlags::MS_REC, NONE).map_err(failed("make the mounts private"))?;
    // The harness's hosts file is unlinked, and nothing can be mounted over such a file. It may be absent.
    let _ = umount2(HOSTS, MntFlags::MNT_DETACH);
    Ok(())
}

/// Puts `lines` at the top of `/etc/hosts`, for this process and its children only.
pub(crate) fn add_host_names(lines: &str) -> io::Result<()> {
    let text = [lines.as_bytes(), &fs::read(HOSTS)?].concat();
    enter_namespace()?;
    let (descriptor, path) = nix::unistd::mkstemp(&std::env::temp_dir().join("duress-hosts-XXXXXX"))?;
    let mounted = File::from(descriptor)
        .write_all(&text)
        .and_then(|()| Ok(mount(Some(&path), HOSTS, NONE, MsFlags::MS_BIND, NONE)?));
    fs::remove_file(path).and(mounted)
}

/// Mounts a service's storage and the remaining volumes of its image, and creates its working directory.
pub(super) fn apply(
    mut mounts: Vec<Mounted>,
    image_volumes: impl Iterator<Item = PathBuf>,
    disk: &Path,
    working_dir: &Path,
    read_only_root: bool,
) -> io::Result<()> {
    enter_namespace()?;
    for target in image_volumes.map(|target| Path::new("/").join(target).components().collect::<PathBuf>()) {
        if mounts.iter().all(|mount| mount.target != target) {
            let backing =
                Backing::Directory { path: disk.join(disk_name(&target)), subpath: "".into(), seed: VolumeSeed::Image };
            mounts.push(Mounted { target, read_only: false, backing });
        }
    }
    // Parents come first. All sources are opened before any is mounted, because a mount may hide later ones.
    mounts.sort_by(|a, b| a.target.cmp(&b.target));
    let open = |mount: &Mounted| mount.open().map_err(failed(format!("prepare {}", mount.target.display())));
    let sources = mounts.iter().map(open).collect::<io::Result<Vec<_>>>()?;
    let mut inner_read_only = Vec::new();
    for (mount, source) in mounts.iter().zip(sources) {
        mount.attach(source).map_err(failed(format!("mount {}", mount.target.display())))?;
        if mount.read_only {
            inner_read_only.extend(mount.open_inner_mounts()?);
        }
    }
    fs::create_dir_all(working_dir).map_err(failed(format!("create {}", working_dir.display())))?;
    let mut read_only: Vec<PathBuf> = inner_read_only.iter().map(path_of).collect();
    read_only.extend(mounts.iter().filter(|mount| mount.read_only).map(|mount| mount.target.clone()));
    read_only.extend(read_only_root.then(|| "/".into()));
    for target in &read_only {
        // In a user namespace, a remount must repeat these flags. statvfs(3) uses the same bits for them.
        let kept = MsFlags::from_bits_truncate(statvfs(target)?.flags().bits())
            & (MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC);
        let flags = kept | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
        mount(NONE, target, NONE, flags, NONE).map_err(failed(format!("make {} read-only", target.display())))?;
    }
    Ok(())
}

fn path_of(file: &impl AsRawFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

impl Mounted {
    /// Creates the storage unless it exists, and opens it. A tmpfs has none.
    fn open(&self) -> io::Result<Option<File>> {
        let source = match &self.backing {
            Backing::Tmpfs(_) => return Ok(None),
            Backing::Private(archive) => unpack(archive)?,
            Backing::Directory { path, subpath, seed } => self.create(path, subpath, seed)?,
            Backing::Host { number, writer, path, subpath } => {
                let host = HostDirectory::new(SHARED, *number);
                match (host.provision(), writer) {
                    (Provision::Nothing, _) => self.create(path, subpath, &VolumeSeed::Empty)?,
                    (_, None) => self.create(&host.common(), subpath, &VolumeSeed::Empty)?,
                    (Provision::Copy, Some(_)) => self.create(path, subpath, &VolumeSeed::Copy(host.common()))?,
                    (Provision::Layers, Some(node)) => {
                        host.mount_private(node, path.parent().unwrap_or(path))?.join(subpath)
                    }
                }
            }
        };
        File::open(source).map(Some)
    }

    /// Opens the mounts that came along with the attached source, before a later mount can hide them.
    fn open_inner_mounts(&self) -> io::Result<Vec<OwnedFd>> {
        let Backing::Host { number, subpath, .. } = &self.backing else { return Ok(Vec::new()) };
        let mut mounts = Vec::new();
        for point in HostDirectory::new(SHARED, *number).mount_points(subpath)? {
            mounts.push(open(&self.target.join(point), OFlag::O_PATH | OFlag::O_CLOEXEC, Mode::empty())?);
        }
        Ok(mounts)
    }

    /// Creates the directory `path` and its `subpath` unless they exist, and returns the latter.
    fn create(&self, path: &Path, subpath: &Path, seed: &VolumeSeed) -> io::Result<PathBuf> {
        // Containers start concurrently. The lock is released when the file is closed.
        let lock = path.starts_with(SHARED).then(|| File::open(SHARED)).transpose()?;
        lock.as_ref().map_or(Ok(()), File::lock)?;
        finish_filling(path)?;
        // Like the engine, fill a shared volume from the image of any container that finds it empty.
        let is_unused =
            || Ok::<_, io::Error>(lock.is_some() && *seed == VolumeSeed::Image && fs::read_dir(path)?.next().is_none());
        if !path.exists() || is_unused()? {
            match seed {
                VolumeSeed::Image if self.target.is_dir() => copy(&self.target.canonicalize()?, path)?,
                VolumeSeed::Copy(original) => {
                    let hint = "a large directory may need a higher `target.within`";
                    let _ = writeln!(io::stderr(), "duress: copying the files of {}; {hint}", self.target.display());
                    copy(original, path)?;
                }
                _ => fs::create_dir_all(path)?,
            }
            path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())?;
        }
        // A file's path must not end with a slash.
        let source: PathBuf = path.join(subpath).components().collect();
        if !source.exists() {
            fs::create_dir_all(&source)?;
            let mut parents = source.ancestors().skip(1).take_while(|parent| parent.starts_with(path));
            parents.try_for_each(|parent| File::open(parent)?.sync_all())?;
        }
        Ok(source)
    }

    fn attach(&self, source: Option<File>) -> io::Result<()> {
        let is_file = source.as_ref().map(File::metadata).transpose()?.is_some_and(|metadata| metadata.is_file());
        if !is_file {
            fs::create_dir_all(&self.target)?;
        } else if !self.target.exists() {
            self.target.parent().map_or(Ok(()), fs::create_dir_all)?;
            File::create(&self.target)?;
        }
        if let Backing::Tmpfs(options) = &self.backing {
            mount_tmpfs(&self.target, options)?;
        } else if let Some(source) = source {
            mount(Some(&path_of(&source)), &self.target, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
        }
        Ok(())
    }
}

fn mount_tmpfs(target: &Path, options: &[String]) -> io::Result<()> {
    let mut flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    let mut uid = 0;
    let mut gid = 0;
    let mut data = Vec::new();
    for option in options {
        match option.split_once('=') {
            Some(("uid", id)) => uid = id.parse().map_err(io::Error::other)?,
            Some(("gid", id)) => gid = id.parse().map_err(io::Error::other)?,
            Some(_) => data.push(option.as_str()),
            None => flags.set(MsFlags::MS_NOEXEC, option != "exec"),
        }
    }
    mount(Some("tmpfs"), target, Some("tmpfs"), flags, Some(data.join(",").as_str()))?;
    // An ordinary user's sandbox has only one real ID, so the owner must go through the model of users.
    chown(target, Some(uid), Some(gid))
}

/// Unpacks an archive next to itself, unless an earlier start has. Returns its top entry.
fn unpack(archive: &Path) -> io::Result<PathBuf> {
    let directory = archive.with_extension("");
    if !directory.exists() {
        let staging = staging_directory(&directory)?;
        let mut archive = tar::Archive::new(io::BufReader::new(File::open(archive)?));
        archive.set_preserve_permissions(true);
        archive.set_preserve_ownerships(true);
        archive.unpack(&staging)?;
        fs::rename(staging, &directory)?;
    }
    Ok(directory.join(ARCHIVE_ROOT))
}

/// A free path beside `directory`, at which to prepare its files. A fault can kill this process, and the next start must
/// not take a part of the files for all of them. The simulator aims no fault at a path with this name.
fn staging_directory(directory: &Path) -> io::Result<PathBuf> {
    let staging = directory.with_file_name(paths::relative(paths::ROOT));
    if staging.exists() {
        fs::remove_dir_all(&staging)?;
    }
    Ok(staging)
}

/// Copies a tree with its owners and modes, and makes the copy durable. Sockets and devices are left out.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    // Only a disk with faults can lose the files, and thousands of syncs take minutes on a real one.
    let has_faults = statfs(to.parent().unwrap_or(to)).is_ok_and(|disk| disk.filesystem_type() == FUSE_SUPER_MAGIC);
    let staging = staging_directory(to)?;
    copy_tree(from, &staging, has_faults)?;
    if !to.exists() {
        return fs::rename(staging, to);
    }
    // Another container has mounted the empty directory, so it cannot be replaced.
    copy_owner_and_mode(&from.metadata()?, to)?;
    fs::rename(staging, pending_directory(to))?;
    finish_filling(to)
}

/// The path of a complete copy whose entries have yet to move into `volume`. No volume's name starts with a dot.
fn pending_directory(volume: &Path) -> PathBuf {
    volume.with_file_name(format!(".pending-{}", volume.file_name().unwrap_or_default().display()))
}

/// Moves the pending entries into `volume`, if there are any. After a kill, the next start moves the rest.
fn finish_filling(volume: &Path) -> io::Result<()> {
    let pending = pending_directory(volume);
    if !pending.exists() {
        return Ok(());
    }
    for entry in fs::read_dir(&pending)?.collect::<io::Result<Vec<_>>>()? {
        fs::rename(entry.path(), volume.join(entry.file_name()))?;
    }
    fs::remove_dir(pending)
}

fn copy_owner_and_mode(original: &Metadata, to: &Path) -> io::Result<()> {
    lchown(to, Some(original.uid()), Some(original.gid()))?;
    fs::set_permissions(to, original.permissions())
}

fn copy_tree(from: &Path, to: &Path, syncs: bool) -> io::Result<()> {
    let metadata = from.symlink_metadata()?;
    if metadata.is_symlink() {
        return symlink(fs::read_link(from)?, to);
    } else if metadata.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            copy_tree(&entry.path(), &to.join(entry.file_name()), syncs)?;
        }
    } else if metadata.is_file() {
        fs::copy(from, to)?;
    } else {
        return Ok(());
    }
    copy_owner_and_mode(&metadata, to)?;
    if syncs {
        File::open(to)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_new_volume_starts_with_the_files_of_the_image_and_is_filled_only_once() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("image");
        let path = directory.path().join("volume");
        fs::create_dir_all(target.join("a/b")).unwrap();
        fs::write(target.join("a/file"), "text").unwrap();
        fs::set_permissions(target.join("a"), fs::Permissions::from_mode(0o700)).unwrap();
        symlink("a/file", target.join("link")).unwrap();
        let backing = Backing::Directory { path: path.clone(), subpath: "".into(), seed: VolumeSeed::Image };
        let mount = Mounted { target, read_only: false, backing };
        mount.open().unwrap();
        assert_eq!(fs::read_to_string(path.join("link")).unwrap(), "text");
        assert_eq!(path.join("a").metadata().unwrap().mode() & 0o777, 0o700);
        fs::remove_dir(path.join("a/b")).unwrap();
        mount.open().unwrap();
        assert!(!path.join("a/b").exists());
    }

    #[test]
    fn an_unfinished_copy_is_repeated_and_an_existing_directory_is_kept() {
        let directory = tempfile::tempdir().unwrap();
        let [image, new, mounted] = ["image", "new", "mounted"].map(|name| directory.path().join(name));
        fs::create_dir_all(image.join("a")).unwrap();
        symlink("a", image.join("link")).unwrap();
        fs::create_dir(&mounted).unwrap();
        let inode = mounted.metadata().unwrap().ino();
        for volume in [&new, &mounted] {
            copy_tree(&image, &staging_directory(volume).unwrap(), false).unwrap();
            copy(&image, volume).unwrap();
            assert!(volume.join("link").is_dir());
        }
        assert_eq!(mounted.metadata().unwrap().ino(), inode);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 3);
    }

    #[test]
    fn the_next_start_finishes_a_half_filled_volume() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("image");
        let path = directory.path().join("volume");
        fs::create_dir_all(path.join("moved")).unwrap();
        fs::create_dir_all(pending_directory(&path).join("left")).unwrap();
        let backing = Backing::Directory { path: path.clone(), subpath: "".into(), seed: VolumeSeed::Image };
        Mounted { target, read_only: false, backing }.open().unwrap();
        assert!(path.join("moved").is_dir() && path.join("left").is_dir());
        assert!(!pending_directory(&path).exists());
    }
}
