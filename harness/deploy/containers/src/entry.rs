//! Moves a process into its host's container.
//!
//! The root is an overlay of the image and of a writable layer on the node's disk. The first process of an incarnation
//! mounts it, because the controller must not wait for a disk that a fault has stalled. Each process then makes it the
//! root of a mount namespace of its own.

use std::fs::{self, File, Permissions};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io};

use duress_deploy_api::guest::paths::{LOGS, MACHINE, SHARED, relative};
use duress_disk::{LAYER, LAYER_FILES, LAYER_WORK};
use duress_logs::assertions;
use duress_view::can_hold_layer;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::stat::{Mode, umask};
use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};
use serde::{Deserialize, Serialize};

use crate::image::UnpackedImage;

/// The environment variable that passes the `config` object of its image to a process in a container, as JSON.
pub const IMAGE_VARIABLE: &str = "DURESS_IMAGE";
/// The environment variable that holds an [`Entry`].
pub(crate) const ENTRY_VARIABLE: &str = "DURESS_CONTAINER";
/// The mount points and temporary files of all containers. The sandbox has a `/dev/shm` of its own.
pub(crate) const STATE: &str = "/dev/shm/.duress-containers";
/// The soft limit on descriptors. Docker's is between 1,024 and a billion, depending on its version. This one satisfies
/// Elasticsearch, and a program that closes every possible descriptor still starts quickly.
const OPEN_FILES: u64 = 1 << 16;
const NONE: Option<&str> = None;

/// The settings of one process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The host's directory in [`STATE`].
    pub(crate) state: PathBuf,
    pub(crate) image: UnpackedImage,
    /// The node's folder in the run directory, and that of the process's log. Both keep their paths in the container.
    pub(crate) folder: PathBuf,
    pub(crate) logs: PathBuf,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) working_dir: Option<PathBuf>,
    /// The image's program that replaces this one.
    pub(crate) program: Option<PathBuf>,
}

/// Enters a container if the controller has started this process for one. Does not return if the process is to become
/// one of the image's programs.
///
/// # Errors
/// If a mount fails, or that program cannot be executed.
#[expect(unsafe_code, reason = "the process takes the image's environment")]
pub fn enter() -> io::Result<()> {
    let Ok(json) = env::var(ENTRY_VARIABLE) else { return Ok(()) };
    let entry: Entry = serde_json::from_str(&json)?;
    // This fails if the process has several threads.
    unshare(CloneFlags::CLONE_THREAD)?;
    umask(Mode::from_bits_truncate(0o022));
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, OPEN_FILES.min(hard), hard)?;
    entry.mount_root().map_err(failed("mount the image, which needs overlayfs and Linux 5.11"))?;
    entry.change_root().map_err(failed("enter the image"))?;
    // SAFETY: the process has one thread.
    unsafe { env::remove_var(ENTRY_VARIABLE) };
    for (name, value) in &entry.environment {
        if name.is_empty() || name.contains(['=', '\0']) || value.contains('\0') {
            return Err(io::Error::other(format!("the environment variable {name:?} is invalid")));
        }
        let log = Path::new(value).strip_prefix(&entry.logs).ok().filter(|_| name == assertions::VARIABLE);
        // SAFETY: the process has one thread.
        unsafe { env::set_var(name, log.map_or(value.into(), |file| Path::new(LOGS).join(file))) };
    }
    env::set_current_dir(entry.working_dir.as_deref().unwrap_or("/".as_ref()))?;
    let Some(program) = &entry.program else { return Ok(()) };
    let error = Command::new(program).args(env::args_os().skip(1)).env_remove(IMAGE_VARIABLE).exec();
    Err(failed(&format!("run {} in the image", program.display()))(error))
}

/// The `st_dev` of the container that a thread is about to enter with `pivot_root`. `None` if the call is a program's own.
pub fn entered_device(thread: i32) -> Option<u64> {
    entered_marker(thread).map(|marker| marker.dev())
}

/// The status of the image's marker file in that container.
pub(crate) fn entered_marker(thread: i32) -> Option<fs::Metadata> {
    let root = PathBuf::from(format!("/proc/{thread}/cwd"));
    root.read_link().ok().filter(|path| path.starts_with(STATE))?;
    // A program may have removed the marker. The root still shows the device.
    root.join(UnpackedImage::MARKER).metadata().or_else(|_| root.metadata()).ok()
}

