//! Hosts that keep their own network and real addresses, for programs that require it.
//!
//! There is no overlay and no frame forwarding, so the only link faults are partitions and packet loss. A packet filter
//! on each node's host applies them to inbound packets. Packets to clients are filtered outbound, so that the clients'
//! machine is not modified. UDP probes between the hosts verify the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::disks::Disks;
use duress_deploy_api::links::{BurstResult, BurstSpec, Link, LinkCounters, LinkProbe, Links, ProbeConnection, Rule};
use duress_deploy_api::{Deployment, Error, FaultFamily, HostSpec, Process, ProcessSpec, UnsupportedFamily};
use duress_local::{DISKS, PROBE_PORT, cpu_time_self};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::connection::AgentConnection;
use crate::protocol::{AgentRequest, NetworkRequest, PeerFlow, ProbeArrival};
use crate::time::now;

/// The probe burst sent over each link.
const PROBE: BurstSpec = BurstSpec { count: 3, size: 64, every: Duration::from_millis(2), wait: Duration::ZERO };
/// How long the first probes may take to arrive.
const FIRST_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The error for hosts on which link faults are unavailable.
pub fn packet_filter_unsupported(reason: String) -> UnsupportedFamily {
    let needs = "packet filters (nftables) on the nodes' hosts".into();
    UnsupportedFamily {
        family: FaultFamily::Links,
        needs,
        why: format!("{reason}. Alternatively, remove `network: host` from `hosts`"),
    }
}

/// The physical network between the hosts of a run. It does not manage processes.
#[derive(Debug)]
pub(crate) struct Underlay {
    hosts: Vec<UnderlayHost>,
    /// The active rules. Open links have no entry.
    rules: Mutex<BTreeMap<Link, Rule>>,
    /// Serializes probe bursts.
    probe_lock: Mutex<()>,
    packet_filter_unsupported: Option<UnsupportedFamily>,
}

#[derive(Debug)]
struct UnderlayHost {
    connection: Arc<AgentConnection>,
    address: Ipv4Addr,
    node: bool,
}

impl Underlay {
    /// Discovers the hosts' addresses, distributes their names, and verifies full connectivity.
    ///
    /// # Errors
    /// If a host's address cannot be determined, or a link delivers no probe.
    pub(crate) fn new(hosts: &[HostSpec], connections: Vec<Arc<AgentConnection>>) -> Result<Underlay, Error> {
        let address = |connection: &AgentConnection, others: &[Ipv4Addr]| {
            let calls = connection
                .call::<Ipv4Addr>(&AgentRequest::Network(NetworkRequest::Address { others: others.to_vec() }));
            calls.map_err(|e| Error { words: format!("{}: {}", connection.host(), e.words), ..e })
        };
        // Nodes come first.
        let mut all: Vec<UnderlayHost> = Vec::new();
        let mut nodes: Vec<Ipv4Addr> = Vec::new();
        for (spec, connection) in hosts.iter().zip(connections) {
            let address = address(&connection, if spec.node { &[] } else { &nodes })?;
            nodes.extend(spec.node.then_some(address));
            all.push(UnderlayHost { connection, address, node: spec.node });
        }
        let mut underlay = Underlay {
            hosts: all,
            rules: Mutex::default(),
            probe_lock: Mutex::default(),
            packet_filter_unsupported: None,
        };
        for (host_index, host) in underlay.hosts.iter().enumerate() {
            underlay.call_all(
                |_| Some(AgentRequest::AddressChanged { index: host_index, address: host.address }),
                |_, ()| (),
            )?;
        }
        let node = |host_index: usize| underlay.hosts[host_index].node;
        let filter_error = |host_index| node(host_index).then_some(AgentRequest::Network(NetworkRequest::CheckFilter));
        let mut reasons = Vec::new();
        underlay.call_all(filter_error, |host_index, filter_error: Option<String>| {
            reasons.extend(
                filter_error
                    .map(|filter_error| format!("{}: {filter_error}", underlay.hosts[host_index].connection.host())),
            );
        })?;
        underlay.packet_filter_unsupported = reasons.into_iter().next().map(packet_filter_unsupported);
        let silent = underlay.probe(FIRST_PROBE_TIMEOUT)?.into_iter().find(|probed| probed.latency.is_none());
        match silent {
            None => Ok(underlay),
            Some(LinkProbe { link: (from, to), .. }) => Err(Error::failed(format!(
                "{to} receives no probes from {from}: `network: host` requires UDP port {PROBE_PORT} to be \
                 open in both directions between all hosts and the controller"
            ))),
        }
    }

