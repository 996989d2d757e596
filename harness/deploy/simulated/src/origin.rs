//! The controller's report that the history has started, for subsystems that do not receive it themselves.

use std::cell::OnceCell;
use std::path::Path;
use std::rc::Rc;

use duress_supervisor::{Host, Nanos};

use crate::sandbox::RUN_DIRECTORY;

/// Time 0 of the history, and the names of the hosts from number 1. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Origin(Rc<OnceCell<(Nanos, Vec<String>)>>);

impl Origin {
    pub(crate) fn set(&self, time: Nanos, hosts: &[String]) {
        self.0.get_or_init(|| (time, hosts.to_vec()));
    }

    pub(crate) fn time(&self) -> Option<Nanos> {
        Some(self.0.get()?.0)
    }

    pub(crate) fn host(&self, name: &str) -> Option<Host> {
        (1..).zip(&self.0.get()?.1).find(|(_, host)| *host == name).map(|(host, _)| host)
    }

    pub(crate) fn name(&self, host: Host) -> Option<&str> {
        Some(self.0.get()?.1.get((host as usize).checked_sub(1)?)?)
    }

    /// Whether a host belongs to a node that has been started, and not to clients or the controller.
    pub(crate) fn is_node(&self, host: Host) -> bool {
        self.name(host).is_some_and(|name| Path::new(RUN_DIRECTORY).join("nodes").join(name).is_dir())
    }
}
