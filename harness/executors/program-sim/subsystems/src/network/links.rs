//! The controller's interface to the network. Probes are traffic in the model.

use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::{Duration, Instant};

use duress_deploy_api::flows::{FlowRule, Flows, ReplyLoss};
use duress_deploy_api::links::{BurstResult, BurstSpec, Link, LinkCounters, LinkProbe, Links, ProbeConnection, Rule};
use duress_deploy_api::{Error, Host};
use duress_network::PROBE_PORT;
use serde::de::DeserializeOwned;

use crate::network::control::{Request, SUBSYSTEM, SocketStatus};
use crate::network::model::{Phase, SocketId};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long data, or a reset, may take to arrive.
const IO_TIMEOUT: Duration = Duration::from_millis(500);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(1);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(50);

fn request<T: DeserializeOwned>(request: &Request) -> Result<T, Error> {
    duress_supervisor::control::call::<_, Result<T, Error>>(SUBSYSTEM, request)
        .map_err(|error| Error::failed(format!("cannot reach the virtual network: {error}")))?
}

/// Polls with exponential backoff. The last attempt starts at or after the timeout.
fn poll<T>(timeout: Duration, attempt: impl Fn() -> Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    let began = Instant::now();
    loop {
        let elapsed = began.elapsed();
        std::thread::sleep(elapsed.clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL).min(timeout.saturating_sub(elapsed)));
        let is_last = began.elapsed() >= timeout;
        let found = attempt()?;
        if is_last || found.is_some() {
            return Ok(found);
        }
    }
}

/// The links between simulated hosts. Only the supervisor's first process can use it.
#[derive(Debug)]
pub struct VirtualLinks {
    hosts: Vec<Host>,
}

impl VirtualLinks {
    /// Creates the hosts. The supervisor's host numbers must follow the same order, starting at 1.
    ///
    /// # Errors
    /// If there are too many hosts, or the caller is not the simulation's controller.
    pub fn up(hosts: Vec<Host>) -> Result<VirtualLinks, Error> {
        request::<()>(&Request::AddHosts(hosts.clone()))?;
        Ok(VirtualLinks { hosts })
    }

    /// A host's current address, if there is such a host.
    pub fn address(&self, host: &str) -> Option<Ipv4Addr> {
        request(&Request::Address(host.into())).ok()
    }

    /// Assigns a new address to a host. The old address stops responding.
    ///
    /// # Errors
    /// If the host does not exist or has used all of its addresses.
    pub fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        request(&Request::Renumber(host.into()))
    }

    /// Removes the connections of a host's exited processes without notifying their peers, and returns their number.
    ///
    /// # Errors
    /// If the host does not exist.
    pub fn forget_connections(&self, host: &str) -> Result<usize, Error> {
        request(&Request::ForgetConnections(host.into()))
    }

    /// Whether a connection from the host `from` to `address` is accepted or refused before the timeout.
    ///
    /// # Errors
    /// If the host does not exist or has no route to the address.
    pub fn answers(&self, from: &str, address: Ipv4Addr, timeout: Duration) -> Result<bool, Error> {
        let socket = ProbeSocket(request(&Request::Connect(from.into(), SocketAddrV4::new(address, PROBE_PORT)))?);
        socket.reaches(timeout, |status| status.was_reset || status.phase == Phase::Connected)
    }

    fn probe_all(&self, port: Option<u16>, wait: Duration) -> Result<Vec<LinkProbe>, Error> {
        let pairs = self.hosts.iter().flat_map(|from| self.hosts.iter().map(|to| (from.clone(), to.clone())));
        let links: Vec<Link> = pairs.filter(|(from, to)| from != to).collect();
        let results = burst(port, &links, &BurstSpec { count: 3, size: 48, every: Duration::ZERO, wait })?;
        Ok(links
            .into_iter()
            .zip(results)
            .map(|(link, result)| LinkProbe { link, latency: result.latency(0.0) })
            .collect())
    }
}

fn burst(port: Option<u16>, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
    request(&Request::Burst(links.to_vec(), *spec, port))
}

