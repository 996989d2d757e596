//! Reads the keys about ports, names and addresses.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use super::ComposeDiagnostics;
use duress_compose_file::field::{Field, is_name};
use duress_compose_file::yaml::Result;

/// Only this many ports of a service are kept, because each published one needs sockets on every client host.
const MAX_PORTS: usize = 64;
pub(crate) const DNS_PORT: u16 = 53;

/// A service's view of the network.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Networking {
    /// The entries of `ports`, and those of `expose`.
    pub(crate) published: Vec<Port>,
    pub(crate) exposed: Vec<Port>,
    pub(crate) hostname: Option<String>,
    pub(crate) domain: Option<String>,
    pub(crate) container_name: Option<String>,
    pub(crate) attachments: Vec<Attachment>,
    /// Services, and the aliases by which only this service knows them.
    pub(crate) links: Vec<(String, String)>,
    pub(crate) extra_hosts: Vec<(String, IpAddr)>,
    /// The servers of `dns`, which get the queries for names outside the project.
    pub(crate) name_servers: Vec<IpAddr>,
    /// The lines that it adds to `/etc/resolv.conf`.
    pub(crate) resolver: Vec<String>,
}

/// A service's membership in one network.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Attachment {
    /// The network's full name.
    pub(crate) network: String,
    pub(crate) aliases: Vec<String>,
    /// Its `ipv4_address`.
    pub(crate) address: Option<Ipv4Addr>,
}

/// One port of a container.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Port {
    pub(crate) number: u16,
    pub(crate) protocol: Protocol,
    /// The ports on the host, of which each replica takes one. Without them, Docker would choose one at random.
    pub(crate) on_host: Option<RangeInclusive<u16>>,
    pub(crate) host_address: Option<IpAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
    Sctp,
}

impl Protocol {
    fn named(name: &str) -> Option<Protocol> {
        match name.to_ascii_lowercase().as_str() {
            "tcp" => Some(Protocol::Tcp),
            "udp" => Some(Protocol::Udp),
            "sctp" => Some(Protocol::Sctp),
            _ => None,
        }
    }
}

