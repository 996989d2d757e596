//! Gives containers a directory of this machine, such as a checkout, without copying or writing it.
//!
//! The directory is the lower layer of overlays. The controller mounts one with its changes in memory, for containers
//! that share the directory or only read it. A container that writes it alone mounts another, with the changes on its disk.

mod mask;

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{env, io};

use duress_deploy_api::container::ContainerSpec;
use duress_disk::{LAYER, LAYER_MOUNTS, LAYER_MOUNTS_WORK, Overlay};
use duress_view::can_hold_layer;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};

pub use self::mask::{create_mask, run_outputs};
use crate::entry::{STATE, bind};

/// The start of a directory's name on the shared volume. Its number follows.
const PREFIX: &str = "+host-";
/// The host's files, which are read-only.
const FILES: &str = "files";
/// The layer above them, which hides the output of runs.
const MASK: &str = "mask";
/// The mount point of a container's own overlay.
const PRIVATE: &str = "private";
/// A file in that mount point, which the overlay hides.
const UNMOUNTED: &str = ".duress-unmounted";
const NONE: Option<&str> = None;

/// The source of the layers that hide the output of runs.
#[derive(Clone, Copy, Debug)]
pub enum Masks<'a> {
    /// They are created for the run in this directory.
    ForRun(&'a Path),
    /// They exist below this directory, at the paths of the host's directories. A simulation must not see their creation.
    Prepared(&'a Path),
}

/// The place of one of the [`ContainerSpec::host_directories`] on the volume that all containers share.
#[derive(Debug)]
pub struct HostDirectory {
    number: usize,
    path: PathBuf,
}

impl HostDirectory {
    /// The name of the `spare` directory of [`mount_all`](Self::mount_all) in a run directory.
    pub const SPARE: &str = "shared-layer";

    /// The directory with this number, for a process that has the volume at `shared`.
    pub fn new(shared: impl AsRef<Path>, number: usize) -> HostDirectory {
        HostDirectory { number, path: shared.as_ref().join(format!("{PREFIX}{number}")) }
    }

    /// The writable view that is the same for all containers.
    pub fn common(&self) -> PathBuf {
        self.path.join("common")
    }

    /// Whether the backend provides layers. An engine provides only a copy, as [`common`](Self::common).
    pub fn has_layers(&self) -> bool {
        self.path.join(FILES).exists()
    }

    /// Provides the directories of `containers`, which must have been created and not yet started. The changes
    /// to the common views go to the directory `spare` if memory cannot hold them.
    pub fn mount_all(containers: &[ContainerSpec], masks: Masks<'_>, spare: &Path) -> io::Result<()> {
        let sources: BTreeMap<_, _> = containers.iter().flat_map(|spec| &spec.host_directories).collect();
        for (number, source) in sources {
            let directory = HostDirectory::new(Path::new(STATE).join("shared"), *number);
            if let Err(error) = directory.mount_common(source, masks, spare) {
                return Err(io::Error::other(format!("cannot mount {}: {error}", source.display())));
            }
        }
        Ok(())
    }

    fn mount_common(&self, source: &Path, masks: Masks<'_>, spare: &Path) -> io::Result<()> {
        let (files, mask) = (self.path.join(FILES), self.path.join(MASK));
        for directory in [&files, &mask, &self.common(), &self.path.join(PRIVATE)] {
            fs::create_dir_all(directory)?;
        }
        File::create(self.path.join(PRIVATE).join(UNMOUNTED))?;
        match mount(Some(source), &files, NONE, MsFlags::MS_BIND, NONE) {
            Err(Errno::EINVAL) => return Err(io::Error::other("another file system is mounted inside it")),
            result => result?,
        }
        // In a user namespace, a remount must repeat each restriction of the original mount.
        let restrictions = MsFlags::MS_RDONLY | MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        let flags = MsFlags::MS_BIND | MsFlags::MS_REMOUNT | restrictions;
        if mount(NONE, &files, NONE, flags, NONE).is_err() {
            mount(NONE, &files, NONE, flags | MsFlags::MS_NOEXEC, NONE)?;
        }
        match masks {
            Masks::ForRun(run) => create_mask(source, run, &mask)?,
            Masks::Prepared(root) => bind(&root.join(source.strip_prefix("/").unwrap_or(source)), &mask)?,
        }
        if can_hold_layer(&self.path)? {
            return self.mount_overlay(&self.path, &self.common());
        }
        // The options of a mount cannot hold every path.
        let layer = self.path.join("layer");
        fs::create_dir_all(spare)?;
        fs::create_dir(&layer)?;
        bind(spare, &layer)?;
        self.mount_overlay(&layer, &self.common())
    }

    /// Mounts a view whose changes go to the `disk` of `node`, unless this process has, and returns its path.
    pub fn mount_private(&self, node: &str, disk: &Path) -> io::Result<PathBuf> {
        let target = self.path.join(PRIVATE);
        if !target.join(UNMOUNTED).exists() {
            return Ok(target);
        }
        if let Err(error) = self.mount_from_layer(&disk.join(LAYER), &target) {
            if statfs(disk)?.filesystem_type() == FUSE_SUPER_MAGIC {
                return Err(error);
            }
            // The run directory may itself be on overlayfs or NFS. Without disk faults, memory serves as well.
            self.mount_from_layer(&self.path.join("nodes").join(node), &target)?;
        }
        // This call changes nothing. It shows the new device to the backend; see `announced_overlay`.
        env::set_current_dir(&target)?;
        mount(NONE, ".", NONE, MsFlags::MS_PRIVATE, NONE)?;
        env::set_current_dir("/")?;
        Ok(target)
    }

    /// The options of a mount cannot hold every path, so the layer becomes the working directory.
    fn mount_from_layer(&self, layer: &Path, target: &Path) -> io::Result<()> {
        fs::create_dir_all(layer)?;
        env::set_current_dir(layer)?;
        self.mount_overlay(".".as_ref(), target)
    }

    fn mount_overlay(&self, layer: &Path, target: &Path) -> io::Result<()> {
        if statfs(layer)?.filesystem_type() != FUSE_SUPER_MAGIC && !can_hold_layer(layer)? {
            return Err(io::Error::other("the run directory cannot hold a writable layer, and tmpfs needs Linux 6.6"));
        }
        let upper = layer.join(LAYER_MOUNTS).join(self.number.to_string());
        let work = layer.join(LAYER_MOUNTS_WORK).join(self.number.to_string());
        if !work.exists() || !upper.exists() {
            fs::create_dir_all(&upper)?;
            fs::set_permissions(&upper, self.path.join(FILES).metadata()?.permissions())?;
            fs::create_dir_all(&work)?;
            for directory in [&upper, &work, layer] {
                File::open(directory)?.sync_all()?;
            }
        }
        let options = format!(
            "lowerdir={0}/{MASK}:{0}/{FILES},upperdir={1},workdir={2},userxattr,xino=on,index=off",
            self.path.display(),
            upper.display(),
            work.display()
        );
        mount(Some("overlay"), target, Some("overlay"), MsFlags::MS_NOSUID, Some(options.as_str()))?;
        // overlayfs creates a directory without permissions, which its owner could not delete with the run.
        fs::set_permissions(work.join("work"), Permissions::from_mode(0o700))
    }
}

/// The overlay and its `st_dev`, if a thread's call of `mount` with these arguments ends [`HostDirectory::mount_private`].
pub fn announced_overlay(thread: i32, args: [u64; 6]) -> Option<(Overlay, u64)> {
    if args[3] != libc::MS_PRIVATE {
        return None;
    }
    let link = PathBuf::from(format!("/proc/{thread}/cwd"));
    let directory = link.read_link().ok()?;
    let number = directory.parent()?.file_name()?.to_str()?.strip_prefix(PREFIX)?.parse().ok()?;
    Some((Overlay::HostDirectory(number), link.metadata().ok()?.dev()))
}