impl Links for VirtualLinks {
    fn set(&self, rules: &[(Link, Rule)]) -> Result<(), Error> {
        request(&Request::SetRules(rules.to_vec()))
    }

    fn look(&self, links: &[Link]) -> Result<Vec<(Rule, LinkCounters)>, Error> {
        request(&Request::Look(links.to_vec()))
    }

    fn probe(&self, wait: Duration) -> Result<Vec<LinkProbe>, Error> {
        self.probe_all(None, wait)
    }

    fn volley(&self, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
        burst(None, links, spec)
    }

    fn connect(&self, link: &Link) -> Result<Box<dyn ProbeConnection>, Error> {
        let (from, to) = link;
        let listener = ProbeSocket(request(&Request::Listen(to.clone()))?);
        let address = SocketAddrV4::new(request(&Request::Address(to.clone()))?, listener.status()?.port);
        let client = ProbeSocket(request(&Request::Connect(from.clone(), address))?);
        let server = poll(CONNECT_TIMEOUT, || request(&Request::Accept(listener.0)))?
            .ok_or_else(|| Error::failed(format!("link {from} -> {to}: cannot connect")))?;
        Ok(Box::new(ProbeStream { link: link.clone(), client, server: ProbeSocket(server) }))
    }

    fn flows(&self) -> Option<&dyn Flows> {
        Some(self)
    }
}

impl Flows for VirtualLinks {
    fn set_flow_rules(&self, rules: &[(Link, Vec<FlowRule>)]) -> Result<(), Error> {
        request(&Request::SetFlows(rules.to_vec()))
    }

    fn flow_rules(&self, link: &Link) -> Result<Vec<FlowRule>, Error> {
        request(&Request::Flows(link.clone()))
    }

    fn lose_replies(&self, host: &str, share: u32) -> Result<(), Error> {
        request(&Request::LoseReplies(host.into(), share))
    }

    fn reply_loss(&self, host: &str) -> Result<ReplyLoss, Error> {
        request(&Request::ReplyLoss(host.into()))
    }

    fn probe_port(&self, port: u16, wait: Duration) -> Result<Vec<LinkProbe>, Error> {
        self.probe_all(Some(port), wait)
    }

    fn burst_on_port(&self, port: u16, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
        burst(Some(port), links, spec)
    }
}

/// A socket that exists only in the model. Dropping it closes it.
struct ProbeSocket(SocketId);

impl ProbeSocket {
    fn status(&self) -> Result<SocketStatus, Error> {
        request(&Request::Inspect(self.0))
    }

    /// Whether the socket meets a condition before the timeout.
    fn reaches(&self, timeout: Duration, condition: fn(&SocketStatus) -> bool) -> Result<bool, Error> {
        Ok(poll(timeout, || Ok(Some(self.status()?).filter(condition)))?.is_some())
    }
}

impl Drop for ProbeSocket {
    fn drop(&mut self) {
        // Closing fails only if the simulation is over.
        let _ = request::<()>(&Request::Close(self.0));
    }
}

/// Both ends of a TCP connection over a link.
struct ProbeStream {
    link: Link,
    client: ProbeSocket,
    server: ProbeSocket,
}

impl ProbeConnection for ProbeStream {
    fn see_reset(self: Box<Self>) -> Result<(), Error> {
        let (from, to) = &self.link;
        request::<()>(&Request::Write(self.client.0))?;
        for (host, socket) in [(from, &self.client), (to, &self.server)] {
            if !socket.reaches(IO_TIMEOUT, |status| status.was_reset)? {
                return Err(Error::failed(format!("the connection {from} -> {to} was not reset at {host}")));
            }
        }
        Ok(())
    }

    fn carry(self: Box<Self>) -> Result<(), Error> {
        let (from, to) = &self.link;
        request::<()>(&Request::Write(self.client.0))?;
        match self.server.reaches(IO_TIMEOUT, |status| status.has_data)? {
            true => Ok(()),
            false => Err(Error::failed(format!("the connection {from} -> {to} transfers no data"))),
        }
    }
}
