//! ZooKeeper: reads `zoo.cfg` and the dynamic configuration file that it names.
//!
//! Keys are case-sensitive. ZooKeeper turns every key that its parser does not know into the system property
//! `zookeeper.KEY`, which is how `forceSync` takes effect, and why a misspelled key is no error.

pub(crate) mod ensemble;
pub(crate) mod properties;

use std::collections::BTreeMap;

use self::ensemble::is_membership_key;
use crate::Guarantee::Durability;
use crate::Impact::{Rejected, Violates, Warning};
use crate::analysis::on_off;
use crate::catalog::{choose, closest};
use crate::shared_rules::{persistent_directory, reject_value, warn_ignored};
use crate::source::{Loader, Source, locate, quote};
use crate::{Analysis, Error, Location};

const INTEGERS: [&str; 14] = [
    "clientPort",
    "secureClientPort",
    "observerMasterPort",
    "clientPortListenBacklog",
    "tickTime",
    "maxClientCnxns",
    "minSessionTimeout",
    "maxSessionTimeout",
    "initLimit",
    "syncLimit",
    "connectToLearnerMasterLimit",
    "electionAlg",
    "autopurge.snapRetainCount",
    "quorum.cnxn.threads.size",
];
pub(crate) const BOOLEANS: [&str; 9] = [
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "quorumListenOnAllIPs",
    "syncEnabled",
    "standaloneEnabled",
    "reconfigEnabled",
    "sslQuorum",
    "portUnification",
    "multiAddress.enabled",
];
/// Booleans that depend on certificates, credentials or networks outside the file.
pub(crate) const SECURITY_BOOLEANS: [&str; 5] = [
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "sslQuorumReloadCertFiles",
    "multiAddress.reachabilityCheckEnabled",
];
const STRINGS: [&str; 8] = [
    "dataDir",
    "dataLogDir",
    "dynamicConfigFile",
    "forceSync",
    "peerType",
    "clientPortAddress",
    "snapshot.trust.empty",
    "autopurge.purgeInterval",
];

pub(crate) fn known_keys() -> impl Iterator<Item = &'static str> {
    INTEGERS.into_iter().chain(BOOLEANS).chain(STRINGS)
}

/// Whether ZooKeeper reads a setting from the system property `zookeeper.KEY`, and not only from its file.
pub(crate) fn is_system_property(key: &str) -> bool {
    ["forceSync", "snapshot.trust.empty"].contains(&key)
        || !(known_keys().any(|known| known == key) || is_membership_key(key))
}

pub(crate) fn analyze(file: &Source, loader: &mut Loader, analysis: &mut Analysis) -> Result<(), Error> {
    let properties = read(file, analysis);
    let dynamic = properties.get("dynamicConfigFile");
    for (key, (value, at)) in &properties {
        if dynamic.is_some() && is_membership_key(key) {
            let message = format!("{} is not allowed together with dynamicConfigFile", quote(key));
            analysis.report_at(Rejected, key, at, message, "Move it to the dynamic configuration file");
        } else {
            apply(key, value, at, analysis);
        }
    }
    if let Some((name, at)) = dynamic {
        analysis.get("dynamicConfigFile");
        let dynamic = loader.include(file, at, &locate(file.directory(), name))?;
        for (key, (value, at)) in read(&dynamic, analysis) {
            if is_membership_key(&key) {
                analysis.set(&key, &key, value, &at);
            } else {
                let message = format!("{} is not allowed in a dynamic configuration file", quote(&key));
                analysis.report_at(Rejected, &key, &at, message, "Keep only server, group and weight lines there");
            }
        }
    }
    startup(analysis);
    durability(analysis);
    ensemble::check(analysis);
    Ok(())
}

/// The last value of each key.
fn read(file: &Source, analysis: &mut Analysis) -> BTreeMap<String, (String, Location)> {
    let mut values = BTreeMap::new();
    for property in properties::parse(&file.text) {
        let at = file.at(property.line);
        match property.pair {
            Some((key, _)) if key.starts_with('\u{feff}') => {
                let message = "The file starts with a byte order mark, so ZooKeeper ignores its first line";
                analysis.report_at(Warning, "", &at, message, "Save it as UTF-8 without a byte order mark");
            }
            Some((key, value)) => drop(values.insert(key.trim_ascii().to_owned(), (value.trim_ascii().to_owned(), at))),
            None => analysis.report_at(Rejected, "", &at, "Malformed \\u escape", "Write a backslash as \\\\"),
        }
    }
    values
}

