//! Joins the files of one deployment, and reports where they disagree.

use std::collections::BTreeSet;

use crate::Guarantee::{Durability, Failover};
use crate::Impact::{self, Undetermined, Violates, Warning};
use crate::accounting::Part;
use crate::deployments::JoinError;
use crate::redis::access;
use crate::source::quote;
use crate::topology::{self, LOCAL, Needs};
use crate::{Analysis, Location, Member, Product, patroni, postgresql, sentinel};

/// The limit on the files of one deployment, which are compared in pairs.
const MAX_NODES: usize = 100;

impl Analysis {
    /// Joins the analyses of one deployment's files: one per node, and for Redis also those of its Sentinels. Each
    /// guarantee gets the worst status of any file.
    pub fn join(analyses: Vec<Analysis>) -> Result<Analysis, JoinError> {
        let workloads: Vec<_> = analyses.iter().map(|one| one.launch.workload.clone()).collect();
        let mut joined = Analysis::join_settings(analyses)?;
        crate::deployments::check_replicas(&mut joined, &workloads);
        let files = std::mem::take(&mut joined.files);
        Ok(joined.finish(files))
    }

    fn join_settings(mut analyses: Vec<Analysis>) -> Result<Analysis, JoinError> {
        if analyses.len() <= 1 {
            return analyses.pop().ok_or(JoinError::Empty);
        }
        analyses.sort_by_key(|one| one.product == Product::Sentinel);
        check_belonging(&analyses)?;
        match analyses[0].product {
            Product::Patroni => share_dynamic_configuration(&mut analyses),
            Product::Etcd => share_latest_members(&mut analyses),
            _ => {}
        }
        let (servers, sentinels) = analyses.split_at(analyses.partition_point(|one| one.product != Product::Sentinel));
        let mut joined = match (merge(servers), merge(sentinels)) {
            (Some(server), Some(sentinel)) => with_sentinel(server, sentinel),
            (server, sentinel) => server.or(sentinel).ok_or(JoinError::Empty)?,
        };
        if joined.product == Product::Redis {
            access::check_deployment(&mut joined, servers, sentinels);
            check_redis_listeners(&mut joined, &analyses);
        }
        let files = analyses.iter().flat_map(|one| one.files.clone()).collect();
        if servers.len() > 1 || sentinels.len() > 1 {
            joined.nodes = analyses;
        }
        Ok(joined.finish(files))
    }
}

fn check_belonging(analyses: &[Analysis]) -> Result<(), JoinError> {
    if analyses.len() > MAX_NODES {
        return Err(JoinError::TooMany(MAX_NODES));
    }
    let first = &analyses[0];
    let lines = |one: &Analysis| {
        let workload = one.launch.workload.as_ref().map(|workload| workload.at.clone());
        let settings = one.settings.values().map(|setting| setting.location.clone());
        settings.chain(workload).chain(one.launch.process.clone()).collect::<Vec<_>>()
    };
    for (index, one) in analyses.iter().enumerate() {
        if one.product != first.product && (first.product, one.product) != (Product::Redis, Product::Sentinel) {
            let [first, other] = [first, one].map(|one| (one.file_name().to_string(), one.product));
            return Err(JoinError::Products(first, other));
        }
        if analyses[..index].iter().any(|earlier| earlier.files == one.files && lines(earlier) == lines(one)) {
            return Err(JoinError::Duplicate(one.file_name().to_string()));
        }
    }
    Ok(())
}

/// Patroni's nodes share one dynamic configuration: the DCS's own if it is given, or else a node's `bootstrap.dcs`.
fn share_dynamic_configuration(nodes: &mut [Analysis]) {
    let is_given = nodes.iter().any(|node| node.is_dynamic);
    let lacks_section = |node: &Analysis| node.findings.iter().any(|finding| finding.setting == "bootstrap.dcs");
    let is_known = !nodes.iter().all(lacks_section);
    for node in nodes.iter_mut().filter(|node| !node.is_dynamic && (is_given || (is_known && lacks_section(node)))) {
        postgresql::rules::commit_waits_for_standby(node, patroni::PARAMETER);
        node.findings.retain(|one| one.impact == Impact::Rejected || !one.setting.starts_with("bootstrap.dcs"));
    }
}

