//! Finds the master through Redis Sentinel (<https://redis.io/docs/latest/develop/reference/sentinel-clients/>).

use std::io;
use std::net::{IpAddr, SocketAddr};

use duress_core::history::Value;
use tokio::time::timeout;

use super::resp::Connection;
use crate::config::Sentinel;
use crate::endpoint::Endpoint;

impl Sentinel {
    /// Connects to the master. The clients of different nodes start with different sentinels, so that they reach
    /// different masters when a partition makes the sentinels disagree.
    pub(super) async fn connect(&self, endpoint: &Endpoint<'_>) -> io::Result<(Connection, IpAddr)> {
        let mut error = io::Error::other("no sentinel is configured");
        for &node in self.nodes.iter().cycle().skip(endpoint.node).take(self.nodes.len()) {
            let attempt = timeout(self.timeout, self.connect_through(node, endpoint)).await;
            match attempt.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(master) => return Ok(master),
                Err(e) => {
                    error = io::Error::other(format!("through the sentinel on {}: {e}", endpoint.nodes.names()[node]))
                }
            }
        }
        Err(error)
    }

    async fn connect_through(&self, node: usize, endpoint: &Endpoint<'_>) -> io::Result<(Connection, IpAddr)> {
        let address = SocketAddr::new(endpoint.nodes.address(node).ok_or(io::ErrorKind::NotFound)?, self.port);
        let mut sentinel = Connection::open(&Endpoint { address, login: &self.login, ..*endpoint }).await?;
        let reply = sentinel.expect(&["SENTINEL", "get-master-addr-by-name", &self.master]).await?;
        let Some([Value::Text(host), Value::Text(port)]) = reply.as_sequence() else {
            return Err(io::Error::other(format!("no master is named {:?}", self.master)));
        };
        let ip = endpoint.nodes.resolve(host).await.filter(|ip| endpoint.nodes.index(*ip).is_some());
        let ip = ip.ok_or_else(|| io::Error::other(format!("the master {host} is not a node of the cluster")))?;
        let address = SocketAddr::new(ip, port.parse().map_err(io::Error::other)?);
        let mut master = Connection::open(&Endpoint { address, ..*endpoint }).await?;
        match master.expect(&["ROLE"]).await?.as_sequence() {
            Some([Value::Text(role), ..]) if role == "master" => Ok((master, ip)),
            _ => Err(io::Error::other(format!("{host} is not a master"))),
        }
    }
}
