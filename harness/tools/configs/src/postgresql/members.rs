//! Checks the files of a primary and its standbys against each other.

use crate::Guarantee::Failover;
use crate::Impact::Rejected;
use crate::accounting::Part;
use crate::topology::{self, LOCAL};
use crate::{Analysis, Location};

/// A hot standby stops if one of these is lower than on its primary. Source: the manual, "Hot Standby".
const LIMITS: [(&str, u64); 5] = [
    ("max_connections", 100),
    ("max_worker_processes", 8),
    ("max_wal_senders", 10),
    ("max_prepared_transactions", 0),
    ("max_locks_per_transaction", 64),
];

fn upstream(node: &Analysis) -> Option<&str> {
    node.value("primary_conninfo").filter(|text| !text.is_empty())
}

fn place(node: &Analysis, key: &str) -> Option<Location> {
    node.settings.get(key).map(|setting| setting.location.clone())
}

pub(crate) fn check(joined: &mut Analysis, nodes: &[&Analysis]) {
    let primaries: Vec<_> = nodes.iter().filter(|node| upstream(node).is_none()).collect();
    let primary = primaries.first().filter(|_| primaries.len() == 1).copied();
    for (key, default) in LIMITS {
        let limit = |node: &Analysis| node.value(key).and_then(|value| value.parse().ok()).unwrap_or(default);
        let Some(highest) = primary.or(nodes.iter().max_by_key(|node| limit(node))) else { return };
        for node in nodes.iter().filter(|node| limit(node) < limit(highest) && node.value("hot_standby") != Some("off"))
        {
            let own = node.name();
            let other = highest.name();
            let message = format!(
                "{own} stops as a standby of {other}, because its {key} is lower ({} < {})",
                limit(node),
                limit(highest)
            );
            match place(node, key).or(place(highest, key)) {
                Some(at) if primary.is_some() => {
                    joined.report_at(Rejected, key, &at, message, "Raise it on the standby")
                }
                Some(at) => joined.report_part(&Part::new(key, &at, message), &[Failover]),
                None => {}
            }
        }
    }
    // The official image's own file listens everywhere.
    let is_closed = |node: &Analysis| {
        node.own_host.as_deref() == Some(LOCAL)
            || (node.value("listen_addresses").is_none() && !node.launch.is_container)
    };
    let Some(primary) = primary.filter(|primary| is_closed(primary)) else { return };
    for node in nodes {
        let host = upstream(node).and_then(|text| text.split(' ').find_map(|word| word.strip_prefix("host=")));
        let is_remote =
            host.is_some_and(|host| !host.starts_with('/') && topology::host(host.trim_matches('\'')) != LOCAL);
        if let Some(at) = place(primary, "listen_addresses").or(place(node, "primary_conninfo")).filter(|_| is_remote) {
            let message = format!("{} cannot reach {}, which listens only on loopback", node.name(), primary.name());
            joined.report_part(&Part::new("listen_addresses", &at, message), &[Failover]);
        }
    }
}
