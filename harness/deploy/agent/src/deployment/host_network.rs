//! Hosts that keep their own network and real addresses, for programs that require it.
//!
//! There is no overlay and no frame forwarding, so the only link faults are partitions and packet loss. A packet filter
//! on each node's host applies them to inbound packets. Packets to clients are filtered outbound, so that the clients'
//! machine is not modified. UDP probes between the hosts verify the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use duress_deploy_api::clocks::Clocks;
use duress_deploy_api::disks::Disks;
use duress_deploy_api::links::{Connection, Counters, Link, Links, Probed, Rule, Shots, Volley};
use duress_deploy_api::{Error, Family, HostSpec, Lacking, Process, ProcessSpec, Site};
use duress_local::{DISKS, PROBE_PORT, cpu_time_self};
use serde::de::DeserializeOwned;

use crate::connection::Line;
use crate::protocol::{Arrival, Ask, OfNetwork, Way};
use crate::sync::lock;
use crate::time::now;

/// The probe burst sent over each link.
const PROBE: Shots = Shots { count: 3, size: 64, every: Duration::from_millis(2), wait: Duration::ZERO };
/// How long the first probes may take to arrive.
const FIRST_ARRIVAL: Duration = Duration::from_secs(1);

/// The error for hosts on which link faults are unavailable.
pub fn packet_filter_unsupported(why: String) -> Lacking {
    let needs = "packet filters (nftables) on the nodes' hosts".into();
    Lacking { family: Family::Links, needs, why: format!("{why}. Or leave `network: host` out of `hosts`") }
}

/// The physical network between the hosts of a run. It does not manage processes.
#[derive(Debug)]
pub(crate) struct Underlay {
    hosts: Vec<Host>,
    /// The active rules. Open links have no entry.
    rules: Mutex<BTreeMap<Link, Rule>>,
    /// Serializes probe bursts.
    turn: Mutex<()>,
    packet_filter_unsupported: Option<Lacking>,
}

#[derive(Debug)]
struct Host {
    line: Arc<Line>,
    address: Ipv4Addr,
    node: bool,
}

impl Underlay {
    /// Discovers the hosts' addresses, distributes their names, and verifies full connectivity.
    ///
    /// # Errors
    /// If a host's address cannot be determined, or a link delivers no probe.
    pub(crate) fn new(hosts: &[HostSpec], lines: Vec<Arc<Line>>) -> Result<Underlay, Error> {
        let address = |line: &Line, others: &[Ipv4Addr]| {
            let asked = line.ask::<Ipv4Addr>(&Ask::Network(OfNetwork::Address { others: others.to_vec() }));
            asked.map_err(|e| Error { words: format!("{}: {}", line.host(), e.words), ..e })
        };
        // Nodes come first.
        let (mut all, mut nodes): (Vec<Host>, Vec<Ipv4Addr>) = (Vec::new(), Vec::new());
        for (spec, line) in hosts.iter().zip(lines) {
            let address = address(&line, if spec.node { &[] } else { &nodes })?;
            nodes.extend(spec.node.then_some(address));
            all.push(Host { line, address, node: spec.node });
        }
        let mut underlay =
            Underlay { hosts: all, rules: Mutex::default(), turn: Mutex::default(), packet_filter_unsupported: None };
        for (place, host) in underlay.hosts.iter().enumerate() {
            underlay.on_all(|_| Some(Ask::Moved { place, address: host.address }), |_, ()| ())?;
        }
        let node = |place: usize| underlay.hosts[place].node;
        let lacks = |place| node(place).then_some(Ask::Network(OfNetwork::Lacks));
        let mut why = Vec::new();
        underlay.on_all(lacks, |place, lacks: Option<String>| {
            why.extend(lacks.map(|lacks| format!("{}: {lacks}", underlay.hosts[place].line.host())));
        })?;
        underlay.packet_filter_unsupported = why.into_iter().next().map(packet_filter_unsupported);
        let silent = underlay.probe(FIRST_ARRIVAL)?.into_iter().find(|probed| probed.latency.is_none());
        match silent {
            None => Ok(underlay),
            Some(Probed { link: (from, to), .. }) => Err(Error::failed(format!(
                "{to} doesn't hear {from}: with `network: host` UDP must pass between all hosts and this machine on port \
                 {PROBE_PORT}, both ways, beside what the target itself needs"
            ))),
        }
    }