fn joined_later(node: &Analysis) -> bool {
    node.value("initial-cluster-state") == Some("existing")
}

/// In an etcd cluster that grew, only the file of the newest member lists all members.
fn share_latest_members(nodes: &mut [Analysis]) {
    let Some(newest) = nodes.iter().filter(|node| joined_later(node)).max_by_key(|node| node.members.len()) else {
        return;
    };
    let latest = newest.members.clone();
    let file = newest.file_name();
    let names: BTreeSet<_> = latest.iter().map(|member| (&member.name, &member.host)).collect();
    for node in nodes.iter_mut().filter(|node| !node.members.is_empty() && node.members != latest) {
        if node.members.iter().all(|member| names.contains(&(&member.name, &member.host))) {
            let list = node.settings.get("initial-cluster").map(|setting| setting.name.clone());
            node.findings.retain(|one| one.impact == Impact::Rejected || Some(&one.setting) != list.as_ref());
        } else {
            let message = format!("{} lists members that {file} does not", node.file_name());
            node.report(Undetermined(Failover), "initial-cluster", message, "Compare with `etcdctl member list`");
        }
    }
}

/// Merges the files of one product. The settings are those of the first file.
fn merge(nodes: &[Analysis]) -> Option<Analysis> {
    let (first, others) = nodes.split_first()?;
    let mut joined = first.clone();
    if others.is_empty() {
        return Some(joined);
    }
    others.iter().for_each(|node| joined.absorb(node));
    if joined.product != Product::Sentinel {
        joined.mark_replicated();
    }
    let nodes: Vec<_> = nodes.iter().filter(|node| !node.is_dynamic).collect();
    let own: Vec<Member> = nodes.iter().map(|node| node.own_member()).collect();
    let split = Undetermined(Failover);
    match joined.product {
        Product::Etcd => {
            // The bootstrap settings of a member that joined later differ from the founders'.
            let founders: Vec<_> = nodes.iter().copied().filter(|node| !joined_later(node)).collect();
            same_members(&mut joined, &founders, "initial-cluster");
            must_match(&mut joined, &founders, "initial-cluster-token", "etcd-cluster", split);
            must_differ(&mut joined, &nodes, &["name", "initial-advertise-peer-urls"], split);
            merge_members(&mut joined, &nodes, "initial-cluster");
        }
        Product::ZooKeeper => {
            let key = first.members.first().map_or("server.1".into(), |member| format!("server.{}", member.name));
            same_members(&mut joined, &nodes, &key);
            must_match(&mut joined, &nodes, "sslQuorum", "off", Warning);
            must_match(&mut joined, &nodes, "tickTime", "3000", Warning);
            merge_members(&mut joined, &nodes, &key);
        }
        Product::Patroni => {
            must_match(&mut joined, &nodes, "scope", "", split);
            must_match(&mut joined, &nodes, "namespace", "/service/", split);
            for key in ["replication.username", "replication.password", "superuser.password"] {
                must_match(&mut joined, &nodes, &format!("postgresql.authentication.{key}"), "", Warning);
            }
            must_match(&mut joined, &nodes, "restapi.authentication.password", "", Warning);
            must_differ(&mut joined, &nodes, &["name", "postgresql.connect_address", "restapi.connect_address"], split);
            // Patroni lowers synchronous_node_count to the number of available standbys, in strict mode down to one.
            standbys(&mut joined, own, "postgresql.connect_address", 2);
        }
        Product::PostgreSql => {
            let copies = nodes.iter().map(|node| postgresql::rules::copies(node)).min()?;
            postgresql::members::check(&mut joined, &nodes);
            standbys(&mut joined, own, "listen_addresses", copies);
        }
        Product::Redis => {
            let replicas: Vec<_> =
                nodes.iter().copied().filter(|node| node.value("replicaof").is_some_and(|to| !to.is_empty())).collect();
            must_match(&mut joined, &replicas, "replicaof", "", Warning);
            must_match(&mut joined, &nodes, "cluster-enabled", "off", Warning);
            topology::host_loss(&mut joined, "bind", &own, Needs { copies: None, quorum: 1 });
            joined.members = own;
        }
        Product::MySql | Product::MariaDb => {
            // The members of a Galera cluster may share an ID.
            if joined.value("wsrep_on") != Some("on") {
                must_differ(&mut joined, &nodes, &["server_id"], split);
            }
            must_match(&mut joined, &nodes, "wsrep_cluster_name", "", split);
            must_match(&mut joined, &nodes, "group_replication_group_name", "", split);
        }
        Product::MongoDb => {
            must_match(&mut joined, &nodes, "replication.replSetName", "", split);
            must_match(&mut joined, &nodes, "replication.replSet", "", split);
        }
        Product::Sentinel => {
            let shared = |key: &&String| key.starts_with("sentinel monitor ") || key.starts_with("sentinel auth-");
            let keys: BTreeSet<_> = nodes.iter().flat_map(|node| node.settings.keys()).filter(shared).collect();
            for key in keys.into_iter().map(String::as_str).take(MAX_NODES).chain(["requirepass"]) {
                must_match(&mut joined, &nodes, key, "", Warning);
            }
            must_differ(&mut joined, &nodes, &["sentinel myid"], Warning);
            // A Sentinel's list of its peers can name more members and hosts than the files themselves.
            let detail = |list: &Vec<Member>| (list.len(), list.iter().filter(|one| one.host.is_some()).count());
            let members = nodes.iter().map(|node| node.members.clone()).chain([own]).max_by_key(detail)?;
            if nodes.iter().all(|node| node.members != members) {
                sentinel::check_quorums(&mut joined, &members);
            }
            joined.members = members;
        }
    }
    Some(joined)
}