impl Entry {
    /// Mounts the overlay in the sandbox's namespace, unless another process has.
    fn mount_root(&self) -> io::Result<()> {
        let lock = File::open(&self.state)?;
        lock.lock()?;
        if self.state.join("root/proc").exists() {
            return Ok(());
        }
        fs::create_dir_all(self.state.join("shm"))?;
        fs::set_permissions(self.state.join("shm"), Permissions::from_mode(0o1777))?;
        fs::write(self.state.join("hosts"), fs::read("/etc/hosts").unwrap_or_default())?;
        let data = self.folder.join("data");
        // A wipe and a replacement of the container remove the layer on the disk, which also stands for one in memory.
        if !data.join(LAYER).join(LAYER_WORK).exists() {
            if self.state.join(LAYER).exists() {
                fs::remove_dir_all(self.state.join(LAYER))?;
            }
            create_layer(&data)?;
        }
        if statfs(&data)?.filesystem_type() == FUSE_SUPER_MAGIC {
            return self.mount_overlay(&data);
        }
        if can_hold_layer(&data)? && self.mount_overlay(&data).is_ok() {
            return Ok(());
        }
        // Without disk faults, memory serves as well.
        if !can_hold_layer(&self.state)? {
            return Err(io::Error::other("the run directory cannot hold a writable layer, and tmpfs needs Linux 6.6"));
        }
        create_layer(&self.state)?;
        self.mount_overlay(&self.state)
    }

    fn mount_overlay(&self, disk: &Path) -> io::Result<()> {
        let layer = disk.join(LAYER);
        // The options cannot hold every path, so they name a descriptor and the working directory. With `xino`, the files
        // of the layer keep their inode numbers, and those of the image get a prefix.
        let image = File::open(self.image.root())?;
        env::set_current_dir(&layer)?;
        let lower = format!("/proc/self/fd/{}:{}/mount-points", image.as_raw_fd(), self.state.display());
        let options =
            format!("lowerdir={lower},upperdir={LAYER_FILES},workdir={LAYER_WORK},userxattr,xino=on,index=off");
        mount(Some("overlay"), &self.state.join("root"), Some("overlay"), MsFlags::MS_NOSUID, Some(options.as_str()))?;
        // overlayfs creates a directory without permissions, which its owner could not delete with the run.
        fs::set_permissions(Path::new(LAYER_WORK).join("work"), Permissions::from_mode(0o700))
    }

    fn change_root(&self) -> io::Result<()> {
        unshare(CloneFlags::CLONE_NEWNS)?;
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
        let folder = self.folder.canonicalize()?;
        let logs = self.logs.canonicalize()?;
        env::set_current_dir(self.state.join("root"))?;
        nix::unistd::pivot_root(".", relative(MACHINE))?;
        // From here on, the image's symbolic links resolve inside it.
        let on_machine = |path: &Path| Path::new(MACHINE).join(path.strip_prefix("/").unwrap_or(path));
        let mounts = [
            ("/proc".into(), "/proc"),
            ("/sys".into(), "/sys"),
            (Path::new(STATE).join("dev"), "/dev"),
            (self.state.join("shm"), "/dev/shm"),
            (self.state.join("hosts"), "/etc/hosts"),
            (Path::new(STATE).join("shared"), SHARED),
            (logs.clone(), LOGS),
        ];
        mounts.iter().try_for_each(|(source, target)| bind(&on_machine(source), target.as_ref()))?;
        for (source, target) in
            [(&folder, &self.folder)].into_iter().chain((logs != folder).then_some((&logs, &self.logs)))
        {
            bind(&on_machine(source), target)
                .or_else(|_| fs::create_dir_all(target).and_then(|()| bind(&on_machine(source), target)))?;
        }
        Ok(umount2(MACHINE, MntFlags::MNT_DETACH)?)
    }
}

/// Creates the directories of an empty writable layer on `disk`, unless they exist.
fn create_layer(disk: &Path) -> io::Result<()> {
    let layer = disk.join(LAYER);
    [LAYER_FILES, LAYER_WORK].into_iter().try_for_each(|name| fs::create_dir_all(layer.join(name)))?;
    [&layer, disk].into_iter().try_for_each(|directory| File::open(directory)?.sync_all())
}

pub(crate) fn bind(source: &Path, target: &Path) -> io::Result<()> {
    let mounted = mount(Some(source), target, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE);
    mounted.map_err(|errno| failed(&format!("mount {}", target.display()))(errno.into()))
}

pub(crate) fn mount_tmpfs(target: &Path) -> io::Result<()> {
    Ok(mount(Some("tmpfs"), target, Some("tmpfs"), MsFlags::MS_NOSUID, Some("mode=755"))?)
}

fn failed(action: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("cannot {action}: {error}"))
}
