//! Implements link faults with the fabric.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use duress_deploy_api::Error;
use duress_deploy_api::links::{BurstResult, BurstSpec, Link, LinkCounters, LinkProbe, Links, ProbeConnection, Rule};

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
        let matrix = self.0.prober().matrix(wait);
        let host = |index: usize| matrix.hosts()[index].as_str().into();
        let probed = |(from, to)| LinkProbe { link: (host(from), host(to)), latency: matrix.latency(from, to) };
        Ok(matrix.links().map(probed).collect())
    }

    fn volley(&self, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error> {
        let indices = |link| self.link(link).map(|link| (link.from.index(), link.to.index()));
        let indices = links.iter().map(indices).collect::<Result<Vec<_>, _>>()?;
        Ok(self.0.prober().send_burst(&indices, spec))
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
        // If the connection is already reset, the read reports that too.
        let _ = client.write_all(b"connection probe");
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
