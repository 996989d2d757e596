//! One host of a run whose other hosts are on other machines: with an interface whose frames are carried to the fabric, or
//! on the network that its machine is on.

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

/// A host of a run, as an outpost needs to know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Neighbour {
    /// Its name, and others by which it is found.
    pub names: Vec<String>,
    /// Whether it is elsewhere as seen from the fabric.
    pub elsewhere: bool,
}

/// A host of a run that is on another machine than the harness.
#[derive(Debug)]
pub struct Outpost {
    name: String,
    namespace: HostNamespace,
    spawner: Spawner,
    place: usize,
    /// None on its machine's own network.
    wire: Option<Wire>,
    /// All hosts of the run, in order: their names with spaces between them, and the addresses that they have.
    all: Mutex<Vec<(String, Ipv4Addr)>>,
    names: Mutex<Option<Names>>,
}

impl Outpost {
    /// Makes the host that has this place among all. Call it where [`Local::new`](super::Local::new) could be called, in a
    /// sandbox that was entered with this network. If that is the machine's own, nobody knows the hosts' addresses before they
    /// have [`moved`](Self::moved) there.
    ///
    /// # Errors
    /// If the kernel refuses a namespace, an interface or a packet socket.
    ///
    /// # Panics
    /// If there is no such place, or the host there has no name.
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

    /// Where its frames go in and out, if somebody carries them.
    pub fn wire(&self) -> Option<&Wire> {
        self.wire.as_ref()
    }

    /// Starts a process on it, as [`Local::spawn`](super::Local::spawn) does.
    ///
    /// # Errors
    /// As there.
    pub fn spawn(&self, spec: ProcessSpec) -> Result<Process, DeployError> {
        self.spawner.spawn(&self.name, &self.namespace, spec)
    }

    /// The clock of the host's processes.
    pub fn clocks(&self) -> &dyn Clocks {
        &self.spawner.clocks
    }

    /// A host of the run, this one or another, has a new address.
    ///
    /// # Errors
    /// If the kernel refuses it.
    pub fn moved(&self, place: usize, address: Ipv4Addr) -> Result<(), DeployError> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(moved) = all.get_mut(place) else { return Ok(()) };
        let old = std::mem::replace(&mut moved.1, address);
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
