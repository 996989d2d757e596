//! The processes of the client hosts, which a fault may kill and start again.

use std::sync::Arc;

use duress_deploy_api::Process;
use duress_logs::assertions::Writer;
use tokio::sync::watch;

use super::{Cluster, control, messages, spawn};
use crate::frames::{self, Sender};
use crate::{RunError, tasks};

/// A client host that is running.
pub(super) struct ClientProcess {
    process: Arc<dyn Process>,
    control: Sender,
}

/// The process of a client host, unless a fault keeps it down.
pub(super) type ClientHost = watch::Sender<Option<ClientProcess>>;

impl Cluster {
    /// The index of a client host.
    pub(crate) fn client_index(&self, host: &str) -> Option<usize> {
        self.client_names.iter().position(|name| name == host)
    }

    pub(super) fn client_process(&self, client: usize) -> Option<Arc<dyn Process>> {
        self.clients[client].borrow().as_ref().map(|running| running.process.clone())
    }

    /// Starts a client host that is not running.
    pub(crate) fn start_client_host(&self, client: usize) -> Result<(), RunError> {
        if self.client_process(client).is_some() {
            return Ok(());
        }
        let name = &self.client_names[client];
        let is_skewed = self.skews.prepare(&*self.site, name);
        let folder = self.directory.join("clients").join(name.as_str());
        let plan = self.target.client_host(&self.addresses.lock())?.reporting_as(&Writer::Client, &folder);
        let process = spawn(&*self.site, name, &plan, &folder.join("log"), None)?;
        if !is_skewed {
            self.skew(name, &*process);
        }
        let (control, receiver) = frames::open(control(name, &*process)?)?;
        tasks::spawn(messages::forward(name.clone(), receiver, self.client_frames.clone()));
        self.clients[client].send_replace(Some(ClientProcess { process, control }));
        Ok(())
    }

    /// Kills a client host with its client programs, and waits until it is gone.
    pub(crate) fn kill_client_host(&self, client: usize) -> Result<(), RunError> {
        match self.clients[client].send_replace(None) {
            Some(running) => Ok(running.process.kill()?),
            None => Ok(()),
        }
    }

    /// Waits until no fault keeps a client host down.
    pub(crate) async fn wait_for_client_host(&self, client: usize) {
        if self.clients[client].borrow().is_none() {
            // The cluster owns the sender, so the channel stays open.
            let _ = self.clients[client].subscribe().wait_for(Option::is_some).await;
        }
    }

    /// Sends a frame to a client host, unless that is down.
    pub(crate) fn send_to_client(&self, client: usize, frame: Vec<u8>) {
        if let Some(running) = &*self.clients[client].borrow() {
            running.control.send(frame);
        }
    }
}
