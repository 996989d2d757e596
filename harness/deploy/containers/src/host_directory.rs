//! Gives containers a directory or a file of this machine, such as a checkout, without copying or writing it.
//!
//! Its [parts] are the lower layers of overlays. The controller mounts them with their changes in memory, for containers
//! that share the directory or only read it. A container that writes it alone mounts them again, with the changes on its disk.

mod mask;
mod parts;

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{env, io};

use duress_deploy_api::container::ContainerSpec;
use duress_disk::{LAYER, LAYER_MOUNTS, LAYER_MOUNTS_WORK, Overlay};
use duress_view::can_hold_layer;
use nix::mount::{MsFlags, mount};
use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};

pub use self::mask::run_outputs;
pub use self::parts::prepare_layers;
use self::parts::{FILES, MASK, PARTS, Part, PartKind};
use crate::entry::{STATE, bind};

/// The start of a directory's name on the shared volume. Its number follows.
const PREFIX: &str = "+host-";
/// The mount point of a container's own overlay, in the directory of a part. Other parts have none.
const PRIVATE: &str = "private";
/// A file in that mount point, which the overlay hides.
const UNMOUNTED: &str = ".duress-unmounted";
/// Only so many further parts of a run's split directories get private overlays. The simulator has a table of their devices.
const MAX_PRIVATE_PARTS: usize = 64;
const NONE: Option<&str> = None;

/// The origin of the layers of a run's sources.
#[derive(Clone, Copy, Debug)]
pub enum Layers<'a> {
    /// They are prepared for the run in this directory.
    ForRun(&'a Path),
    /// They are at their [place](Layers::place) below this directory. A simulation must not see their preparation.
    Prepared(&'a Path),
}

impl Layers<'_> {
    /// The directory below `root` for which to call [`prepare_layers`], if containers name the source `source`.
    pub fn place(root: &Path, source: &Path) -> PathBuf {
        root.join(source.strip_prefix("/").unwrap_or(source)).join("+layers")
    }
}

/// The way in which a backend provides a source.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Provision {
    /// It provides nothing, because the source is missing or empty.
    Nothing,
    /// [`HostDirectory::common`] is a copy, which is all that an engine provides.
    Copy,
    /// [`HostDirectory::mount_private`] works too.
    Layers,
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

    /// The way in which the backend has provided this source.
    pub fn provision(&self) -> Provision {
        if self.path.join(PARTS).exists() {
            Provision::Layers
        } else if self.common().exists() {
            Provision::Copy
        } else {
            Provision::Nothing
        }
    }

    /// The mount points inside a view, relative to its `subpath`.
    pub fn mount_points(&self, subpath: &Path) -> io::Result<Vec<PathBuf>> {
        if self.provision() != Provision::Layers {
            return Ok(Vec::new());
        }
        let parts = parts::read(&self.path)?;
        let inside = parts.iter().filter_map(|part| Path::new(&part.path).strip_prefix(subpath).ok());
        Ok(inside.filter(|path| !path.as_os_str().is_empty()).map(Path::to_owned).collect())
    }

    /// Provides the sources of `containers`, which must have been created and not yet started. The changes
    /// to the common views go to the directory `spare` if memory cannot hold them.
    pub fn mount_all(containers: &[ContainerSpec], layers: Layers<'_>, spare: &Path) -> io::Result<()> {
        let sources: BTreeMap<_, _> = containers.iter().flat_map(|spec| &spec.host_directories).collect();
        if sources.is_empty() {
            return Ok(());
        }
        // Containers cannot see this directory. The layer of a file has its neighbours too.
        let hidden = Path::new(STATE).join("sources");
        let changes = hidden.join("changes");
        fs::create_dir_all(&changes)?;
        if !can_hold_layer(&changes)? {
            fs::create_dir_all(spare)?;
            bind(spare, &changes)?;
        }
        let mut private_parts = MAX_PRIVATE_PARTS;
        for (number, source) in sources {
            let directory = HostDirectory::new(Path::new(STATE).join("shared"), *number);
            // The options of a mount cannot hold every path, so the layers get one that they can.
            let own = hidden.join(number.to_string());
            let prepared = match layers {
                Layers::ForRun(run) => prepare_layers(source, run, &own),
                Layers::Prepared(root) => fs::create_dir(&own).and_then(|()| bind(&Layers::place(root, source), &own)),
            };
            if let Err(error) = prepared.and_then(|()| directory.mount_common(&own, &changes, &mut private_parts)) {
                return Err(io::Error::other(format!("cannot mount {}: {error}", source.display())));
            }
        }
        Ok(())
    }

    /// Assembles the common view, and gives containers the layers for their own. `private_parts` counts down.
    fn mount_common(&self, layers: &Path, changes: &Path, private_parts: &mut usize) -> io::Result<()> {
        let parts = parts::read(layers)?;
        let Some(first) = parts.first() else { return Ok(()) };
        fs::create_dir(&self.path)?;
        if first.kind == PartKind::Directory {
            fs::create_dir(self.common())?;
        } else {
            File::create(self.common())?;
        }
        for (index, part) in parts.iter().enumerate() {
            let lower = layers.join(index.to_string());
            let own_changes = changes.join(format!("{}-{index}", self.number));
            let point = inside(&self.common(), part);
            match &part.kind {
                PartKind::Directory => {
                    mount_overlay(&lower, &own_changes.join("upper"), &own_changes.join("work"), &point)?;
                }
                PartKind::File(name) => {
                    let directory = own_changes.join("directory");
                    fs::create_dir_all(&directory)?;
                    mount_overlay(&lower, &own_changes.join("upper"), &own_changes.join("work"), &directory)?;
                    bind(&directory.join(name), &point)?;
                }
                PartKind::ReadOnlyFile => bind(&lower.join(FILES), &point)?,
            }
            let is_further = index > 0;
            if part.kind == PartKind::Directory && (!is_further || *private_parts > 0) {
                *private_parts -= usize::from(is_further);
                self.offer_layers(index, &lower)?;
            }
        }
        fs::write(self.path.join(PARTS), fs::read(layers.join(PARTS))?)
    }

    fn offer_layers(&self, index: usize, lower: &Path) -> io::Result<()> {
        let part = self.path.join(index.to_string());
        for name in [FILES, MASK] {
            fs::create_dir_all(part.join(name))?;
            bind(&lower.join(name), &part.join(name))?;
        }
        fs::create_dir(part.join(PRIVATE))?;
        File::create(part.join(PRIVATE).join(UNMOUNTED)).map(drop)
    }

    /// Mounts a view of a directory whose changes go to the `disk` of `node`, unless this process has, and returns its path.
    pub fn mount_private(&self, node: &str, disk: &Path) -> io::Result<PathBuf> {
        let private = |index: usize| self.path.join(index.to_string()).join(PRIVATE);
        let top = private(0);
        if !top.join(UNMOUNTED).exists() {
            return Ok(top);
        }
        for (index, part) in parts::read(&self.path)?.iter().enumerate() {
            let view = if private(index).exists() {
                self.mount_private_part(index, node, disk)?;
                private(index)
            } else {
                inside(&self.common(), part)
            };
            if index > 0 {
                mount(Some(&view), &inside(&top, part), NONE, MsFlags::MS_BIND, NONE)?;
            }
        }
        Ok(top)
    }

    fn mount_private_part(&self, index: usize, node: &str, disk: &Path) -> io::Result<()> {
        let part = self.path.join(index.to_string());
        let name = format!("{}-{index}", self.number);
        let mount_from = |layer: PathBuf| {
            // The options of a mount cannot hold every path, so the layer becomes the working directory.
            fs::create_dir_all(&layer)?;
            env::set_current_dir(layer)?;
            let [upper, work] = [LAYER_MOUNTS, LAYER_MOUNTS_WORK].map(|parent| Path::new(".").join(parent).join(&name));
            mount_overlay(&part, &upper, &work, &part.join(PRIVATE))
        };
        if let Err(error) = mount_from(disk.join(LAYER)) {
            if statfs(disk)?.filesystem_type() == FUSE_SUPER_MAGIC {
                return Err(error);
            }
            // The run directory may itself be on overlayfs or NFS. Without disk faults, memory serves as well.
            mount_from(self.path.join("nodes").join(node))?;
        }
        // This call changes nothing. It shows the new device to the backend; see `announced_overlay`.
        env::set_current_dir(part.join(PRIVATE))?;
        mount(NONE, ".", NONE, MsFlags::MS_PRIVATE, NONE)?;
        env::set_current_dir("/")
    }
}