/// Reports the servers and Sentinels that listen only on loopback, although the primary has another address.
fn check_redis_listeners(joined: &mut Analysis, nodes: &[Analysis]) {
    let settings = nodes.iter().flat_map(|node| &node.settings);
    let mut primaries = settings.filter(|(key, _)| *key == "replicaof" || key.starts_with("sentinel monitor "));
    let is_remote =
        primaries.any(|(_, one)| one.value.split(' ').next().is_some_and(|host| topology::host(host) != LOCAL));
    for bind in nodes.iter().filter(|_| is_remote).filter_map(|node| node.settings.get("bind")) {
        if topology::listening_host(bind.value.split(' ')).as_deref() == Some(LOCAL) {
            let message = "The other servers cannot reach this one, which listens only on loopback";
            joined.report_part(&Part::new("bind", &bind.location, message), &[Failover]);
        }
    }
    for node in nodes.iter().filter(|node| is_remote && access::is_protected(node)) {
        let start = node.files.first().map(|file| Location { file: file.as_path().into(), line: 1 });
        let message = "The other servers cannot connect to this one, which is in protected mode and has no password";
        if let Some(at) = node.settings.get("protected-mode").map(|setting| setting.location.clone()).or(start) {
            joined.report_part(&Part::new("protected-mode", &at, message), &[Failover]);
        }
    }
}

fn with_sentinel(mut server: Analysis, mut sentinel: Analysis) -> Analysis {
    // The server's file determines durability, and Sentinel's finding on failover replaces the general one.
    if sentinel.has(Violates(Failover)) {
        server.findings.retain(|one| one.impact != Violates(Failover) || one.location.is_some());
    }
    if server.get_or("min-replicas-to-write", 0) == 0 {
        let message = "An isolated primary accepts writes for the whole partition, and then discards them";
        let advice = "Once two replicas are connected, set min-replicas-to-write 1, which limits the loss to \
                      min-replicas-max-lag seconds; a primary without a replica then refuses writes";
        server.report(Warning, "min-replicas-to-write", message, advice);
    }
    sentinel.findings.retain(|one| one.impact != Undetermined(Durability));
    server.absorb(&sentinel);
    for (key, setting) in sentinel.settings {
        server.settings.insert(format!("sentinel {}", key.trim_start_matches("sentinel ")), setting);
    }
    server.sentinel_directives = sentinel.sentinel_directives;
    server.members = sentinel.members;
    server.mark_replicated();
    server
}

