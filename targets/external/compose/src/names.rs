//! The host names and addresses by which containers know each other. They are served from `/etc/hosts`.

use std::net::Ipv4Addr;

use duress_core::history::Host;

use crate::container::Routes;
use crate::layout::ComposeLayout;
use crate::model::{Mount, Source};

/// The nodes with the addresses that their names resolve to: a service's `ipv4_address`, or else the node's own.
pub(crate) fn advertised(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)]) -> Vec<(Host, Ipv4Addr)> {
    let fixed = |node| layout.service(node).network.addresses.first().copied();
    hosts.iter().enumerate().map(|(node, (name, address))| (name.clone(), fixed(node).unwrap_or(*address))).collect()
}

/// The routes to static addresses that a node needs, or a client host if `own` is none.
pub(crate) fn routes(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], own: Option<usize>) -> Routes {
    let addresses = |node| layout.service(node).network.addresses.clone();
    let others = hosts.iter().enumerate().filter(|(node, _)| Some(*node) != own);
    let via = others.flat_map(|(node, (_, gateway))| addresses(node).into_iter().map(|address| (address, *gateway)));
    Routes { own: own.map(addresses).unwrap_or_default(), via: via.collect() }
}

fn container_name(layout: &ComposeLayout, node: usize) -> String {
    let service = layout.service(node);
    let numbered = || format!("{}-{}-{}", layout.project_name, service.name, layout.nodes[node].replica);
    service.network.container_name.clone().unwrap_or_else(numbered)
}

/// A node's host name: its `hostname`, or else the node's name unless that is the name of another service.
pub(crate) fn hostname(layout: &ComposeLayout, node: usize) -> String {
    layout.service(node).network.hostname.clone().unwrap_or_else(|| {
        let name = layout.nodes[node].name.to_string();
        let taken = (0..layout.nodes.len()).any(|other| other != node && declared(layout, other).contains(&name));
        if taken { container_name(layout, node) } else { name }
    })
}

/// A warning if a node has the name of another service than its own, as when services are numbered from 0.
pub(crate) fn warnings(layout: &ComposeLayout) -> Vec<String> {
    let pairs =
        layout.nodes.iter().enumerate().map(|(at, node)| (node.name.as_str(), layout.service(at).name.as_str()));
    let is_misleading =
        |(node, own): &(&str, &str)| node != own && layout.project.services.iter().any(|other| other.name == *node);
    let pairs: Vec<_> = pairs.filter(is_misleading).map(|(node, own)| format!("{node} is the service {own}")).collect();
    Vec::from_iter(
        (!pairs.is_empty())
            .then(|| format!("nodes are numbered from 1, so in faults and reports {}", pairs.join(", "))),
    )
}

/// The names that Docker's DNS would resolve to a node, without their network.
fn declared(layout: &ComposeLayout, node: usize) -> Vec<String> {
    let (service, replica) = (layout.service(node), layout.nodes[node].replica);
    // The spelling of Compose 1, which older files rely on.
    let legacy = format!("{}_{}_{replica}", layout.project_name, service.name);
    let names =
        service.network.hostname.iter().cloned().chain([service.name.clone(), container_name(layout, node), legacy]);
    names.chain(service.network.aliases.iter().cloned()).collect()
}

/// All names of a node. The first is the canonical one.
pub(crate) fn host_names(layout: &ComposeLayout, node: usize) -> Vec<String> {
    let (network, hostname, declared) = (&layout.service(node).network, hostname(layout, node), declared(layout, node));
    let mut names: Vec<String> = network.domain.iter().map(|domain| format!("{hostname}.{domain}")).collect();
    let qualified =
        network.networks.iter().flat_map(|network| declared.iter().map(move |name| format!("{name}.{network}")));
    let mut seen = std::collections::BTreeSet::new();
    names.extend(std::iter::once(hostname).chain(declared.iter().cloned()).chain(qualified));
    names.retain(|name| seen.insert(name.clone()));
    names
}

/// A node's `/etc/hosts`. `hosts` has the [advertised] addresses.
pub(crate) fn hosts_file(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], node: usize) -> String {
    let own = &layout.service(node).network;
    let mut lines = vec!["127.0.0.1 localhost".to_owned()];
    lines.extend(own.extra_hosts.iter().map(|(name, address)| format!("{address} {name}")));
    let mut names: Vec<Vec<String>> = (0..hosts.len()).map(|other| host_names(layout, other)).collect();
    for (other, (name, _)) in hosts.iter().enumerate() {
        let links = own.links.iter().filter(|(service, _)| *service == layout.service(other).name);
        for alias in links.map(|(_, alias)| alias.as_str()) {
            if !names[other].iter().any(|known| known == alias) {
                names[other].push(alias.into());
            }
        }
        if !names.iter().flatten().any(|known| known == name) {
            names[other].push(name.to_string());
        }
    }
    // A name that replicas share resolves to the node itself first.
    for other in std::iter::once(node).chain((0..hosts.len()).filter(|other| *other != node)) {
        let overridden = |name: &String| other != node && own.extra_hosts.iter().any(|(host, _)| host == name);
        let names: Vec<&str> = names[other].iter().filter(|name| !overridden(name)).map(String::as_str).collect();
        lines.push(format!("{} {}", hosts[other].1, names.join(" ")));
    }
    lines.join("\n") + "\n"
}

/// The lines that a client host adds to its `/etc/hosts`, so that clients can follow the names that servers advertise.
pub(crate) fn client_hosts(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)]) -> String {
    let line = |(node, (_, address)): (usize, &(Host, Ipv4Addr))| {
        format!("{address} {}\n", host_names(layout, node).join(" "))
    };
    advertised(layout, hosts).iter().enumerate().map(line).collect()
}

/// The files in `/etc` that the engine would generate for a node.
pub(crate) fn files(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], node: usize) -> Vec<Mount> {
    let resolver = &layout.service(node).network.resolver;
    let files = [
        ("/etc/hosts", Some(hosts_file(layout, hosts, node))),
        ("/etc/hostname", Some(hostname(layout, node) + "\n")),
        ("/etc/resolv.conf", (!resolver.is_empty()).then(|| resolver.join("\n") + "\n")),
    ];
    let mount = |(target, text): (&str, Option<String>)| {
        let source = Source::Content { text: text?, uid: 0, gid: 0, mode: 0o644 };
        Some(Mount { source, target: target.into(), read_only: false })
    };
    files.into_iter().filter_map(mount).collect()
}
