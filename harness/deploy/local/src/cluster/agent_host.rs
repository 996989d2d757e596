//! The single host that an agent manages. It either tunnels its frames to the fabric or uses its machine's network.

use std::env;
use std::net::Ipv4Addr;
use std::sync::Once;

use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::{Network, ProcessSpec};
use duress_network::Tunnel;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::etc_hosts::EtcHosts;
use super::hosts::{self, HostNamespace};
use super::process::LocalProcess;
use super::spawn::Spawner;
use crate::DeployError;

/// An agent's view of one host of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerHost {
    /// The host's name, followed by its aliases.
    pub names: Vec<String>,
    /// Whether the host is on a different machine from the fabric.
    pub is_remote: bool,
}

/// A host that runs under an agent, away from the controller.
#[derive(Debug)]
pub struct AgentHost {
    name: String,
    namespace: HostNamespace,
    spawner: Spawner,
    own_tmp: Once,
    index: usize,
    /// `None` if the host uses its machine's network.
    tunnel: Option<Tunnel>,
    /// The space-separated names and the address of every host, in host order.
    all: Mutex<Vec<(String, Ipv4Addr)>>,
    names: Mutex<Option<EtcHosts>>,
}

impl AgentHost {
    /// Creates the host at `index` in `all`. The preconditions are those of [`LocalCluster::new`](super::LocalCluster::new), and the
    /// sandbox must have been entered with `network`. On the machine's own network, addresses are unknown until they
    /// are [set](Self::set_address).
    ///
    /// # Errors
    /// If the kernel refuses a namespace, an interface or a packet socket.
    ///
    /// # Panics
    /// If `index` is out of range, or that host has no name.
    pub fn new(index: usize, all: &[PeerHost], network: Network) -> Result<AgentHost, DeployError> {
        let is_remote: Vec<bool> = all.iter().map(|host| host.is_remote).collect();
        let name = all[index].names[0].clone();
        let (namespace, tunnel) = match network {
            Network::Overlay => {
                let host = hosts::create_one(&name, index, &is_remote)?;
                (host.namespace, Some(Tunnel::open(&host.port)?))
            }
            Network::Host => (HostNamespace::current(&name), None),
        };
        let all: Vec<_> =
            all.iter().enumerate().map(|(index, host)| (host.names.join(" "), hosts::address(index))).collect();
        let names = EtcHosts::install(host_entries(&all))
            .inspect_err(|e| tracing::warn!("host name lookup is unavailable: {e}"));
        let spawner = Spawner::default();
        Ok(AgentHost {
            name,
            namespace,
            spawner,
            own_tmp: Once::new(),
            index,
            tunnel,
            all: Mutex::new(all),
            names: Mutex::new(names.ok()),
        })
    }

    /// The host's tunnel endpoint, if it is on the overlay network.
    pub fn tunnel(&self) -> Option<&Tunnel> {
        self.tunnel.as_ref()
    }

    /// Starts a process on the host.
    ///
    /// # Errors
    /// As [`LocalCluster::spawn`](super::LocalCluster::spawn).
    pub fn spawn(&self, spec: ProcessSpec) -> Result<LocalProcess, DeployError> {
        if let (Some(_), Some(data)) = (&spec.program, &spec.data_dir) {
            // Several nodes may share this machine. A virtual machine may lack overlayfs, and has only one.
            self.own_tmp.call_once(|| {
                let shared = [Ok(data.clone()), env::current_dir(), env::current_exe()].into_iter().flatten();
                if let Err(error) = duress_view::mount_own_tmp(&self.name, shared) {
                    tracing::warn!("{} uses the /tmp of its machine: {error}", self.name);
                }
            });
        }
        self.spawner.spawn(&self.name, &self.namespace, spec)
    }

    /// The clock of the host's processes.
    pub fn clocks(&self) -> &dyn Clocks {
        &self.spawner.clocks
    }

    /// Removes the connections of exited processes from a host on the overlay network, and returns their number.
    ///
    /// # Errors
    /// If a connection remains that could still send, or if the host uses its machine's network.
    pub fn forget_connections(&self) -> Result<usize, DeployError> {
        match self.tunnel {
            Some(_) => self.namespace.run(super::closing_sockets::forget_all)?,
            None => Err(DeployError::Hosts(format!("{} has no network namespace of its own", self.name))),
        }
    }

    /// Records a new address for this or another host.
    ///
    /// # Errors
    /// If the kernel refuses the change.
    pub fn set_address(&self, index: usize, address: Ipv4Addr) -> Result<(), DeployError> {
        let mut all = self.all.lock();
        let Some(entry) = all.get_mut(index) else { return Ok(()) };
        let old = std::mem::replace(&mut entry.1, address);
        if self.tunnel.is_some() {
            let others = all.iter().enumerate().filter(|(other, _)| *other != self.index);
            let neighbours: Vec<_> = others.map(|(other, (_, address))| (*address, hosts::mac(other, 0))).collect();
            self.namespace.run(|| match index == self.index {
                true => hosts::readdress(old, address, neighbours),
                false => hosts::add_arp_entry(index, address),
            })??;
        }
        if let Some(names) = &mut *self.names.lock() {
            names.write(host_entries(&all)).map_err(|e| DeployError::kernel("write the hosts file", e))?;
        }
        Ok(())
    }
}

fn host_entries(all: &[(String, Ipv4Addr)]) -> impl Iterator<Item = (Ipv4Addr, &str)> {
    all.iter().map(|(name, address)| (*address, name.as_str()))
}