impl Networking {
    /// Reads one key of the service `name`. Returns false if the key is not about the network.
    pub(super) fn read_key(
        &mut self,
        key: &str,
        field: &Field<'_>,
        name: &str,
        report: &mut ComposeDiagnostics,
    ) -> Result<bool> {
        let host_name =
            || (!field.optional_text()?.unwrap_or_default().is_empty()).then(|| field.host_name()).transpose();
        match key {
            "ports" => {
                self.published = ports(field)?;
                if self.published.len() == MAX_PORTS {
                    report.differs(name, &format!("at most {MAX_PORTS} ports are published"));
                }
            }
            "expose" => self.exposed = ports(field)?,
            "hostname" => self.hostname = host_name()?,
            "domainname" => self.domain = host_name()?,
            "container_name" => self.container_name = host_name()?,
            // Read in `Service::read`, because the key has a default.
            "networks" => {}
            "network_mode" => match field.optional_text()?.as_deref() {
                None | Some("" | "bridge" | "default") => {}
                Some(_) => field.unsupported("each service needs its own network interface for faults to apply")?,
            },
            "mac_address" => field.unsupported("Duress assigns the Ethernet addresses")?,
            "extra_hosts" => {
                for (host, addresses) in field.map()? {
                    if !is_name(host) {
                        return Err(addresses.error("not a valid host name"));
                    }
                    for address in addresses.list()? {
                        if address.text()? == "host-gateway" {
                            report.differs(
                                name,
                                &format!("`{host}` does not resolve, because nodes cannot reach the host"),
                            );
                        } else {
                            let parsed =
                                address.convert("an IP address", |text| text.trim_matches(['[', ']']).parse().ok());
                            self.extra_hosts.extend(parsed?.map(|address| (host.to_owned(), address)));
                        }
                    }
                }
            }
            "dns" => {
                for server in field.list()? {
                    self.name_servers.extend(server.parse::<IpAddr>("an IP address")?);
                }
            }
            "dns_search" | "dns_opt" => {
                let words = field.texts()?.join(" ").replace('\n', " ");
                self.resolver.push(format!("{} {words}", if key == "dns_opt" { "options" } else { "search" }));
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Reads `SERVICE[:ALIAS]`, and returns the service.
    pub(super) fn read_link(&mut self, link: &Field<'_>) -> Result<String> {
        let text = link.text()?;
        let (service, alias) = text.split_once(':').unwrap_or((&text, &text));
        if !is_name(service) || !is_name(alias) {
            return Err(link.error(format!("expected SERVICE[:ALIAS], found `{text}`")));
        }
        self.links.push((service.into(), alias.into()));
        Ok(service.into())
    }

    /// Reads the `networks` of the service `name`.
    pub(super) fn read_attachments(
        &mut self,
        name: &str,
        root: &Field<'_>,
        report: &mut ComposeDiagnostics,
    ) -> Result<()> {
        let field = root.at("services").at(name).at("networks");
        let mut attached = field.map()?;
        if attached.is_empty() {
            attached.push(("default", field.at("default")));
        }
        for (key, field) in attached {
            let given = root.at("networks").at(key).at("name").optional_text()?;
            let network = given.unwrap_or(format!("{}_{key}", root.at("name").text()?));
            let mut attachment = Attachment { network, ..Attachment::default() };
            attachment.read(&field, name, report)?;
            if key != "default" && root.node.get("networks").and_then(|all| all.get(key)).is_none() {
                return Err(field.error("the network is not defined in the top-level `networks`"));
            }
            self.attachments.push(attachment);
        }
        Ok(())
    }

    /// Its TCP ports, published ones first.
    pub(crate) fn ports(&self) -> impl Iterator<Item = u16> {
        self.published.iter().chain(&self.exposed).filter(|port| port.protocol == Protocol::Tcp).map(|port| port.number)
    }

    pub(crate) fn publishes_tcp(&self) -> bool {
        self.published.iter().any(|port| port.protocol == Protocol::Tcp)
    }

    /// Whether the service is a name server itself.
    pub(crate) fn serves_dns(&self) -> bool {
        self.published.iter().chain(&self.exposed).any(|port| port.number == DNS_PORT)
    }

    /// Its static addresses.
    pub(crate) fn addresses(&self) -> Vec<Ipv4Addr> {
        self.attachments.iter().filter_map(|attachment| attachment.address).collect()
    }

    /// Its attachments to the networks that `other` is in too.
    pub(crate) fn shared_with(&self, other: &Networking) -> Vec<&Attachment> {
        let is_shared = |own: &&Attachment| other.attachments.iter().any(|one| one.network == own.network);
        self.attachments.iter().filter(is_shared).collect()
    }
}

impl Attachment {
    fn read(&mut self, attachment: &Field<'_>, name: &str, report: &mut ComposeDiagnostics) -> Result<()> {
        for (key, field) in attachment.attributes()? {
            match key {
                "aliases" => {
                    self.aliases.extend(field.list()?.iter().map(Field::host_name).collect::<Result<Vec<_>>>()?)
                }
                "ipv4_address" => {
                    let Some(address) = field.parse::<Ipv4Addr>("an IPv4 address")? else { continue };
                    if matches!(address.octets(), [10, 86 | 87, ..] | [0 | 127 | 224.., ..]) {
                        field.unsupported("the address is reserved; Duress itself uses 10.86.0.0/15")?;
                    }
                    self.address = Some(address);
                }
                "priority" | "gw_priority" => report.ignore(&format!("networks.{key}")),
                "interface_name" if field.text()? == "eth0" => {}
                "ipv6_address" => report.differs(name, "`ipv6_address` is not assigned, because nodes have only IPv4"),
                "interface_name" | "link_local_ips" | "mac_address" | "driver_opts" => {
                    field.unsupported("Duress creates the node's network interface, eth0")?;
                }
                _ => return Err(field.unknown_key(key, &["aliases", "ipv4_address", "ipv6_address", "priority"])),
            }
        }
        Ok(())
    }
}

/// One entry of `ports` or `expose`.
struct PortRange {
    container: RangeInclusive<u16>,
    protocol: Protocol,
    on_host: Option<RangeInclusive<u16>>,
    host_address: Option<IpAddr>,
}

fn ports(field: &Field<'_>) -> Result<Vec<Port>> {
    let mut all = Vec::new();
    for entry in field.list()? {
        let PortRange { container, protocol, on_host, host_address } = if entry.is_text() {
            let expected = "a port such as 8080:80, 7000-7005 or 127.0.0.1:53:53/udp";
            entry.convert(expected, short_port)?.ok_or_else(|| entry.error("a port is required"))?
        } else {
            long_port(&entry)?
        };
        for (index, number) in container.clone().filter(|number| *number > 0).take(MAX_PORTS - all.len()).enumerate() {
            let mut on_host = on_host.clone().filter(|ports| *ports.start() > 0);
            if container.len() > 1 {
                on_host = on_host.and_then(|mut ports| ports.nth(index)).map(|port| port..=port);
            }
            all.push(Port { number, protocol, on_host, host_address });
        }
    }
    Ok(all)
}

fn long_port(entry: &Field<'_>) -> Result<PortRange> {
    entry.allow(&["target", "published", "host_ip", "protocol", "app_protocol", "mode", "name"])?;
    let mut on_host = None;
    if entry.at("published").optional_text()?.is_some_and(|text| !text.is_empty()) {
        on_host = entry.at("published").convert("a port or range", range)?;
    }
    let protocol = entry.at("protocol").choice(&["tcp", "udp", "sctp"])?;
    Ok(PortRange {
        container: entry.at("target").convert("a port", range)?.ok_or_else(|| entry.error("needs a `target`"))?,
        protocol: protocol.and_then(Protocol::named).unwrap_or(Protocol::Tcp),
        on_host,
        host_address: entry.at("host_ip").optional_text()?.and_then(|text| text.parse().ok()),
    })
}

/// Parses `[[ADDRESS:]HOST:]CONTAINER[/PROTOCOL]`.
fn short_port(text: &str) -> Option<PortRange> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let mut parts = ports.rsplitn(3, ':');
    let container = range(parts.next()?).filter(|range| *range.start() > 0)?;
    let mut on_host = None;
    let mut host_address = None;
    if let Some(host) = parts.next().filter(|host| !host.is_empty()) {
        on_host = Some(range(host).filter(|host| container.len() == 1 || host.len() == container.len())?);
    }
    if let Some(address) = parts.next().filter(|address| !address.is_empty()) {
        host_address = Some(address.trim_matches(['[', ']']).parse().ok()?);
    }
    Some(PortRange { container, protocol: Protocol::named(protocol)?, on_host, host_address })
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}