    /// Calls the hosts concurrently, and handles their replies in host order.
    fn on_all<T: DeserializeOwned + Send>(
        &self,
        ask: impl Fn(usize) -> Option<Ask>,
        mut take: impl FnMut(usize, T),
    ) -> Result<(), Error> {
        thread::scope(|scope| {
            let asked = self.hosts.iter().enumerate().filter_map(|(place, host)| Some((place, host, ask(place)?)));
            let asked: Vec<_> =
                asked.map(|(place, host, ask)| (place, scope.spawn(move || host.line.ask::<T>(&ask)))).collect();
            for (place, answer) in asked {
                take(place, answer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
            }
            Ok(())
        })
    }

    fn place(&self, host: &str) -> Result<usize, Error> {
        let place = self.hosts.iter().position(|known| known.line.host() == host);
        place.ok_or_else(|| Error::failed(format!("there is no host {host}")))
    }

    /// The index of the host that filters a link, and the flow that matches its packets there.
    fn way(&self, (from, to): &Link) -> Result<(usize, Way), Error> {
        let (from, to) = (self.place(from)?, self.place(to)?);
        let comes = self.hosts[to].node;
        let (at, other) = if comes { (to, from) } else { (from, to) };
        Ok((at, Way { other: self.hosts[other].address, comes }))
    }

    /// Sends a probe burst over each link, given as host indices. Returns the arrivals at each host.
    fn fire(&self, links: &[(usize, usize)], shots: &Shots) -> Result<Vec<Vec<Arrival>>, Error> {
        let _turn = lock(&self.turn);
        let volley = now() as u64;
        let hear = |_| Some(Ask::Network(OfNetwork::Hear { volley }));
        let began = Instant::now();
        self.on_all(hear, |_, _: Vec<Arrival>| ())?;
        // Use the controller's round-trip time to the hosts as an estimate of the latency between them.
        let far = began.elapsed();
        let fire = |from| {
            let to: Vec<_> =
                links.iter().filter(|link| link.0 == from).map(|link| self.hosts[link.1].address).collect();
            (!to.is_empty()).then_some(Ask::Network(OfNetwork::Fire { volley, from, to, shots: *shots }))
        };
        self.on_all(fire, |_, ()| ())?;
        thread::sleep(shots.wait + far);
        let mut heard = Vec::new();
        self.on_all(hear, |_, arrived| heard.push(arrived))?;
        Ok(heard)
    }
}

/// Summarizes the probes from host `from` at a receiver whose clock is `ahead` nanoseconds ahead.
fn volley(shots: &Shots, arrived: &[Arrival], from: usize, ahead: i64) -> Volley {
    let mut volley = Volley { sent: shots.count, latencies: vec![None; shots.count as usize], ..Volley::default() };
    let mut last = 0;
    for Arrival { shot, took, .. } in arrived.iter().filter(|arrival| arrival.from == from) {
        let Some(latency) = volley.latencies.get_mut(*shot as usize) else { continue };
        if latency.is_some() {
            volley.copies += 1;
            continue;
        }
        *latency = Some(Duration::from_nanos(u64::try_from(took - ahead).unwrap_or_default()));
        volley.overtaken += u32::from(*shot < last);
        last = last.max(*shot);
    }
    volley
}

impl Links for Underlay {
    fn set(&self, rules: &[(Link, Rule)]) -> Result<(), Error> {
        let mut all = lock(&self.rules);
        let mut told = BTreeSet::new();
        for (link, rule) in rules {
            if *rule != (Rule { drop: rule.drop, loss: rule.loss, ..Rule::OPEN }) {
                return Err(Error::failed(format!("hosts' own links can't be given this: {rule}")));
            }
            told.insert(self.way(link)?.0);
            all.insert(link.clone(), *rule);
        }
        all.retain(|_, rule| !rule.is_open());
        let mut at: BTreeMap<usize, Vec<(Way, Rule)>> = told.into_iter().map(|place| (place, Vec::new())).collect();
        for (link, rule) in &*all {
            let (place, way) = self.way(link)?;
            at.entry(place).and_modify(|rules| rules.push((way, *rule)));
        }
        self.on_all(|place| Some(Ask::Network(OfNetwork::Filter(at.get(&place)?.clone()))), |_, ()| ())
    }

