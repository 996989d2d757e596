//! The hosts that run in container images. A seccomp listener lets [`Users`] answer their calls.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Weak};

use duress_containers::{Container, RunImages, Runtime, SystemCall, Users, cache_directory};
use duress_deploy_api::Error;
use duress_disk::{FuseDisk, on_isolated_thread};
use duress_linux::notify::{self, Condition, Handler, PendingCall};
use parking_lot::Mutex;

use super::disks::{disk_of, with_disk_of};
use crate::LocalCluster;

/// The users of each host that has an image.
#[derive(Debug, Default)]
pub(super) struct Containers(BTreeMap<String, Arc<Mutex<Users>>>);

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
        containers.into_iter().zip(users).map(install).collect::<io::Result<_>>().map(Containers)
    }

    /// Calls `spawn`, which starts a process on `host`, and intercepts the calls that its disk and its container need.
    pub(super) fn intercept<T: Send>(&self, host: &str, spawn: impl FnOnce() -> T + Send) -> Result<T, Error> {
        let Some(users) = self.0.get(host).cloned() else { return Ok(with_disk_of(host, spawn)) };
        let disk = disk_of(host);
        let own = UserCalls { users, disk: disk.as_ref().map(Arc::downgrade).unwrap_or_default() };
        let handlers = disk.iter().map(duress_disk::call_handler).chain([Box::new(own) as _]).collect();
        let (spawned, installed) = notify::intercept(handlers, spawn);
        let failed = |e| format!("images need a seccomp listener, which cannot be installed: {e}; use `--backend sim`");
        installed.map(|()| spawned).map_err(|e| Error::failed(failed(e)))
    }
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
        let (users, disk) = (&mut *self.users.lock(), self.disk.upgrade());
        let mut handle = || users.handle(SystemCall { thread: call.thread, number: call.number, args: call.args });
        let result = if disk.is_some() { on_isolated_thread(handle) } else { handle() };
        if let Some(disk) = disk {
            disk.set_overlays(users.devices());
        }
        call.answer(result);
        None
    }
}
