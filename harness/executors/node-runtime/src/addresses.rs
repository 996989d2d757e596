//! The table of node addresses. The controller updates it over the control channel when a node restarts at a new
//! address.

use std::net::SocketAddr;

use duress_target_api::NodeId;
use tokio::sync::watch;

/// The peer addresses or the HTTP addresses of all nodes.
#[derive(Debug)]
pub(crate) struct AddressTable(Vec<watch::Sender<SocketAddr>>);

impl AddressTable {
    pub(crate) fn new(addresses: &[SocketAddr]) -> AddressTable {
        AddressTable(addresses.iter().map(|address| watch::Sender::new(*address)).collect())
    }

    /// The current address of `node`, if the node exists.
    pub(crate) fn get(&self, node: NodeId) -> Option<SocketAddr> {
        self.0.get(usize::from(node.0)).map(|address| *address.borrow())
    }

    /// Subscribes to changes of the address of `node`.
    pub(crate) fn subscribe(&self, node: NodeId) -> Option<watch::Receiver<SocketAddr>> {
        self.0.get(usize::from(node.0)).map(watch::Sender::subscribe)
    }

    /// Updates the address of `node`.
    pub(crate) fn set(&self, node: NodeId, address: SocketAddr) {
        if let Some(known) = self.0.get(usize::from(node.0)) {
            known.send_if_modified(|known| std::mem::replace(known, address) != address);
        }
    }
}