    /// Calls the hosts concurrently, and handles their replies in host order.
    fn call_all<T: DeserializeOwned + Send>(
        &self,
        request: impl Fn(usize) -> Option<AgentRequest>,
        mut on_reply: impl FnMut(usize, T),
    ) -> Result<(), Error> {
        thread::scope(|scope| {
            let calls = self
                .hosts
                .iter()
                .enumerate()
                .filter_map(|(host_index, host)| Some((host_index, host, request(host_index)?)));
            let calls: Vec<_> = calls
                .map(|(host_index, host, request)| {
                    (host_index, scope.spawn(move || host.connection.call::<T>(&request)))
                })
                .collect();
            for (host_index, reply) in calls {
                on_reply(host_index, reply.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
            }
            Ok(())
        })
    }

    fn host_index(&self, host: &str) -> Result<usize, Error> {
        let host_index = self.hosts.iter().position(|known| known.connection.host() == host);
        host_index.ok_or_else(|| Error::failed(format!("unknown host {host}")))
    }

    /// The index of the host that filters a link, and the flow that matches its packets there.
    fn flow(&self, (from, to): &Link) -> Result<(usize, PeerFlow), Error> {
        let from = self.host_index(from)?;
        let to = self.host_index(to)?;
        let inbound = self.hosts[to].node;
        let (at, other) = if inbound { (to, from) } else { (from, to) };
        Ok((at, PeerFlow { peer: self.hosts[other].address, inbound }))
    }

    /// Sends a probe burst over each link, given as host indices. Returns the arrivals at each host.
    fn send_probes(&self, links: &[(usize, usize)], spec: &BurstSpec) -> Result<Vec<Vec<ProbeArrival>>, Error> {
        let _turn = self.probe_lock.lock();
        let burst_id = now() as u64;
        let collect = |_| Some(AgentRequest::Network(NetworkRequest::CollectProbes { burst_id }));
        let began = Instant::now();
        self.call_all(collect, |_, _: Vec<ProbeArrival>| ())?;
        // Use the controller's round-trip time to the hosts as an estimate of the latency between them.
        let round_trip = began.elapsed();
        let send_probes = |from| {
            let to: Vec<_> =
                links.iter().filter(|link| link.0 == from).map(|link| self.hosts[link.1].address).collect();
            (!to.is_empty()).then_some(AgentRequest::Network(NetworkRequest::SendProbes {
                burst_id,
                from,
                to,
                spec: *spec,
            }))
        };
        self.call_all(send_probes, |_, ()| ())?;
        thread::sleep(spec.wait + round_trip);
        let mut arrivals = Vec::new();
        self.call_all(collect, |_, arrived| arrivals.push(arrived))?;
        Ok(arrivals)
    }
}

/// Summarizes the probes from host `from` at a receiver whose clock is `ahead` nanoseconds ahead.
fn burst(spec: &BurstSpec, arrived: &[ProbeArrival], from: usize, ahead: i64) -> BurstResult {
    let mut burst =
        BurstResult { sent: spec.count, latencies: vec![None; spec.count as usize], ..BurstResult::default() };
    let mut last = 0;
    for ProbeArrival { sequence: shot, latency_nanos: took, .. } in
        arrived.iter().filter(|arrival| arrival.from == from)
    {
        let Some(latency) = burst.latencies.get_mut(*shot as usize) else { continue };
        if latency.is_some() {
            burst.copies += 1;
            continue;
        }
        *latency = Some(Duration::from_nanos(u64::try_from(took - ahead).unwrap_or_default()));
        burst.overtaken += u32::from(*shot < last);
        last = last.max(*shot);
    }
    burst
}

impl Links for Underlay {
    fn set(&self, rules: &[(Link, Rule)]) -> Result<(), Error> {
        let mut all = self.rules.lock();
        let mut affected = BTreeSet::new();
        for (link, rule) in rules {
            if *rule != (Rule { drop: rule.drop, loss: rule.loss, ..Rule::OPEN }) {
                return Err(Error::failed(format!("`network: host` does not support this link rule: {rule}")));
            }
            affected.insert(self.flow(link)?.0);
            all.insert(link.clone(), *rule);
        }
        all.retain(|_, rule| !rule.is_open());
        let mut at: BTreeMap<usize, Vec<(PeerFlow, Rule)>> =
            affected.into_iter().map(|host_index| (host_index, Vec::new())).collect();
        for (link, rule) in &*all {
            let (host_index, flow) = self.flow(link)?;
            at.entry(host_index).and_modify(|rules| rules.push((flow, *rule)));
        }
        self.call_all(
            |host_index| Some(AgentRequest::Network(NetworkRequest::Filter(at.get(&host_index)?.clone()))),
            |_, ()| (),
        )
    }

