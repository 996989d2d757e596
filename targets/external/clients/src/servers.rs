//! Validates `client.servers`, with which some operations go to other nodes, in a protocol of their own.

use std::net::Ipv4Addr;

use duress_core::history::Host;
use duress_core::plugin::{OptionError, Opts};

use crate::placeholders::group;
use crate::settings::{SettingResult, port};
use crate::{operations, unused};

/// The usual port of each protocol that has one.
const PORTS: &[(&str, u16)] = &[
    ("amqp", 5672),
    ("mongodb", 27_017),
    ("mysql", 3306),
    ("nats", 4222),
    ("postgres", 5432),
    ("redis", 6379),
    ("zookeeper", 2181),
];

/// The servers of one protocol.
pub(crate) struct Servers {
    pub(crate) kind: &'static str,
    /// Indices of nodes. Never empty.
    pub(crate) nodes: Vec<usize>,
    pub(crate) port: u16,
}

pub(crate) fn plan(options: &Opts, client: &Opts, hosts: &[(Host, Ipv4Addr)]) -> SettingResult<Vec<Servers>> {
    let mut all = Vec::new();
    for (name, place) in client.pairs("servers") {
        let path = format!("client.servers.{name}");
        let invalid = |reason: String| OptionError::at(&path, format!("target.{path}: {reason}"));
        let kind = unused::kinds(client).find(|kind| kind == name && *kind != "command");
        let kind = kind.ok_or_else(|| invalid(format!("the client has no templates for a protocol `{name}`")))?;
        let (place, own_port) = place.split_once(':').map_or((place.as_str(), None), |(at, port)| (at, Some(port)));
        let nodes: Vec<usize> =
            (0..hosts.len()).filter(|node| hosts[*node].0 == place || group(&hosts[*node].0) == place).collect();
        if nodes.is_empty() {
            let names: Vec<&str> = hosts.iter().map(|(name, _)| name.as_str()).collect();
            let problem = invalid(format!("there is no node or group {place:?}"));
            return Err(problem.suggest(format!("the nodes are {}", names.join(", "))));
        }
        let groups = if options.has("groups") { options.groups("groups") } else { &[] };
        let declared = groups.iter().find(|(name, _)| name == group(place)).and_then(|(_, group)| port(group));
        let default = PORTS.iter().find(|(protocol, _)| *protocol == kind).map(|(_, port)| *port);
        let port = own_port.map_or(declared.or(default), |port| port.parse().ok());
        let port = port.ok_or_else(|| invalid("a port is required".into()).suggest(format!("write `{place}:8000`")))?;
        for own in unused::template_names(client, kind) {
            let is_same = |other: &&str| operations::split(other) == operations::split(own);
            let mut others = unused::kinds(client).filter(|other| *other != kind);
            if let Some(other) = others.find(|other| unused::template_names(client, other).iter().any(is_same)) {
                return Err(invalid(format!("both `{kind}` and `{other}` declare `{own}`")).suggest("remove one"));
            }
        }
        all.push(Servers { kind, nodes, port });
    }
    Ok(all)
}
