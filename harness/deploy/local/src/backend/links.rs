//! Implements link faults with the fabric.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use duress_deploy_api::Error;
use duress_deploy_api::flows::{FlowRule, Flows, ReplyLoss};
use duress_deploy_api::links::{BurstResult, BurstSpec, Link, LinkCounters, LinkProbe, Links, ProbeConnection, Rule};
use duress_network::{PortId, Prober, SourcePort};

use super::LocalDeployment;

/// The timeout for opening a probe connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long data, or a reset, may take to arrive.
const IO_TIMEOUT: Duration = Duration::from_millis(500);

impl LocalDeployment {
    fn link(&self, (from, to): &Link) -> Result<duress_network::Link, Error> {
        let links = self.0.links();
        match (links.port(from), links.port(to)) {
            (Some(from), Some(to)) if from != to => Ok(duress_network::Link { from, to }),
            _ => Err(Error::failed(format!("unknown link {from} -> {to}"))),
        }
    }

    fn fabric_port(&self, host: &str) -> Result<PortId, Error> {
        self.0.links().port(host).ok_or_else(|| Error::failed(format!("unknown host {host}")))
    }

    fn indices(&self, links: &[Link]) -> Result<Vec<(usize, usize)>, Error> {
        links.iter().map(|link| self.link(link).map(|link| (link.from.index(), link.to.index()))).collect()
    }

    /// A prober whose datagrams match the rules of `port`.
    fn port_prober(&self, port: u16) -> Result<Prober, Error> {
        let failed = |error| Error::failed(format!("cannot probe port {port}: {error}"));
        let open = |host| self.0.in_host(host, || SourcePort::open(port))?.map_err(failed);
        self.0.prober().sending_from(self.0.hosts().map(open).collect::<Result<_, Error>>()?).map_err(failed)
    }
}

fn probe_all(prober: &Prober, wait: Duration) -> Vec<LinkProbe> {
    let matrix = prober.matrix(wait);
    let host = |index: usize| matrix.hosts()[index].as_str().into();
    let probed = |(from, to)| LinkProbe { link: (host(from), host(to)), latency: matrix.latency(from, to) };
    matrix.links().map(probed).collect()
}

impl Flows for LocalDeployment {
    fn set_flow_rules(&self, rules: &[(Link, Vec<FlowRule>)]) -> Result<(), Error> {
        let rules = rules.iter().map(|(link, flows)| Ok((self.link(link)?, flows.as_slice())));
        self.0.links().set_flows(&rules.collect::<Result<Vec<_>, Error>>()?);
        Ok(())
    }

    fn flow_rules(&self, link: &Link) -> Result<Vec<FlowRule>, Error> {
        Ok(self.0.links().flows(self.link(link)?))
    }

    fn lose_replies(&self, host: &str, share: u32) -> Result<(), Error> {
        self.fabric_port(host).map(|port| self.0.links().lose_replies(port, share))
    }

    fn reply_loss(&self, host: &str) -> Result<ReplyLoss, Error> {
        self.fabric_port(host).map(|port| self.0.links().reply_loss(port))
    }

    fn probe_port(&self, port: u16, wait: Duration) -> Result<Vec<LinkProbe>, Error> {
        Ok(probe_all(&self.port_prober(port)?, wait))
    }

    fn burst_on_port(&self, port: u16, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
        Ok(self.port_prober(port)?.send_burst(&self.indices(links)?, spec))
    }
}

impl Links for LocalDeployment {
    fn set(&self, rules: &[(Link, Rule)]) -> Result<(), Error> {
        let rules = rules.iter().map(|(link, rule)| Ok((self.link(link)?, *rule))).collect::<Result<Vec<_>, Error>>();
        self.0.links().set_many(&rules?);
        Ok(())
    }

    fn look(&self, links: &[Link]) -> Result<Vec<(Rule, LinkCounters)>, Error> {
        let fabric = self.0.links();
        let look = |link| {
            let duress_network::Link { from, to } = self.link(link)?;
            Ok((fabric.rule(from, to), fabric.counters(from, to)))
        };
        links.iter().map(look).collect()
    }

    fn probe(&self, wait: Duration) -> Result<Vec<LinkProbe>, Error> {
        Ok(probe_all(self.0.prober(), wait))
    }

    fn volley(&self, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
        Ok(self.0.prober().send_burst(&self.indices(links)?, spec))
    }

    fn flows(&self) -> Option<&dyn Flows> {
        Some(self)
    }

    fn connect(&self, link: &Link) -> Result<Box<dyn ProbeConnection>, Error> {
        let (from, to) = link;
        let failed = |context: &str, reason: &dyn std::fmt::Display| {
            Error::failed(format!("link {from} -> {to}: {context}: {reason}"))
        };
        let address = self.0.probe_address(to).ok_or_else(|| failed("no address", to))?;
        let listener = self
            .0
            .in_host(to, || TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)))
            .map_err(|e| failed("cannot listen", &e))?
            .map_err(|e| failed("cannot listen", &e))?;
        let port = listener.local_addr().map_err(|e| failed("cannot listen", &e))?.port();
        let target = SocketAddr::from((address, port));
        let client = self
            .0
            .in_host(from, || TcpStream::connect_timeout(&target, CONNECT_TIMEOUT))
            .map_err(|e| failed("cannot connect", &e))?
            .map_err(|e| failed("cannot connect", &e))?;
        // The connection is in the listener's queue by now.
        let (server, _) = listener.accept().map_err(|e| failed("cannot connect", &e))?;
        for stream in [&client, &server] {
            stream
                .set_read_timeout(Some(IO_TIMEOUT))
                .and_then(|()| stream.set_write_timeout(Some(IO_TIMEOUT)))
                .and_then(|()| stream.set_nodelay(true))
                .map_err(|e| failed("cannot set timeouts", &e))?;
        }
        Ok(Box::new(TcpProbe { link: link.clone(), client, server }))
    }
}

/// Both ends of a TCP connection over a link.
struct TcpProbe {
    link: Link,
    client: TcpStream,
    server: TcpStream,
}

impl ProbeConnection for TcpProbe {
    fn see_reset(mut self: Box<Self>) -> Result<(), Error> {
        let TcpProbe { link: (from, to), client, server } = &mut *self;
        for (host, stream) in [(&*from, client), (&*to, server)] {
            let found = match stream.read(&mut [0; 64]) {
                Err(error) if error.kind() == ErrorKind::ConnectionReset => continue,
                Err(error) => error.to_string(),
                Ok(0) => "closed normally".to_owned(),
                Ok(_) => "still open".to_owned(),
            };
            return Err(Error::failed(format!("the connection {from} -> {to} was not reset at {host}: {found}")));
        }
        Ok(())
    }

    fn carry(mut self: Box<Self>) -> Result<(), Error> {
        let TcpProbe { link: (from, to), client, server } = &mut *self;
        let mut buffer = [0; 5];
        let done = client.write_all(b"hello").and_then(|()| server.read_exact(&mut buffer));
        done.map_err(|error| Error::failed(format!("the connection {from} -> {to} transfers no data: {error}")))
    }
}
