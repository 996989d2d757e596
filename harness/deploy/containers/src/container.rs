//! The controller's side of a host that runs in an image.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use duress_deploy_api::ProcessSpec;
use duress_deploy_api::container::Release;
use duress_disk::{LAYER, LAYER_FILES, LAYER_WORK};
use duress_view::can_hold_layer;
use nix::mount::{MntFlags, umount2};
use serde_json::{Map, Value};

use crate::entry::{ENTRY_VARIABLE, Entry, IMAGE_VARIABLE, STATE, bind, mount_tmpfs};
use crate::image::{PinnedImage, RunImages, UnpackedImage};

/// Docker's default.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const DEVICES: [&str; 6] = ["full", "null", "random", "tty", "urandom", "zero"];
const DEVICE_LINKS: [(&str, &str); 4] = [("fd", ""), ("stdin", "/0"), ("stdout", "/1"), ("stderr", "/2")];

/// The properties of a backend that concern its containers.
#[derive(Clone, Copy, Debug)]
pub struct Runtime<'a> {
    /// The backend's name.
    pub backend: &'static str,
    /// The cache of images, as the controller sees it.
    pub cache: &'a Path,
    /// Variables that every process needs on this backend.
    pub environment: &'a [(&'a str, &'a str)],
}

/// A host whose processes run in an image.
#[derive(Debug)]
pub struct Container {
    /// The settings that all of its processes share.
    entry: Entry,
    /// The same for the previous release, if the host has another image there.
    previous: Option<Entry>,
    /// Whether processes start in that image now.
    is_previous: AtomicBool,
    /// The [variables of the backend](Runtime::environment), which this program needs for its own start too.
    backend_variables: Vec<(String, String)>,
}

impl Container {
    /// Prepares the containers of the run in `directory`, by host. This must precede the mounting of the nodes' disks.
    pub fn create_all(
        directory: &Path,
        images: &RunImages,
        runtime: Runtime<'_>,
    ) -> io::Result<BTreeMap<String, Container>> {
        create_shared_files()?;
        let create = |(host, pinned): (&String, &PinnedImage)| {
            Ok((host.clone(), Container::create(&std::path::absolute(directory)?, host, pinned, runtime)?))
        };
        images.0.iter().map(create).collect()
    }

    fn create(directory: &Path, host: &str, pinned: &PinnedImage, runtime: Runtime<'_>) -> io::Result<Container> {
        let state = Path::new(STATE).join("hosts").join(host);
        let folder = directory.join("nodes").join(host);
        for parent in ["nodes", "actions"] {
            let below_root: PathBuf = directory.join(parent).join(host).iter().skip(1).collect();
            fs::create_dir_all(state.join("mount-points").join(below_root))?;
        }
        fs::create_dir(state.join("root"))?;
        let layer = folder.join("data").join(LAYER);
        [LAYER_FILES, LAYER_WORK].into_iter().try_for_each(|name| fs::create_dir_all(layer.join(name)))?;
        fs::set_permissions(layer.join(LAYER_FILES), Permissions::from_mode(0o755))?;

        let entry_for = |pinned: &PinnedImage| {
            let image = UnpackedImage::in_cache(runtime.cache, &pinned.digest);
            let environment = environment(host, &image, runtime)?;
            let (logs, working_dir, program) = Default::default();
            let state = state.clone();
            let folder = folder.clone();
            io::Result::Ok(Entry { state, image, folder, logs, environment, working_dir, program })
        };
        Ok(Container {
            entry: entry_for(pinned)?,
            previous: pinned.previous.as_deref().map(entry_for).transpose()?,
            is_previous: AtomicBool::new(false),
            backend_variables: runtime.environment.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
        })
    }

    /// Whether the writable layers of the run in `directory` need the nodes' FUSE disks, because neither that directory
    /// nor memory can hold them. This must follow [`create_all`](Self::create_all).
    pub fn need_disks(directory: &Path) -> io::Result<bool> {
        Ok(!can_hold_layer(directory)? && !can_hold_layer(STATE.as_ref())?)
    }

    /// The container's image.
    pub fn image(&self) -> &UnpackedImage {
        &self.selected().image
    }

    /// Starts later processes in the image of a release, and returns that image.
    pub fn select(&self, release: Release) -> &UnpackedImage {
        self.is_previous.store(release == Release::Previous, Ordering::Relaxed);
        self.image()
    }

