//! The processes of the client hosts, which a fault may kill and start again.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use duress_core::history::Host;
use duress_deploy_api::Process;
use tokio::sync::{mpsc, watch};

use super::{control, messages};
use crate::frames::{self, Sender};
use crate::{RunError, tasks};

/// A client host that is running.
struct ClientProcess {
    process: Arc<dyn Process>,
    control: Sender,
}

/// The client hosts of a run.
pub(crate) struct ClientHosts {
    pub(crate) names: Vec<Host>,
    /// The process of each, unless a fault keeps it down.
    running: Vec<watch::Sender<Option<ClientProcess>>>,
    /// The parent of their directories.
    directory: PathBuf,
    /// Takes the replies of all of them.
    replies: mpsc::Sender<Vec<u8>>,
}

impl ClientHosts {
    /// Client hosts that are not running yet. `run` is the directory of the run.
    pub(super) fn new(names: Vec<Host>, run: &Path, replies: mpsc::Sender<Vec<u8>>) -> ClientHosts {
        let running = names.iter().map(|_| watch::Sender::new(None)).collect();
        ClientHosts { names, running, directory: run.join("clients"), replies }
    }

    pub(super) fn directory(&self, client: usize) -> PathBuf {
        self.directory.join(self.names.get(client).map(Host::as_str).unwrap_or_default())
    }

    pub(crate) fn log(&self, client: usize) -> PathBuf {
        self.directory(client).join("log")
    }

    /// Takes over a client host's new process, and forwards its replies.
    pub(super) fn attach(&self, client: usize, process: Arc<dyn Process>) -> Result<(), RunError> {
        let name = &self.names[client];
        let (control, receiver) = frames::open(control(name, &*process)?)?;
        tasks::spawn(messages::forward(name.clone(), receiver, self.replies.clone()));
        self.running[client].send_replace(Some(ClientProcess { process, control }));
        Ok(())
    }

    /// The index of a client host.
    pub(crate) fn index(&self, host: &str) -> Option<usize> {
        self.names.iter().position(|name| name == host)
    }

    pub(super) fn process(&self, client: usize) -> Option<Arc<dyn Process>> {
        self.running[client].borrow().as_ref().map(|running| running.process.clone())
    }

    /// Kills a client host with its client programs, and waits until it is gone.
    pub(crate) fn kill(&self, client: usize) -> Result<(), RunError> {
        match self.running[client].send_replace(None) {
            Some(running) => Ok(running.process.kill()?),
            None => Ok(()),
        }
    }

    /// Waits until no fault keeps a client host down.
    pub(crate) async fn wait_until_up(&self, client: usize) {
        if self.running[client].borrow().is_none() {
            // This value owns the sender, so the channel stays open.
            let _ = self.running[client].subscribe().wait_for(Option::is_some).await;
        }
    }

    /// Sends a frame to a client host, unless that is down.
    pub(crate) fn send(&self, client: usize, frame: Vec<u8>) {
        if let Some(running) = &*self.running[client].borrow() {
            running.control.send(frame);
        }
    }
}