/// The path of a part in a view. It has no trailing slash, because the view may be a file.
fn inside(view: &Path, part: &Part) -> PathBuf {
    view.join(&part.path).components().collect()
}

/// Mounts the layers in the directory `part` at `target`, and creates `upper` and `work` unless they exist.
fn mount_overlay(part: &Path, upper: &Path, work: &Path, target: &Path) -> io::Result<()> {
    if !work.exists() || !upper.exists() {
        fs::create_dir_all(upper)?;
        fs::set_permissions(upper, part.join(FILES).metadata()?.permissions())?;
        fs::create_dir_all(work)?;
        for directory in [upper, work].into_iter().chain(upper.ancestors().nth(2)) {
            File::open(directory)?.sync_all()?;
        }
    }
    if statfs(upper)?.filesystem_type() != FUSE_SUPER_MAGIC && !can_hold_layer(upper)? {
        return Err(io::Error::other("the run directory cannot hold a writable layer, and tmpfs needs Linux 6.6"));
    }
    let options = format!(
        "lowerdir={0}/{MASK}:{0}/{FILES},upperdir={1},workdir={2},userxattr,xino=on,index=off",
        part.display(),
        upper.display(),
        work.display()
    );
    mount(Some("overlay"), target, Some("overlay"), MsFlags::MS_NOSUID, Some(options.as_str()))?;
    // overlayfs creates a directory without permissions, which its owner could not delete with the run.
    fs::set_permissions(work.join("work"), Permissions::from_mode(0o700))
}

/// The overlay and its `st_dev`, if a thread's call of `mount` with these arguments follows the mounting of a private part.
pub fn announced_overlay(thread: i32, args: [u64; 6]) -> Option<(Overlay, u64)> {
    if args[3] != libc::MS_PRIVATE {
        return None;
    }
    let link = PathBuf::from(format!("/proc/{thread}/cwd"));
    let directory = link.read_link().ok()?;
    let part = directory.parent()?;
    let index = part.file_name()?.to_str()?.parse().ok()?;
    let number = part.parent()?.file_name()?.to_str()?.strip_prefix(PREFIX)?.parse().ok()?;
    Some((Overlay::HostDirectory(number, index), link.metadata().ok()?.dev()))
}