    fn look(&self, links: &[Link]) -> Result<Vec<(Rule, LinkCounters)>, Error> {
        let flows = links.iter().map(|link| self.flow(link)).collect::<Result<Vec<_>, _>>()?;
        let flows_at = |host_index| flows.iter().enumerate().filter(move |(_, (at, _))| *at == host_index);
        let mut found = vec![(Rule::OPEN, LinkCounters::default()); links.len()];
        let request = |host_index| {
            let flows: Vec<PeerFlow> = flows_at(host_index).map(|(_, (_, flow))| *flow).collect();
            (!flows.is_empty()).then_some(AgentRequest::Network(NetworkRequest::Inspect(flows)))
        };
        self.call_all(request, |host_index, seen: Vec<(Rule, LinkCounters)>| {
            flows_at(host_index).zip(seen).for_each(|((link, _), seen)| found[link] = seen);
        })?;
        Ok(found)
    }

    fn probe(&self, wait: Duration) -> Result<Vec<LinkProbe>, Error> {
        let hosts = || self.hosts.iter().map(|host| duress_deploy_api::Host::from(host.connection.host()));
        let links: Vec<Link> = hosts()
            .flat_map(|from| hosts().map(move |to| (from.clone(), to)))
            .filter(|(from, to)| from != to)
            .collect();
        let bursts = self.volley(&links, &BurstSpec { wait, ..PROBE })?;
        let probed = |(link, burst): (Link, BurstResult)| LinkProbe { link, latency: burst.latency(0.0) };
        Ok(links.into_iter().zip(bursts).map(probed).collect())
    }

    fn volley(&self, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
        let indices = |(from, to): &Link| Ok((self.host_index(from)?, self.host_index(to)?));
        let indices = links.iter().map(indices).collect::<Result<Vec<_>, Error>>()?;
        let arrivals = self.send_probes(&indices, spec)?;
        let ahead = |host_index: usize| self.hosts[host_index].connection.initial_clock_offset();
        Ok(indices.iter().map(|&(from, to)| burst(spec, &arrivals[to], from, ahead(to) - ahead(from))).collect())
    }

    fn connect(&self, (from, to): &Link) -> Result<Box<dyn ProbeConnection>, Error> {
        Err(Error::failed(format!(
            "cannot test a reset from {from} to {to}: `network: host` does not support connection resets"
        )))
    }
}

impl Deployment for Underlay {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.host_index(host).ok().map(|host_index| self.hosts[host_index].address)
    }

    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        Err(Error::failed(format!("cannot change the address of {host} with `network: host`")))
    }

    fn answers(&self, from: &str, address: Ipv4Addr, _: Duration) -> Result<bool, Error> {
        Err(Error::failed(format!(
            "cannot probe {address} from {from}: `network: host` does not support address changes"
        )))
    }

    fn spawn(&self, host: &str, _: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        Err(Error::failed(format!("unknown host {host}")))
    }

    fn links(&self) -> Result<&dyn Links, UnsupportedFamily> {
        self.packet_filter_unsupported.clone().map_or(Ok(self), Err)
    }

    fn clocks(&self) -> Result<&dyn Clocks, UnsupportedFamily> {
        let reason = "every host's processes run under its agent".into();
        Err(UnsupportedFamily { family: FaultFamily::Clocks, needs: "an agent".into(), why: reason })
    }

    fn disks(&self) -> Result<&dyn Disks, UnsupportedFamily> {
        Ok(DISKS)
    }

    fn forget_connections(&self, host: &str) -> Result<usize, Error> {
        let request = NetworkRequest::ForgetConnections(self.hosts.iter().map(|peer| peer.address).collect());
        self.hosts[self.host_index(host)?].connection.call(&AgentRequest::Network(request))
    }

    fn cpu_time(&self) -> Duration {
        cpu_time_self()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arrivals_are_grouped_by_sender_and_corrected_for_clock_offset() {
        let arrival = |from, shot, took| ProbeArrival { from, sequence: shot, latency_nanos: took };
        let spec = BurstSpec { count: 4, ..PROBE };
        let arrived =
            [arrival(1, 0, 900), arrival(2, 3, 5), arrival(1, 2, 950), arrival(1, 1, 800), arrival(1, 2, 990)];
        let seen = burst(&spec, &arrived, 1, 900);
        let nanos = |latency: &Option<Duration>| latency.map(|latency| latency.as_nanos());
        // Clock offsets are only accurate to microseconds, so negative latencies are clamped to zero.
        assert_eq!(seen.latencies.iter().map(nanos).collect::<Vec<_>>(), [Some(0), Some(0), Some(50), None]);
        assert_eq!((seen.sent, seen.arrived(), seen.copies, seen.overtaken), (4, 3, 1, 1));
        assert_eq!(burst(&spec, &arrived, 7, 0).arrived(), 0);
    }
}
