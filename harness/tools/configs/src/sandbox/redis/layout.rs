//! Places the servers and Sentinels that the files know on the nodes of the sandbox.

use std::collections::BTreeSet;

use super::file::{first_argument, sentinel_lines};
use crate::Analysis;
use crate::analysis::Directive;
use crate::sandbox::{DEFAULT_NODES, DeployError, node_count, node_names, number, shared_hosts};
use crate::topology::host;

/// The nodes of a deployment with Sentinel. The primary is `n1`.
pub(super) struct Layout {
    pub(super) servers: Vec<String>,
    /// The node of each Sentinel: that of a server, or one of the group `sentinel`.
    pub(super) sentinels: Vec<String>,
    pub(super) shared_hosts: Vec<Vec<String>>,
    /// The counts that the files do not give.
    pub(super) assumed: Option<String>,
}

impl Layout {
    /// `servers` and `sentinels` are the given files, and `monitor` has the primary's host and port.
    pub(super) fn new(
        analysis: &Analysis,
        servers: &[&[Directive]],
        sentinels: &[&[Directive]],
        monitor: &[String],
        quorum: usize,
        requested: Option<usize>,
    ) -> Result<Layout, DeployError> {
        let mut server_hosts = server_hosts(servers, sentinels, monitor);
        let mut sentinel_hosts: Vec<_> = analysis.members.iter().map(|member| member.host.clone()).collect();
        let known = |count: usize| (count > 1 && requested.is_none()).then_some(count);
        let known_servers = known(server_hosts.len());
        let known_sentinels = known(sentinel_hosts.len());
        // More Sentinels than the quorum would make up for a quorum that leaves no Sentinel to spare.
        let smallest = quorum.max(DEFAULT_NODES);
        let writable = (number(analysis, "min-replicas-to-write", 0) as usize + 1).max(servers.len());
        let count = |stated: usize| node_count(requested.is_none().then_some(stated), requested);
        let server_count = count(known_servers.unwrap_or(known_sentinels.unwrap_or(smallest).max(writable)))?;
        let sentinel_count = count(known_sentinels.unwrap_or(smallest))?;
        let assumed = match (known_servers, known_sentinels) {
            _ if requested.is_some() => None,
            (Some(_), Some(_)) => None,
            (Some(_), None) => Some(format!("{sentinel_count} Sentinels, on the servers' hosts")),
            (None, Some(_)) => Some(format!("{server_count} servers, on the Sentinels' hosts")),
            (None, None) => Some(format!("{server_count} servers and {sentinel_count} Sentinels on the same hosts")),
        };
        if known_servers.is_none() {
            server_hosts.clear();
        }
        if known_sentinels.is_none() {
            sentinel_hosts.clear();
        }
        server_hosts.resize(server_count, None);
        sentinel_hosts.resize(sentinel_count, None);

        let is_elsewhere =
            |host: &Option<String>| host.is_some() && server_hosts.iter().all(|one| one.is_some() && one != host);
        let mut named = sentinel_hosts.iter().filter(|host| host.is_some()).peekable();
        let all_elsewhere = named.peek().is_some() && named.all(is_elsewhere);
        let mut places: Vec<Option<usize>> = vec![None; sentinel_count];
        for (index, host) in sentinel_hosts.iter().enumerate().filter(|(_, host)| host.is_some()) {
            places[index] = (0..server_count).find(|at| server_hosts[*at] == *host && !places.contains(&Some(*at)));
        }
        // A Sentinel whose host may be a server's is placed there, first beside the primary, where it fails with it.
        for (index, host) in sentinel_hosts.iter().enumerate().filter(|_| !all_elsewhere) {
            if host.is_none() || !(is_elsewhere(host) || server_hosts.contains(host)) {
                let may_share = |at: &usize| host.is_none() || server_hosts[*at].is_none();
                places[index] = (0..server_count).filter(may_share).find(|at| !places.contains(&Some(*at)));
            }
        }
        let names = node_names(server_count);
        let mut hosts: Vec<_> = names.iter().cloned().zip(server_hosts).collect();
        let mut sentinels = Vec::new();
        for (place, host) in places.into_iter().zip(sentinel_hosts) {
            let at = place.unwrap_or_else(|| {
                hosts.push((format!("sentinel{}", hosts.len() - server_count + 1), None));
                hosts.len() - 1
            });
            hosts[at].1 = hosts[at].1.take().or(host);
            sentinels.push(hosts[at].0.clone());
        }
        Ok(Layout { servers: names, sentinels, shared_hosts: shared_hosts(hosts), assumed })
    }
}

/// The host of each server that the files know, starting with the primary.
fn server_hosts(servers: &[&[Directive]], sentinels: &[&[Directive]], monitor: &[String]) -> Vec<Option<String>> {
    let replicas = sentinels.iter().flat_map(|file| sentinel_lines(file, "known-replica known-slave"));
    let replicas: BTreeSet<_> =
        replicas.filter_map(|line| line.get(..2)).filter(|at| !monitor.starts_with(at)).collect();
    let listed = [monitor].into_iter().chain(replicas).map(|address| address.first().map(|name| host(name)));
    let mut hosts: Vec<_> = listed.collect();
    if hosts.len() < servers.len() {
        hosts = servers.iter().map(|file| first_argument(file, "replica-announce-ip").map(host)).collect();
    }
    hosts
}
