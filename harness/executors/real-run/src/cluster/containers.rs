//! Replaces the containers of nodes, and selects their releases.

use duress_deploy_api::Error;
use duress_deploy_api::container::Release;
use duress_deploy_api::data::{DataOperation, DataSize};

use super::Cluster;

impl Cluster {
    /// Makes every node start in its previous release. None has started yet.
    pub(super) fn select_previous_release(&self) -> Result<(), Error> {
        for (node, host) in self.node_names.iter().enumerate() {
            self.members.select_previous_release(node);
            self.site.select_image(host, Release::Previous)?;
        }
        Ok(())
    }

    /// Gives a node a new container of its release, and returns the size of the old one's files. The node must be held down.
    pub(crate) fn replace_container(&self, node: usize) -> Result<DataSize, Error> {
        let host = &self.node_names[node];
        let report = self.site.change_data(host, &self.data_path(host), &DataOperation::DiscardLayer)?;
        let release = if self.is_previous_release(node) { Release::Previous } else { Release::Current };
        self.site.select_image(host, release)?;
        Ok(report.before)
    }

    /// Like [`replace_container`](Self::replace_container), with the current release. A job then runs again.
    pub(crate) fn deploy_container(&self, node: usize) -> Result<DataSize, Error> {
        self.nodes[node].lock().has_completed = false;
        self.members.deploy_current_release(node);
        self.replace_container(node)
    }

    pub(crate) fn is_previous_release(&self, node: usize) -> bool {
        self.members.is_previous_release(node)
    }

    /// Whether a node's container has exited as a job does.
    pub(crate) fn has_completed(&self, node: usize) -> bool {
        self.nodes[node].lock().has_completed
    }
}
