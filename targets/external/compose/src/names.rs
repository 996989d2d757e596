//! The host names and addresses by which containers know each other.

use std::net::Ipv4Addr;

use duress_compose_file::field::is_name;
use duress_core::history::Host;

use crate::container::{RESOLVER_ADDRESS, Record, Routes, Zone};
use crate::layout::ComposeLayout;
use crate::model::{Attachment, Mount, Source};

/// The nodes with the addresses that their names resolve to: a service's `ipv4_address`, or else the node's own.
pub(crate) fn advertised(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)]) -> Vec<(Host, Ipv4Addr)> {
    let fixed = |node| layout.service(node).network.addresses().first().copied();
    hosts.iter().enumerate().map(|(node, (name, address))| (name.clone(), fixed(node).unwrap_or(*address))).collect()
}

/// The routes to static addresses that a node needs, or a client host if `own` is none.
pub(crate) fn routes(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], own: Option<usize>) -> Routes {
    let own_network = own.map(|node| &layout.service(node).network);
    let mut routes = Routes::default();
    for (node, (_, gateway)) in hosts.iter().enumerate() {
        let network = &layout.service(node).network;
        if Some(node) == own {
            routes.own = network.addresses();
        } else if own_network.is_none_or(|own| !network.shared_with(own).is_empty()) {
            routes.via.extend(network.addresses().into_iter().map(|address| (address, *gateway)));
        }
    }
    routes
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
        let taken = (0..layout.nodes.len()).any(|other| other != node && is_declared(layout, other, &name));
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

/// The names that Docker's DNS resolves to a node in one network.
fn declared(layout: &ComposeLayout, node: usize, attachment: &Attachment) -> Vec<String> {
    let service = layout.service(node);
    let replica = layout.nodes[node].replica;
    // The spelling of Compose 1, which older files rely on.
    let legacy = format!("{}_{}_{replica}", layout.project_name, service.name);
    let mut names = Vec::from_iter(service.network.hostname.clone());
    names.extend([service.name.clone(), container_name(layout, node), legacy]);
    names.extend(attachment.aliases.clone());
    if is_name(&attachment.network) {
        names.extend(names.clone().iter().map(|name| format!("{name}.{}", attachment.network)));
    }
    names
}

fn is_declared(layout: &ComposeLayout, node: usize, name: &String) -> bool {
    layout.service(node).network.attachments.iter().any(|attachment| declared(layout, node, attachment).contains(name))
}

/// The names of a node in some of its networks. The first is the canonical one.
fn names_in(layout: &ComposeLayout, node: usize, attachments: &[&Attachment]) -> Vec<String> {
    let hostname = hostname(layout, node);
    let mut names =
        Vec::from_iter(layout.service(node).network.domain.as_ref().map(|domain| format!("{hostname}.{domain}")));
    names.push(hostname);
    for name in attachments.iter().flat_map(|attachment| declared(layout, node, attachment)) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// All names of a node.
pub(crate) fn host_names(layout: &ComposeLayout, node: usize) -> Vec<String> {
    names_in(layout, node, &Vec::from_iter(&layout.service(node).network.attachments))
}

/// The containers that a node can look up. `hosts` has the [advertised] addresses.
fn records(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], node: usize) -> Vec<Record> {
    let own = &layout.service(node).network;
    let mut records = Vec::new();
    for (other, (name, address)) in hosts.iter().enumerate() {
        let service = layout.service(other);
        let shared = service.network.shared_with(own);
        let Some(first) = shared.first() else { continue };
        let mut names = names_in(layout, other, &shared);
        for (linked, alias) in &own.links {
            if *linked == service.name && !names.contains(alias) {
                names.push(alias.clone());
            }
        }
        let name = name.to_string();
        if !names.contains(&name) && !(0..hosts.len()).any(|third| is_declared(layout, third, &name)) {
            names.push(name.clone());
        }
        records.push(Record {
            node: name,
            names,
            reverse_name: format!("{}.{}", container_name(layout, other), first.network),
            address: first.address.unwrap_or(*address),
            is_static: first.address.is_some(),
        });
    }
    records
}

/// The names of a node's name server. A service that needs that port itself has them in its `/etc/hosts` instead.
pub(crate) fn zone(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], node: usize) -> Option<Zone> {
    let own = &layout.service(node).network;
    if own.serves_dns() {
        return None;
    }
    let mut forwarders = own.name_servers.clone();
    forwarders.retain(|server| *server != RESOLVER_ADDRESS);
    Some(Zone { own_node: hosts[node].0.to_string(), records: records(layout, hosts, node), forwarders })
}

/// A node's `/etc/hosts`. `hosts` has the [advertised] addresses.
pub(crate) fn hosts_file(layout: &ComposeLayout, hosts: &[(Host, Ipv4Addr)], node: usize) -> String {
    let own = &layout.service(node).network;
    let mut lines = vec!["127.0.0.1 localhost".to_owned()];
    lines.extend(own.extra_hosts.iter().map(|(name, address)| format!("{address} {name}")));
    lines.push(format!("{} {}", hosts[node].1, names_in(layout, node, &[]).join(" ")));
    if own.serves_dns() {
        for record in records(layout, hosts, node) {
            lines.push(format!("{} {}", record.address, record.names.join(" ")));
        }
    }
    lines.join("\n") + "\n"
}

fn resolver_file(layout: &ComposeLayout, node: usize) -> String {
    let own = &layout.service(node).network;
    let servers = if own.serves_dns() { own.name_servers.clone() } else { vec![RESOLVER_ADDRESS.into()] };
    let mut lines: Vec<String> = servers.iter().map(|server| format!("nameserver {server}")).collect();
    lines.push("options ndots:0".into());
    lines.extend(own.resolver.clone());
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
    let files = [
        ("/etc/hosts", hosts_file(layout, hosts, node)),
        ("/etc/hostname", hostname(layout, node) + "\n"),
        ("/etc/resolv.conf", resolver_file(layout, node)),
    ];
    let mount = |(target, text): (&str, String)| {
        let source = Source::Content { text, uid: 0, gid: 0, mode: 0o644 };
        Mount { source, target: target.into(), read_only: false }
    };
    files.map(mount).into()
}
