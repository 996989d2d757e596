//! Handles the requests that concern a host's own network.

pub(crate) mod filter;
mod probes;

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::{Mutex, OnceLock};

use duress_deploy_api::Error;
use duress_local::PROBE_PORT;

use self::filter::Filter;
use self::probes::Probes;
use crate::protocol::{OfNetwork, said};
use crate::sync::lock;

/// One host's packet filter and probe socket.
#[derive(Debug, Default)]
pub(crate) struct HostNetwork {
    /// Created on first use, since many runs never need it.
    filter: Mutex<Option<Filter>>,
    probes: OnceLock<Probes>,
}

impl HostNetwork {
    /// Handles a request. The nftables table is named after the run directory `folder`.
    ///
    /// # Errors
    /// If the request fails on this host.
    pub(crate) fn answer(&self, what: OfNetwork, folder: &Path) -> Result<Vec<u8>, Error> {
        let probes = || self.probes.get().ok_or_else(|| Error::failed("it has no address yet"));
        match what {
            OfNetwork::Address { others } => {
                let address = if others.is_empty() { reached_at().map(|at| *at.ip()) } else { reaches_from(&others) }
                    .map_err(Error::failed)?;
                let probes = Probes::new(address).map_err(|e| {
                    let taken = "is another run, or another of its nodes, at work on this host?";
                    Error::failed(format!("probes can't be heard at {address}:{PROBE_PORT}: {e}; {taken}"))
                })?;
                // The controller sends this request only once.
                let _ = self.probes.set(probes);
                said(&address)
            }
            OfNetwork::Lacks => said(&filter::packet_filter_error(Command::new("sh").arg("-c"))),
            OfNetwork::Filter(rules) => said(&self.filter(folder, |filter| filter.set(&rules))?),
            OfNetwork::Look(ways) => said(&self.filter(folder, |filter| filter.look(&ways))?),
            OfNetwork::Fire { volley, from, to, shots } => said(&probes()?.fire(volley, from, &to, &shots)),
            OfNetwork::Hear { volley } => said(&probes()?.hear(volley)),
        }
    }

    fn filter<T>(&self, folder: &Path, f: impl FnOnce(&mut Filter) -> Result<T, Error>) -> Result<T, Error> {
        let mut known = lock(&self.filter);
        let mut filter = match known.take() {
            Some(filter) => filter,
            None => {
                let name = folder.file_name().unwrap_or_default().to_string_lossy();
                Filter::new(&name, reached_at().map_err(Error::failed)?.port())?
            }
        };
        let done = f(&mut filter);
        // Discard the filter after an error, which also removes its rules.
        *known = done.is_ok().then_some(filter);
        done
    }
}

/// The local address of the SSH connection, from `SSH_CONNECTION`.
fn reached_at() -> Result<SocketAddrV4, String> {
    let told = std::env::var("SSH_CONNECTION").unwrap_or_default();
    let mut told = told.split(' ').skip(2);
    let (address, port) = (told.next().unwrap_or_default(), told.next().and_then(|port| port.parse().ok()));
    match (address.parse::<IpAddr>().map(|address| address.to_canonical()), port) {
        (Ok(IpAddr::V4(address)), Some(port)) if !address.is_loopback() => Ok(SocketAddrV4::new(address, port)),
        _ => Err(format!(
            "SSH has reached it at {address:?}, and others need an IPv4 address to find it by; name it by that in `hosts.ssh`, \
             or set `AddressFamily inet` for it in ~/.ssh/config"
        )),
    }
}

/// The source address that this host uses to reach `others`. No packet is sent.
fn reaches_from(others: &[Ipv4Addr]) -> Result<Ipv4Addr, String> {
    let mut found: Vec<IpAddr> = Vec::new();
    for other in others {
        let from = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
            socket.connect((*other, PROBE_PORT))?;
            socket.local_addr()
        });
        found.push(from.map_err(|e| format!("it can't reach {other}: {e}"))?.ip());
    }
    found.dedup();
    match found[..] {
        [IpAddr::V4(address)] => Ok(address),
        _ => Err(format!("it reaches the nodes from several addresses ({found:?}), and must be known by one")),
    }
}
