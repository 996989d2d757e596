//! Whether a commit of MySQL or MariaDB is on a second server when it is acknowledged.

use super::rules::{doubt, word};
use crate::Guarantee::Failover;
use crate::Impact::{Risk, Violates};
use crate::topology::{self, assume_separate_standbys};
use crate::{Analysis, Member, Product};

const GALERA_MEMBERS: &str = "wsrep_cluster_address";
const GROUP_MEMBERS: &str = "group_replication_group_seeds";
/// The beginnings of the options that only a source or a replica needs. A binary log also serves backups.
const SIGNS: &str = "relay_log log_replica_updates log_slave_updates replicate_ report_host rpl_semi_sync_";
/// A source that waits this long has in effect stopped, and an operator takes over.
const LONG_WAIT_MS: u64 = 3_600_000;

pub(crate) fn check(analysis: &mut Analysis) {
    if analysis.flag("wsrep_on", false) {
        galera(analysis);
    } else if analysis.settings.contains_key("group_replication_group_name") {
        group(analysis);
    } else {
        source(analysis);
    }
}

/// The number of servers that the options count on.
pub(crate) fn servers(analysis: &Analysis) -> usize {
    analysis.members.len().max(1 + usize::from(semisynchronous_prefix(analysis).is_some()))
}

fn members(list: &str) -> Vec<Member> {
    let member =
        |address: &str| Member { name: address.into(), host: Some(topology::host_of_address(address)), votes: true };
    list.split(',').map(str::trim).filter(|address| !address.is_empty()).map(member).collect()
}

/// Each list may name only some of the members, so a short one proves nothing.
fn check_members(analysis: &mut Analysis, key: &str) {
    analysis.mark_replicated();
    if analysis.members.len() >= 3 {
        topology::majority(analysis, key);
    } else {
        analysis.members.clear();
        analysis.assumption = Some("the cluster has at least three members, on separate hosts".into());
    }
}

fn galera(analysis: &mut Analysis) {
    const OPTIONS: &str = "wsrep_provider_options";
    let address = analysis.text(GALERA_MEMBERS, "");
    let list = address.trim_start_matches("gcomm://").split('?').next().unwrap_or_default();
    analysis.members = members(list);
    let new = if analysis.flag("wsrep_new_cluster", false) { "wsrep_new_cluster" } else { GALERA_MEMBERS };
    if analysis.members.is_empty() || new != GALERA_MEMBERS {
        let message = "Each start founds a new cluster, whose writes the other members never get";
        analysis.report(Violates(Failover), new, message, "List all members, and found the cluster only once");
    }
    let options = word(analysis, OPTIONS, "").replace(' ', "");
    let is_on =
        |name: &str| ["true", "yes", "on", "1"].iter().any(|value| options.contains(&format!("{name}={value}")));
    if is_on("pc.ignore_sb") || is_on("pc.ignore_quorum") {
        let message = "Both sides of a partition accept writes, and one side's are discarded";
        analysis.report(Violates(Failover), OPTIONS, message, "Remove pc.ignore_sb and pc.ignore_quorum");
    }
    check_members(analysis, GALERA_MEMBERS);
}

fn group(analysis: &mut Analysis) {
    const BOOTSTRAP: &str = "group_replication_bootstrap_group";
    analysis.members = members(&analysis.text(GROUP_MEMBERS, ""));
    if analysis.flag(BOOTSTRAP, false) {
        let message = "Each start founds a new group, whose writes the other members never get";
        analysis.report(Violates(Failover), BOOTSTRAP, message, "Set it only with SET GLOBAL, for the first start");
    }
    check_members(analysis, GROUP_MEMBERS);
}

/// The beginning of the names of the source's options, if it waits for a replica.
fn semisynchronous_prefix(analysis: &Analysis) -> Option<&'static str> {
    let is_enabled = |prefix: &&str| analysis.value(&format!("{prefix}_enabled")) == Some("on");
    ["rpl_semi_sync_source", "rpl_semi_sync_master"].into_iter().find(is_enabled)
}

fn source(analysis: &mut Analysis) {
    if analysis.settings.keys().any(|key| SIGNS.split(' ').any(|start| key.starts_with(start))) {
        analysis.mark_replicated();
    }
    let Some(prefix) = semisynchronous_prefix(analysis) else {
        let role = if analysis.product == Product::MariaDb { "master" } else { "source" };
        let message = "Replication is asynchronous: a failover loses the commits that the replica has not received";
        let advice = "Use semisynchronous replication with a long timeout, or a cluster of three members";
        return analysis.report(Violates(Failover), &format!("rpl_semi_sync_{role}_enabled"), message, advice);
    };
    let enabled = format!("{prefix}_enabled");
    let timeout = format!("{prefix}_timeout");
    let advice = "Let commits wait for at least an hour, and run two replicas";
    let waited = analysis.get_or(&timeout, 10_000_u64);
    if waited < LONG_WAIT_MS {
        let message = format!("After {waited} ms without a replica, the source acknowledges commits that only it has");
        analysis.report(Violates(Failover), &timeout, message, advice);
    } else {
        analysis.report(Risk, &timeout, "Commits block while no replica is connected", "Run two replicas");
    }
    for key in ["slave", "replica"].map(|role| format!("{prefix}_wait_no_{role}")) {
        if !analysis.flag(&key, true) {
            let message = "Without a connected replica, the source acknowledges commits that only it has";
            analysis.report(Violates(Failover), &key, message, "Turn the option on");
        }
    }
    let plugins = ["plugin_load", "plugin_load_add"].map(|key| analysis.value(key).unwrap_or_default()).concat();
    if analysis.product == Product::MySql && !plugins.contains("semisync") {
        let message = "No option loads the plugin for semisynchronous replication, which may not be installed";
        doubt(analysis, &enabled, message.into(), &[Failover]);
    }
    if !super::rules::has_binary_log(analysis) {
        analysis.report(Violates(Failover), "log_bin", "Without a binary log, nothing is replicated", "Set log_bin");
    }
    assume_separate_standbys(analysis);
}
