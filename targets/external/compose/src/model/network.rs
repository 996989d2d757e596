//! Reads the keys about ports, names and addresses. All nodes share the one network that faults apply to.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;

use super::ComposeDiagnostics;
use duress_compose_file::field::{Field, is_name};
use duress_compose_file::yaml::Result;

/// Only this many ports of a service are kept: they serve only to pick the client port and to detect readiness.
const MAX_PORTS: usize = 64;

/// A service's view of the network.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Networking {
    /// The TCP container ports in `ports`, and those in `expose`.
    pub(crate) published: Vec<u16>,
    pub(crate) exposed: Vec<u16>,
    pub(crate) hostname: Option<String>,
    pub(crate) domain: Option<String>,
    pub(crate) container_name: Option<String>,
    pub(crate) aliases: Vec<String>,
    /// The full names of its networks.
    pub(crate) networks: Vec<String>,
    /// Its `ipv4_address` in each network that it has one in.
    pub(crate) addresses: Vec<Ipv4Addr>,
    /// Services, and the aliases by which only this service knows them.
    pub(crate) links: Vec<(String, String)>,
    pub(crate) extra_hosts: Vec<(String, IpAddr)>,
    /// The lines of its `/etc/resolv.conf`; empty to keep the engine's.
    pub(crate) resolver: Vec<String>,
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
            "ports" => self.published = ports(field)?,
            "expose" => self.exposed = ports(field)?,
            "hostname" => self.hostname = host_name()?,
            "domainname" => self.domain = host_name()?,
            "container_name" => self.container_name = host_name()?,
            "networks" => {
                for (_, attachment) in field.map()? {
                    self.read_attachment(&attachment, name, report)?;
                }
            }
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
                    self.resolver.extend(server.parse::<IpAddr>("an IP address")?.map(|ip| format!("nameserver {ip}")));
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

    fn read_attachment(&mut self, attachment: &Field<'_>, name: &str, report: &mut ComposeDiagnostics) -> Result<()> {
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
                    self.addresses.push(address);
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

    /// Looks up the full names of the service's networks, which qualify its host names.
    pub(super) fn read_network_names(&mut self, service: &Field<'_>, root: &Field<'_>) -> Result<()> {
        let attached = service.at("networks").map()?;
        let default = attached.is_empty().then(|| ("default", service.clone()));
        for (key, field) in attached.into_iter().chain(default) {
            if key != "default" && root.node.get("networks").and_then(|all| all.get(key)).is_none() {
                return Err(field.error("the network is not defined in the top-level `networks`"));
            }
            let name = root.at("networks").at(key).at("name").optional_text()?;
            self.networks
                .extend(Some(name.unwrap_or(format!("{}_{key}", root.at("name").text()?))).filter(|n| is_name(n)));
        }
        Ok(())
    }

    /// Its TCP ports, published ones first.
    pub(crate) fn ports(&self) -> impl Iterator<Item = u16> {
        self.published.iter().chain(&self.exposed).copied()
    }
}

/// The TCP container ports of `ports` or `expose`. Nothing is published on the host, so its side is only validated.
fn ports(field: &Field<'_>) -> Result<Vec<u16>> {
    let mut all = Vec::new();
    for port in field.list()? {
        let (range, tcp) = if port.is_text() {
            let expected = "a port such as 8080:80, 7000-7005 or 127.0.0.1:53:53/udp";
            port.convert(expected, short_port)?.ok_or_else(|| port.error("a port is required"))?
        } else {
            port.allow(&["target", "published", "host_ip", "protocol", "app_protocol", "mode", "name"])?;
            port.at("published")
                .convert("a port or range", |text| (text.is_empty() || range(text).is_some()).then_some(()))?;
            let target = port.at("target").convert("a port", range)?.ok_or_else(|| port.error("needs a `target`"))?;
            (target, matches!(port.at("protocol").choice(&["tcp", "udp", "sctp"])?, None | Some("tcp")))
        };
        all.extend(range.filter(|port| tcp && *port > 0).take(MAX_PORTS - all.len()));
    }
    Ok(all)
}

/// Parses `[[ADDRESS:]HOST:]CONTAINER[/PROTOCOL]` into the container's ports and whether they are TCP.
fn short_port(text: &str) -> Option<(RangeInclusive<u16>, bool)> {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = ["tcp", "udp", "sctp"].into_iter().find(|known| known.eq_ignore_ascii_case(protocol))?;
    let mut parts = ports.rsplitn(3, ':');
    let container = range(parts.next()?).filter(|range| *range.start() > 0)?;
    if let Some(host) = parts.next().filter(|host| !host.is_empty()) {
        range(host).filter(|host| container.len() == 1 || host.len() == container.len())?;
    }
    if let Some(address) = parts.next().filter(|address| !address.is_empty()) {
        address.trim_matches(['[', ']']).parse::<IpAddr>().ok()?;
    }
    Some((container, protocol == "tcp"))
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
}