/// Reports the files whose value of `key` differs from the first file's. Values can be secrets, so none is shown.
fn must_match(joined: &mut Analysis, nodes: &[&Analysis], key: &str, default: &str, impact: Impact) {
    let Some((first, others)) = nodes.split_first() else { return };
    joined.get(key);
    let expected = first.value(key).unwrap_or(default);
    for node in others.iter().filter(|node| node.value(key).unwrap_or(default) != expected) {
        let message = format!("{} differs between {} and {}", quote(key), first.file_name(), node.file_name());
        let source = if node.value(key).is_some() { node } else { first };
        joined.report_in(source, impact, key, message, "The nodes of one cluster need the same value");
    }
}

fn must_differ(joined: &mut Analysis, nodes: &[&Analysis], keys: &[&str], impact: Impact) {
    for key in keys {
        joined.get(key);
        for (index, node) in nodes.iter().enumerate() {
            // A template's placeholder gets another value on each node.
            let Some(value) = node.value(key).filter(|value| !value.contains(['$', '{', '%'])) else { continue };
            if let Some(twin) = nodes[..index].iter().find(|other| other.value(key) == Some(value)) {
                let message = format!("{} and {} have the same {key}", twin.file_name(), node.file_name());
                joined.report_in(node, impact, key, message, "Give each node its own value");
            }
        }
    }
}

/// Reports the files that list other members than the first. A file may call its own host by a wildcard address.
fn same_members(joined: &mut Analysis, nodes: &[&Analysis], key: &str) {
    let Some((first, others)) = nodes.split_first() else { return };
    let agree = |(a, b): (&Member, &Member)| {
        let is_local = |member: &Member| member.host.as_deref() == Some(LOCAL);
        a.name == b.name && a.votes == b.votes && (a.host == b.host || is_local(a) || is_local(b))
    };
    let urls = |node: &Analysis| {
        let list = node.value("initial-cluster").unwrap_or_default();
        list.split(',').map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect::<BTreeSet<_>>()
    };
    for node in others {
        let same = first.members.len() == node.members.len() && first.members.iter().zip(&node.members).all(agree);
        if !same || urls(first) != urls(node) {
            let message = format!("{} and {} list different members", first.file_name(), node.file_name());
            let advice =
                "List the running cluster's members in every file; servers that disagree can form two clusters";
            joined.report_in(node, Undetermined(Failover), key, message, advice);
        }
    }
}

/// Takes the longest list of members, with the hosts that the other files know, and checks it if that adds any.
fn merge_members(joined: &mut Analysis, nodes: &[&Analysis], key: &str) {
    let Some(longest) = nodes.iter().rev().max_by_key(|node| node.members.len()) else { return };
    let mut members = longest.members.clone();
    for member in members.iter_mut().filter(|member| member.host.as_deref() == Some(LOCAL)).take(MAX_NODES) {
        let mut listed = nodes.iter().flat_map(|node| &node.members);
        if let Some(named) = listed.find(|other| other.name == member.name && other.host != member.host) {
            member.host.clone_from(&named.host);
        }
    }
    if !members.is_empty() && nodes.len() > members.len() {
        let message = format!("{} files were given, but they list {} members", nodes.len(), members.len());
        joined.report(Undetermined(Failover), key, message, "Give one file for each member of one cluster");
    }
    let is_new = members != longest.members;
    joined.members = members;
    if is_new && !joined.has(Undetermined(Failover)) {
        topology::majority(joined, key);
    }
}

/// Checks a primary with synchronous standbys, any of which can become the primary.
fn standbys(joined: &mut Analysis, members: Vec<Member>, key: &str, copies: usize) {
    if members.len() < 2 {
        return topology::assume_separate_standbys(joined);
    }
    topology::host_loss(joined, key, &members, Needs { copies: Some(copies), quorum: copies });
    let key = if joined.product == Product::Patroni { "connect_address" } else { key };
    joined.assumption = members.iter().any(|member| member.host.is_none()).then(|| {
        format!("the {} nodes run on separate hosts (to set the topology, give {key} in each file)", members.len())
    });
    joined.members = members;
}