    fn look(&self, links: &[Link]) -> Result<Vec<(Rule, Counters)>, Error> {
        let ways = links.iter().map(|link| self.way(link)).collect::<Result<Vec<_>, _>>()?;
        let here = |place| ways.iter().enumerate().filter(move |(_, (at, _))| *at == place);
        let mut found = vec![(Rule::OPEN, Counters::default()); links.len()];
        let ask = |place| {
            let ways: Vec<Way> = here(place).map(|(_, (_, way))| *way).collect();
            (!ways.is_empty()).then_some(Ask::Network(OfNetwork::Look(ways)))
        };
        self.on_all(ask, |place, seen: Vec<(Rule, Counters)>| {
            here(place).zip(seen).for_each(|((link, _), seen)| found[link] = seen);
        })?;
        Ok(found)
    }

    fn probe(&self, wait: Duration) -> Result<Vec<Probed>, Error> {
        let hosts = || self.hosts.iter().map(|host| duress_deploy_api::Host::from(host.line.host()));
        let links: Vec<Link> = hosts()
            .flat_map(|from| hosts().map(move |to| (from.clone(), to)))
            .filter(|(from, to)| from != to)
            .collect();
        let volleys = self.volley(&links, &Shots { wait, ..PROBE })?;
        let probed = |(link, volley): (Link, Volley)| Probed { link, latency: volley.latency(0.0) };
        Ok(links.into_iter().zip(volleys).map(probed).collect())
    }

    fn volley(&self, links: &[Link], shots: &Shots) -> Result<Vec<Volley>, Error> {
        let places = |(from, to): &Link| Ok((self.place(from)?, self.place(to)?));
        let places = links.iter().map(places).collect::<Result<Vec<_>, Error>>()?;
        let heard = self.fire(&places, shots)?;
        let ahead = |place: usize| self.hosts[place].line.was_ahead();
        Ok(places.iter().map(|&(from, to)| volley(shots, &heard[to], from, ahead(to) - ahead(from))).collect())
    }

    fn connect(&self, (from, to): &Link) -> Result<Box<dyn Connection>, Error> {
        Err(Error::failed(format!("no connection is made from {from} to {to}: hosts' own links are never reset")))
    }
}

impl Site for Underlay {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.place(host).ok().map(|place| self.hosts[place].address)
    }

    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        Err(Error::failed(format!("{host} keeps its address: its network isn't ours")))
    }

    fn answers(&self, from: &str, address: Ipv4Addr, _: Duration) -> Result<bool, Error> {
        Err(Error::failed(format!("{from} doesn't try to reach {address}: addresses are never new")))
    }

    fn spawn(&self, host: &str, _: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        Err(Error::failed(format!("there is no host {host}")))
    }

    fn links(&self) -> Result<&dyn Links, Lacking> {
        self.packet_filter_unsupported.clone().map_or(Ok(self), Err)
    }

    fn clocks(&self) -> Result<&dyn Clocks, Lacking> {
        let why = "every host's processes run under its agent".into();
        Err(Lacking { family: Family::Clocks, needs: "an agent".into(), why })
    }

    fn disks(&self) -> Result<&dyn Disks, Lacking> {
        Ok(DISKS)
    }

    fn cpu_time(&self) -> Duration {
        cpu_time_self()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_arrives_is_told_by_sender_and_by_true_time() {
        let arrival = |from, shot, took| Arrival { from, shot, took };
        let shots = Shots { count: 4, ..PROBE };
        let arrived =
            [arrival(1, 0, 900), arrival(2, 3, 5), arrival(1, 2, 950), arrival(1, 1, 800), arrival(1, 2, 990)];
        let seen = volley(&shots, &arrived, 1, 900);
        let nanos = |latency: &Option<Duration>| latency.map(|latency| latency.as_nanos());
        // Clock offsets are only accurate to microseconds, so negative latencies are clamped to zero.
        assert_eq!(seen.latencies.iter().map(nanos).collect::<Vec<_>>(), [Some(0), Some(0), Some(50), None]);
        assert_eq!((seen.sent, seen.arrived(), seen.copies, seen.overtaken), (4, 3, 1, 1));
        assert_eq!(volley(&shots, &arrived, 7, 0).arrived(), 0);
    }
}
