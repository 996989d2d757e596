//! The table of node addresses. The controller updates it over the control channel when a node restarts at a new
//! address.

use std::net::SocketAddr;

use duress_target_api::NodeId;
use tokio::sync::watch;

/// The peer addresses or the HTTP addresses of all nodes.
#[derive(Debug)]
pub(crate) struct Addresses(Vec<watch::Sender<SocketAddr>>);

impl Addresses {
    pub(crate) fn new(addresses: &[SocketAddr]) -> Addresses {
        Addresses(addresses.iter().map(|address| watch::Sender::new(*address)).collect())
    }

    /// The current address of `node`, if the node exists.
    pub(crate) fn of(&self, node: NodeId) -> Option<SocketAddr> {
        self.0.get(usize::from(node.0)).map(|address| *address.borrow())
    }

    /// Subscribes to changes of the address of `node`.
    pub(crate) fn follow(&self, node: NodeId) -> Option<watch::Receiver<SocketAddr>> {
        self.0.get(usize::from(node.0)).map(watch::Sender::subscribe)
    }

    /// Updates the address of `node`.
    pub(crate) fn set(&self, node: NodeId, address: SocketAddr) {
        if let Some(known) = self.0.get(usize::from(node.0)) {
            known.send_if_modified(|known| std::mem::replace(known, address) != address);
        }
    }
}