fn apply(key: &str, value: &str, at: &Location, analysis: &mut Analysis) {
    let integer = |valid: bool, expected: &str| if valid { Ok(value.to_owned()) } else { Err(expected.to_owned()) };
    let normalized = match key {
        "clientPort" | "secureClientPort" => integer(value.parse::<u16>().is_ok(), "a port number"),
        "electionAlg" => integer(value.parse() == Ok(3), "3, the only algorithm since ZooKeeper 3.6"),
        "peerType" => choose("participant|observer", value),
        "autopurge.purgeInterval" | "multiAddress.reachabilityCheckTimeoutMs" => {
            integer(value.parse::<i32>().is_ok(), "an integer without a unit")
        }
        _ if INTEGERS.contains(&key) => integer(value.parse::<i32>().is_ok(), "an integer without a unit"),
        _ if BOOLEANS.contains(&key) || SECURITY_BOOLEANS.contains(&key) => {
            choose("true|false", value).map(|word| on_off(word == "true"))
        }
        _ => Ok(value.to_owned()),
    };
    match normalized {
        Ok(value) => analysis.set(key, key, value, at),
        Err(expected) if value.contains('#') => {
            reject_value(analysis, key, value, at, &format!("{expected}; this format has no trailing comments"));
        }
        Err(expected) => reject_value(analysis, key, value, at, &expected),
    }
    if analysis.is_full(Warning) {
        return;
    }
    let similar = closest(key.strip_prefix("zookeeper.").unwrap_or(key), known_keys()).map(String::from);
    if let Some(known) = similar.or_else(|| ensemble::intended_key(key, value)).filter(|known| known != key) {
        warn_ignored(analysis, key, at, &known);
    }
}

fn startup(analysis: &mut Analysis) {
    if analysis.text("dataDir", "").is_empty() {
        analysis.report(Rejected, "dataDir", "dataDir is required", "Set it to a directory on a persistent disk");
    }
    for (key, required) in [
        ("clientPortAddress", "clientPort"),
        ("secureClientPortAddress", "secureClientPort"),
        ("quorum.auth.learnerRequireSasl", "quorum.auth.enableSasl"),
        ("quorum.auth.serverRequireSasl", "quorum.auth.learnerRequireSasl"),
    ] {
        let is_set = |key| analysis.value(key).is_some_and(|value| value != "off");
        if is_set(key) && !is_set(required) {
            analysis.report(Rejected, key, format!("{key} is set without {required}"), "Set both");
        }
    }
    let tick: i64 = analysis.get_or("tickTime", 3_000);
    if tick <= 0 {
        return analysis.report(Rejected, "tickTime", "tickTime is not positive", "Set tickTime=2000, for example");
    }
    // -1 selects the default, which is a multiple of the tick.
    let [min, max] = [("minSessionTimeout", 2), ("maxSessionTimeout", 20)]
        .map(|(key, ticks)| Some(analysis.get_or(key, -1)).filter(|timeout| *timeout != -1).unwrap_or(ticks * tick));
    if min > max {
        let key = if min == 2 * tick { "maxSessionTimeout" } else { "minSessionTimeout" };
        let message = format!("The minimum session timeout of {min} ms exceeds the maximum of {max} ms");
        analysis.report(Rejected, key, message, "Set both; the defaults are 2 and 20 times tickTime");
    }
}

pub(crate) fn durability(analysis: &mut Analysis) {
    match analysis.text("forceSync", "yes").as_str() {
        "yes" | "true" => {}
        "no" => {
            let message = "forceSync is off: a power loss loses acknowledged writes";
            analysis.report(
                Violates(Durability),
                "forceSync",
                message,
                "Remove forceSync=no, restart the servers one at a time, and run sync(1) on each",
            );
        }
        other => {
            let message = format!("forceSync is {}, which leaves fsync on: only `no` turns it off", quote(other));
            analysis.report(Warning, "forceSync", message, "Remove the line");
        }
    }
    if analysis.text("snapshot.trust.empty", "false").eq_ignore_ascii_case("true") {
        let message = "A server whose snapshots are missing starts anyway, with incomplete data";
        analysis.report(Warning, "snapshot.trust.empty", message, "Remove it after the upgrade from ZooKeeper 3.4");
    }
    persistent_directory(analysis, "dataDir");
    persistent_directory(analysis, "dataLogDir");
}
