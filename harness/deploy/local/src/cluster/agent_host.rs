//! The single host that an agent manages. It either tunnels its frames to the fabric or uses its machine's network.

use std::net::Ipv4Addr;
use std::sync::{Mutex, PoisonError};

use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::{Network, ProcessSpec};
use duress_network::Wire;
use serde::{Deserialize, Serialize};

use super::etc_hosts::Names;
use super::hosts::{self, HostNamespace};
use super::process::Process;
use super::spawn::Spawner;
use crate::DeployError;

/// An agent's view of one host of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Neighbour {
    /// The host's name, followed by its aliases.
    pub names: Vec<String>,
    /// Whether the host is on a different machine from the fabric.
    pub elsewhere: bool,
}

/// A host that runs under an agent, away from the controller.
#[derive(Debug)]
pub struct Outpost {
    name: String,
    namespace: HostNamespace,
    spawner: Spawner,
    place: usize,
    /// `None` if the host uses its machine's network.
    wire: Option<Wire>,
    /// The space-separated names and the address of every host, in host order.
    all: Mutex<Vec<(String, Ipv4Addr)>>,
    names: Mutex<Option<Names>>,
}

impl Outpost {
    /// Creates the host at `index` in `all`. The preconditions are those of [`Local::new`](super::Local::new), and the
    /// sandbox must have been entered with `network`. On the machine's own network, addresses are unknown until they
    /// are [set](Self::moved).
    ///
    /// # Errors
    /// If the kernel refuses a namespace, an interface or a packet socket.
    ///
    /// # Panics
    /// If `index` is out of range, or that host has no name.
    pub fn new(place: usize, all: &[Neighbour], network: Network) -> Result<Outpost, DeployError> {
        let elsewhere: Vec<bool> = all.iter().map(|host| host.elsewhere).collect();
        let name = all[place].names[0].clone();
        let (namespace, wire) = match network {
            Network::Overlay => {
                let host = hosts::make_one(&name, place, &elsewhere)?;
                (host.namespace, Some(Wire::open(&host.port)?))
            }
            Network::Host => (HostNamespace::here(&name), None),
        };
        let all: Vec<_> =
            all.iter().enumerate().map(|(place, host)| (host.names.join(" "), hosts::address(place))).collect();
        let names =
            Names::publish(named(&all)).inspect_err(|e| tracing::warn!("hosts can't be looked up by name: {e}"));
        let spawner = Spawner::default();
        Ok(Outpost { name, namespace, spawner, place, wire, all: Mutex::new(all), names: Mutex::new(names.ok()) })
    }

    /// The host's tunnel endpoint, if it is on the overlay network.
    pub fn wire(&self) -> Option<&Wire> {
        self.wire.as_ref()
    }

    /// Starts a process on the host.
    ///
    /// # Errors
    /// As [`Local::spawn`](super::Local::spawn).
    pub fn spawn(&self, spec: ProcessSpec) -> Result<Process, DeployError> {
        self.spawner.spawn(&self.name, &self.namespace, spec)
    }

    /// The clock of the host's processes.
    pub fn clocks(&self) -> &dyn Clocks {
        &self.spawner.clocks
    }

    /// Records a new address for this or another host.
    ///
    /// # Errors
    /// If the kernel refuses the change.
    pub fn moved(&self, place: usize, address: Ipv4Addr) -> Result<(), DeployError> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(entry) = all.get_mut(place) else { return Ok(()) };
        let old = std::mem::replace(&mut entry.1, address);
        if self.wire.is_some() {
            let others = all.iter().enumerate().filter(|(other, _)| *other != self.place);
            let neighbours: Vec<_> = others.map(|(other, (_, address))| (*address, hosts::mac(other, 0))).collect();
            self.namespace.run(|| match place == self.place {
                true => hosts::readdress(old, address, neighbours),
                false => hosts::introduce(place, address),
            })??;
        }
        if let Some(names) = &mut *self.names.lock().unwrap_or_else(PoisonError::into_inner) {
            names.write(named(&all)).map_err(|e| DeployError::kernel("write the hosts' names", e))?;
        }
        Ok(())
    }
}

fn named(all: &[(String, Ipv4Addr)]) -> impl Iterator<Item = (Ipv4Addr, &str)> {
    all.iter().map(|(name, address)| (*address, name.as_str()))
}
