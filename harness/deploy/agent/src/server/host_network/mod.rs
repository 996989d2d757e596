//! Handles the requests that concern a host's own network.

pub(crate) mod filter;
mod probes;

use std::net::{IpAddr, Ipv4Addr, SocketAddrV4, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::OnceLock;

use duress_deploy_api::Error;
use duress_local::{ClosingSocket, PROBE_PORT, closing_sockets};
use parking_lot::Mutex;

use self::filter::PacketFilter;
use self::probes::ProbeSocket;
use crate::command::capture_output;
use crate::protocol::{NetworkRequest, encode_reply};

/// One host's packet filter and probe socket.
#[derive(Debug, Default)]
pub(crate) struct HostNetwork {
    /// Created on first use, since many runs never need it.
    filter: Mutex<Option<PacketFilter>>,
    probes: OnceLock<ProbeSocket>,
}

impl HostNetwork {
    /// Handles a request. The nftables table is named after the run directory `folder`.
    ///
    /// # Errors
    /// If the request fails on this host.
    pub(crate) fn handle(&self, request: NetworkRequest, folder: &Path) -> Result<Vec<u8>, Error> {
        let probes = || self.probes.get().ok_or_else(|| Error::failed("the host has no address yet"));
        match request {
            NetworkRequest::Address { others } => {
                let address =
                    if others.is_empty() { ssh_local_address().map(|at| *at.ip()) } else { source_address(&others) }
                        .map_err(Error::failed)?;
                let probes = ProbeSocket::new(address).map_err(|e| {
                    let hint = "check whether another run or node uses this host";
                    Error::failed(format!("cannot listen for probes on {address}:{PROBE_PORT}: {e}; {hint}"))
                })?;
                // The controller sends this request only once.
                let _ = self.probes.set(probes);
                encode_reply(&address)
            }
            NetworkRequest::CheckFilter => encode_reply(&filter::packet_filter_error(Command::new("sh").arg("-c"))),
            NetworkRequest::Filter(rules) => encode_reply(&self.filter(folder, |filter| filter.set(&rules))?),
            NetworkRequest::Inspect(flows) => encode_reply(&self.filter(folder, |filter| filter.inspect(&flows))?),
            NetworkRequest::ForgetConnections(peers) => encode_reply(&forget_connections(&peers)?),
            NetworkRequest::SendProbes { burst_id, from, to, spec } => {
                encode_reply(&probes()?.send_burst(burst_id, from, &to, &spec))
            }
            NetworkRequest::CollectProbes { burst_id } => encode_reply(&probes()?.take_arrivals(burst_id)),
        }
    }

    fn filter<T>(&self, folder: &Path, f: impl FnOnce(&mut PacketFilter) -> Result<T, Error>) -> Result<T, Error> {
        let mut slot = self.filter.lock();
        let mut filter = match slot.take() {
            Some(filter) => filter,
            None => {
                let name = folder.file_name().unwrap_or_default().to_string_lossy();
                PacketFilter::new(&name, ssh_local_address().map_err(Error::failed)?.port())?
            }
        };
        let result = f(&mut filter);
        // Discard the filter after an error, which also removes its rules.
        *slot = result.is_ok().then_some(filter);
        result
    }
}

/// Destroys the sockets without a process that still have something to send to `peers`, except for those of SSH.
fn forget_connections(peers: &[Ipv4Addr]) -> Result<usize, Error> {
    let ssh = ssh_local_address().map_err(Error::failed)?.port();
    let is_stale =
        |socket: &ClosingSocket| socket.is_sending && peers.contains(socket.remote.ip()) && socket.local.port() != ssh;
    let list =
        || Ok::<_, Error>(Vec::from_iter(closing_sockets().map_err(Error::failed)?.into_iter().filter(is_stale)));
    let sockets = list()?;
    let path = format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default());
    for ClosingSocket { local, remote, .. } in &sockets {
        let mut ss = Command::new("ss");
        ss.env("PATH", &path).args(["--kill", "--tcp", "src", &local.to_string(), "dst", &remote.to_string()]);
        capture_output(&mut ss).map_err(|e| Error::failed(format!("{e}; a power loss requires iproute2")))?;
    }
    match list()?.into_iter().find(|socket| sockets.contains(socket)) {
        None => Ok(sockets.len()),
        Some(ClosingSocket { local, remote, .. }) => Err(Error::failed(format!(
            "cannot remove the connection from {local} to {remote}: a power loss with `network: host` requires a \
             kernel with CONFIG_INET_DIAG_DESTROY"
        ))),
    }
}

/// The local address of the SSH connection, from `SSH_CONNECTION`.
fn ssh_local_address() -> Result<SocketAddrV4, String> {
    let fields = std::env::var("SSH_CONNECTION").unwrap_or_default();
    let mut fields = fields.split(' ').skip(2);
    let address = fields.next().unwrap_or_default();
    let port = fields.next().and_then(|port| port.parse().ok());
    match (address.parse::<IpAddr>().map(|address| address.to_canonical()), port) {
        (Ok(IpAddr::V4(address)), Some(port)) if !address.is_loopback() => Ok(SocketAddrV4::new(address, port)),
        _ => Err(format!(
            "SSH connected to {address:?}, but `network: host` requires IPv4; use the IPv4 address in \
             `hosts.ssh`, or set `AddressFamily inet` for the host in ~/.ssh/config"
        )),
    }
}

/// The source address that this host uses to reach `others`. No packet is sent.
fn source_address(others: &[Ipv4Addr]) -> Result<Ipv4Addr, String> {
    let mut found: Vec<IpAddr> = Vec::new();
    for other in others {
        let from = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
            socket.connect((*other, PROBE_PORT))?;
            socket.local_addr()
        });
        found.push(from.map_err(|e| format!("cannot reach {other}: {e}"))?.ip());
    }
    found.dedup();
    match found[..] {
        [IpAddr::V4(address)] => Ok(address),
        _ => Err(format!("the routes to the nodes use several source addresses ({found:?}); exactly one is required")),
    }
}