    fn selected(&self) -> &Entry {
        self.previous.as_ref().filter(|_| self.is_previous.load(Ordering::Relaxed)).unwrap_or(&self.entry)
    }

    /// Makes `command`, which starts this program, [enter](crate::enter) the container and do the work of `spec`.
    pub fn configure(&self, command: &mut Command, spec: &ProcessSpec) -> io::Result<()> {
        if spec.data_dir.is_some() {
            self.restart()?;
        }
        let text = |text: &OsStr| text.to_string_lossy().into_owned();
        let mut entry = self.selected().clone();
        entry.environment.extend(spec.env.iter().map(|(name, value)| (text(name), text(value))));
        entry.logs = spec.log.parent().unwrap_or(&entry.folder).into();
        (entry.working_dir, entry.program) = (spec.working_dir.clone(), spec.program.clone());
        // The image's variables, such as `LD_PRELOAD`, must not apply to this program's own start.
        command.env_clear().envs(self.backend_variables.iter().cloned());
        command.env(ENTRY_VARIABLE, serde_json::to_string(&entry)?).current_dir("/");
        Ok(())
    }

    /// Prepares a new incarnation. A fault may have changed the layer, which overlayfs allows only between two mounts.
    fn restart(&self) -> io::Result<()> {
        // The root is not mounted before the first start.
        let _ = umount2(&self.entry.state.join("root"), MntFlags::MNT_DETACH);
        let memory = self.entry.state.join("shm");
        if memory.exists() { fs::remove_dir_all(memory) } else { Ok(()) }
    }
}

/// The variables with which the processes of a host start in an image.
fn environment(host: &str, image: &UnpackedImage, runtime: Runtime<'_>) -> io::Result<Vec<(String, String)>> {
    let file: Value = serde_json::from_slice(&fs::read(image.config())?)?;
    let mut config = settings(&file);
    config.insert("DuressBackend".into(), runtime.backend.into());
    let config = Value::from(config);
    let own = config["Env"].as_array().into_iter().flatten().filter_map(|pair| pair.as_str()?.split_once('='));
    let defaults = [("PATH", PATH), ("HOME", "/root"), ("HOSTNAME", host)];
    let all = defaults.into_iter().chain(runtime.environment.iter().copied()).chain(own);
    let mut environment: Vec<(String, String)> = all.map(|(name, value)| (name.into(), value.into())).collect();
    environment.push((IMAGE_VARIABLE.into(), config.to_string()));
    Ok(environment)
}

/// Creates `/dev` and the volume that all containers share.
fn create_shared_files() -> io::Result<()> {
    let state = Path::new(STATE);
    let devices = Path::new(STATE).join("dev");
    fs::create_dir_all(state)?;
    mount_tmpfs(state)?;
    fs::create_dir(state.join("shared"))?;
    fs::create_dir_all(devices.join("shm"))?;
    for name in DEVICES.into_iter().filter(|name| Path::new("/dev").join(name).exists()) {
        File::create_new(devices.join(name))?;
        bind(&Path::new("/dev").join(name), &devices.join(name))?;
    }
    DEVICE_LINKS
        .into_iter()
        .try_for_each(|(name, number)| symlink(format!("/proc/self/fd{number}"), devices.join(name)))
}

/// The settings in an image's configuration that a container uses.
fn settings(file: &Value) -> Map<String, Value> {
    let names =
        ["Cmd", "Entrypoint", "Env", "ExposedPorts", "Healthcheck", "StopSignal", "User", "Volumes", "WorkingDir"];
    let mut config = fields(fields(file, &["config"]).get("config").unwrap_or(&Value::Null), &names);
    if let Some(check) = config.get_mut("Healthcheck") {
        *check = fields(check, &["Interval", "Retries", "StartInterval", "StartPeriod", "Test", "Timeout"]).into();
    }
    config
}

/// Selects fields as the engines do, which ignore nulls and the case of names. Nix images rely on that.
fn fields(object: &Value, names: &[&str]) -> Map<String, Value> {
    let field = |(key, value): (&String, &Value)| {
        let name = names.iter().find(|name| name.eq_ignore_ascii_case(key) && !value.is_null())?;
        Some((name.to_string(), value.clone()))
    };
    object.as_object().into_iter().flatten().filter_map(field).collect()
}
