//! The hosts that run in container images. A seccomp listener lets [`Users`] answer their calls.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use duress_containers::{Container, RunImages, Runtime, SystemCall, Users, cache_directory};
use duress_deploy_api::container::Release;
use duress_deploy_api::{Error, ProcessSpec};
use duress_disk::{FuseDisk, on_isolated_thread};
use duress_linux::notify::{self, Condition, Handler, PendingCall};
use parking_lot::Mutex;

use super::disks::{disk_of, with_disk_of};
use crate::cluster::pid_namespace::{self, AbortWatch};
use crate::{DeployError, LocalCluster, LocalProcess};

/// A function that starts a process.
type Spawn<'a> = &'a (dyn Fn(ProcessSpec) -> Result<LocalProcess, DeployError> + Sync);

#[derive(Debug, Default)]
pub(super) struct Containers {
    /// The users of each host that has an image.
    users: BTreeMap<String, Arc<Mutex<Users>>>,
    /// See [`Container::need_disks`].
    pub(super) need_disks: bool,
}

impl Containers {
    /// Gives the hosts of `cluster` the images that the run in `directory` has recorded.
    pub(super) fn create(cluster: &mut LocalCluster, directory: &Path) -> io::Result<Containers> {
        let runtime = Runtime { backend: "local", cache: &cache_directory()?, environment: &[] };
        let containers = Container::create_all(directory, &RunImages::read(directory)?, runtime)?;
        let users = Users::of_run(containers.values().map(Container::image))?;
        let install = |((host, container), users): ((String, Container), Users)| {
            cluster.launcher(&host).map_err(io::Error::other)?.set_container(container);
            Ok((host, Arc::new(Mutex::new(users))))
        };
        let users = containers.into_iter().zip(users).map(install).collect::<io::Result<_>>()?;
        Ok(Containers { users, need_disks: Container::need_disks(directory)? })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    /// Implements [`Deployment::select_image`](duress_deploy_api::Deployment::select_image).
    pub(super) fn select_image(&self, cluster: &LocalCluster, host: &str, release: Release) -> Result<(), Error> {
        let Some((container, users)) = cluster.container(host).zip(self.users.get(host)) else {
            return Err(Error::failed(format!("{host} has no container")));
        };
        users.lock().replace_container(container.select(release)).map_err(Error::failed)
    }

    /// Like [`spawn_intercepted`], and also intercepts the calls that the host's container needs.
    pub(super) fn spawn(&self, host: &str, spec: ProcessSpec, spawn: Spawn<'_>) -> Result<LocalProcess, Error> {
        intercept(host, self.users.get(host).cloned(), spec, spawn)
    }
}

/// Starts a process on `host` with `spawn`, and intercepts the calls that its disk and its PID namespace need.
///
/// # Errors
/// If `spawn` fails.
pub fn spawn_intercepted(host: &str, spec: ProcessSpec, spawn: Spawn<'_>) -> Result<LocalProcess, Error> {
    intercept(host, None, spec, spawn)
}

fn intercept(
    host: &str,
    users: Option<Arc<Mutex<Users>>>,
    spec: ProcessSpec,
    spawn: Spawn<'_>,
) -> Result<LocalProcess, Error> {
    let has_users = users.is_some();
    if !has_users && !pid_namespace::is_requested(&spec) {
        return Ok(with_disk_of(host, || spawn(spec))?);
    }
    let disk = disk_of(host);
    let aborts = AbortWatch::default();
    let mut handlers: Vec<Box<dyn Handler>> = vec![Box::new(aborts.clone())];
    handlers.extend(disk.iter().map(duress_disk::call_handler));
    if let Some(users) = users {
        handlers.push(Box::new(UserCalls { users, disk: disk.as_ref().map(Arc::downgrade).unwrap_or_default() }));
    }
    let (spawned, installed) = notify::intercept(handlers, || spawn(spec));
    if let Err(error) = installed {
        if has_users {
            let problem = format!("images need a seccomp listener, which cannot be installed: {error}");
            return Err(Error::failed(format!("{problem}; use `--backend sim`")));
        }
        tracing::warn!(host, "sync, syncfs and abort will go unnoticed: cannot install a seccomp listener: {error}");
    }
    let mut process = spawned?;
    process.aborts = aborts;
    Ok(process)
}

struct UserCalls {
    users: Arc<Mutex<Users>>,
    disk: Weak<FuseDisk>,
}

impl Handler for UserCalls {
    fn calls(&self) -> Vec<(i64, Condition)> {
        Users::calls(true)
    }

    fn handle(&mut self, call: PendingCall) -> Option<PendingCall> {
        let users = &mut *self.users.lock();
        let disk = self.disk.upgrade();
        let mut handle = || users.handle(SystemCall { thread: call.thread, number: call.number, args: call.args });
        let result = if disk.is_some() { on_isolated_thread(handle) } else { handle() };
        if let Some(disk) = disk {
            disk.set_overlays(users.devices());
        }
        call.answer(result);
        None
    }
}
