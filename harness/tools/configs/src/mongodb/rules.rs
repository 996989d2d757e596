//! The rules for `mongod`, with clients that use its default write concern. Source: the manual, "Write Concern".

use super::OPTIONS;
use crate::Analysis;
use crate::Guarantee::{self, Durability, Failover};
use crate::Impact::{Rejected, Violates};
use crate::accounting::Part;
use crate::release::{Fork, Release};
use crate::shared_rules::persistent_directory;
use crate::source::quote;
use crate::topology::{self, LOCAL};

pub(crate) const SET_NAME: &str = "replication.replSetName";
pub(crate) const DIRECTORY: &str = "storage.dbPath";

/// Whether a write to a replica set of this release waits for the journals of a majority by default.
pub(crate) fn waits_for_majority(release: Release) -> bool {
    release.major() >= 5
}

/// The name of the server's replica set.
pub(crate) fn set_name(analysis: &Analysis) -> Option<&str> {
    analysis.value("replication.replSet").or(analysis.value(SET_NAME))
}

pub(crate) fn startup(analysis: &mut Analysis) {
    const AUTHORIZATION: &str = "security.authorization";
    let key = if analysis.flag("--auth", false) { "--auth" } else { AUTHORIZATION };
    let is_on = key != AUTHORIZATION || analysis.text(AUTHORIZATION, "") == "enabled";
    let has_key = analysis.get("security.keyFile").is_some()
        || analysis.text("security.clusterAuthMode", "").to_lowercase().contains("x509");
    if is_on && !has_key && set_name(analysis).is_some() && analysis.launch.release.is_none_or(waits_for_majority) {
        let message = "A replica set with authorization needs security.keyFile";
        analysis.report(Rejected, key, message, "Give all members the same key file");
    }
}

pub(crate) fn writes(analysis: &mut Analysis) {
    storage(analysis);
    analysis.get("replication.replSet");
    analysis.get(SET_NAME);
    if set_name(analysis).is_none() {
        let message = "A standalone server acknowledges a write before it syncs its journal: a crash loses the last \
                       100 ms of writes";
        let advice = "Run it as a replica set, of one member or more, or let every client ask for `j: true`";
        analysis.report(Violates(Durability), SET_NAME, message, advice);
        let message = "A standalone server holds the only copy of the data";
        return analysis.report(Violates(Failover), SET_NAME, message, "Run a replica set of three members");
    }
    analysis.mark_replicated();
    let key = if analysis.settings.contains_key(SET_NAME) { SET_NAME } else { "replication.replSet" };
    let names = Vec::from_iter(analysis.settings.values().map(|one| &one.name).filter(|name| OPTIONS.contains(name)));
    let is_possible = |release: &Release| match analysis.launch.release {
        Some(deployed) => deployed.is_same_series(*release),
        None => names.iter().all(|name| release.has(name)),
    };
    if Fork::MongoDb.releases().rfind(is_possible).is_some_and(|newest| !waits_for_majority(newest)) {
        let message = "Before release 5.0, the primary acknowledges a write that is only in its memory";
        for guarantee in Guarantee::OF_DATA {
            analysis.report(Violates(guarantee), key, message, "Upgrade, or let every client ask for `w: majority`");
        }
    }
    // The official image listens on all addresses by default.
    let default = if analysis.launch.is_container || analysis.flag("net.bindIpAll", false) { "*" } else { LOCAL };
    analysis.own_host = topology::listening_host(analysis.text("net.bindIp", default).split(','));
    if analysis.own_host.as_deref() == Some(LOCAL) {
        let at = analysis.settings.get("net.bindIp").unwrap_or(&analysis.settings[key]).location.clone();
        let message = "Members on other hosts cannot reach this one, which listens only on loopback";
        analysis.report_part(&Part::new("net.bindIp", &at, message), &[Failover]);
    }
    analysis.assumption = Some("the replica set has three members with data, on separate hosts, and no arbiter".into());
}

fn storage(analysis: &mut Analysis) {
    const ENGINE: &str = "storage.engine";
    const JOURNAL: &str = "storage.journal.enabled";
    let key = if analysis.flag("--nojournal", false) { "--nojournal" } else { JOURNAL };
    if key != JOURNAL || !analysis.flag(JOURNAL, true) {
        let message = "Without a journal, a crash loses all writes since the last checkpoint";
        analysis.report(Violates(Durability), key, message, "Turn the journal on");
    }
    match &*analysis.text(ENGINE, "wiredTiger") {
        "wiredTiger" => {}
        engine @ ("inMemory" | "ephemeralForTest" | "devnull") => {
            let message = format!("The engine {engine} keeps no data on disk");
            analysis.report(Violates(Durability), ENGINE, message, "Use wiredTiger");
        }
        other => {
            let setting = &analysis.settings[ENGINE];
            let message = format!("No rule knows the engine {}", quote(other));
            analysis.report_part(&Part::new(&setting.name, &setting.location, message), &Guarantee::OF_DATA);
        }
    }
    persistent_directory(analysis, DIRECTORY);
}
