//! Deploys a ZooKeeper ensemble with the server IDs, observers, groups and weights of a `zoo.cfg`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, json};

use super::credentials::{CA, KEY_STORE, add_certificates};
use super::overrides::{Affects, Overrides, Reason};
use super::{
    DeployError, Deployment, Programs, assumption, copies, election, is_plain, minority, node_count, node_files,
    node_names, number, scalar, shared_hosts, value,
};
use crate::zookeeper::{BOOLEANS, ensemble};
use crate::{Analysis, Setting};

/// Text settings that name nothing outside the server.
const HARMLESS_TEXT: [&str; 3] = ["forceSync", "4lw.commands.whitelist", "snapshot.compression.method"];

/// Fails until the first snapshot in the directory `$0` has been written, and then syncs it. Compression adds
/// a suffix to its name.
const SYNC_SNAPSHOT: &str = r#"set -- "$0"/snapshot.*; test -s "$1" && sync "$@""#;

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let files = node_files(analysis);
    // The first file may lack servers that another one lists.
    let servers: BTreeMap<_, _> = files.iter().rev().flat_map(|file| servers(file)).collect();
    let nodes = node_count(Some(servers.len().max(1)), nodes)?;
    let names = node_names(nodes);
    let mut voters = Vec::new();
    let mut prepare = Vec::new();
    let mut hosts = Vec::new();
    let mut members = Vec::new();
    for ((id, votes), node) in servers.iter().zip(&names) {
        members
            .push((format!("server.{id}"), format!("{{{node}}}:2888:3888{}", if *votes { "" } else { ":observer" })));
        prepare.push(json!({"on": node, "run": ["sh", "-c", format!("echo {id} >myid")]}));
        voters.extend(votes.then(|| node.clone()));
        let member = analysis.members.iter().find(|member| member.name.parse() == Ok(*id));
        hosts.push((node.clone(), member.and_then(|member| member.host.clone())));
    }
    // The ID of a server is not in its file, so the files go to the servers in order.
    let mut overrides = Overrides::default();
    let mut texts = Map::new();
    for (index, node) in names.iter().enumerate() {
        let file = files[index.min(files.len() - 1)];
        let (text, mut own) = render(file, &members);
        if self::servers(file) != servers {
            members.iter().for_each(|(key, _)| own.mark(key, Affects::Replication));
        }
        texts.insert(format!("zoo-{node}.cfg"), text.into());
        overrides.merge(own);
    }
    let class_path = programs.zookeeper_class_path()?;
    let command = programs.command(&[
        &programs.find("java", "install a Java runtime")?,
        "-Xmx256m",
        "-XX:-UsePerfData",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        &class_path,
        "org.apache.zookeeper.server.quorum.QuorumPeerMain",
        "{files}/zoo-{name}.cfg",
    ]);
    let detection = files.iter().map(|file| number(file, "tickTime", 3_000) * number(file, "syncLimit", 5)).max();
    let mut deployment = Deployment {
        description: format!("A {nodes}-server ensemble. Clients use every server, and call sync before each read."),
        program: class_path.rsplit(':').next().unwrap_or_default().into(),
        target: json!({
            "kind": "exec",
            "nodes": nodes,
            "prepare": prepare,
            // ZooKeeper never syncs its first snapshot. In production, the kernel has long since written it back.
            "setup": [{"on": "each", "run": ["sh", "-c", SYNC_SNAPSHOT, "{data}/version-2"]}],
            "command": command,
            "files": texts,
            "port": 2181,
            // A server listens before its start can fail, and a node that was once ready is restarted without end.
            "ready": {"log": "Using checkIntervalMs|New election", "within": "2m"},
            "role": {"log": "Peer state changed: (?<role>[a-z]+)", "leader_roles": ["leading"]},
            "client": {"zookeeper": {"read": "sync get /{key}", "write": "set /{key} {value}"}},
        }),
        failover: election(voters.len()),
        minority: minority(&voters),
        failover_window: Duration::from_millis(detection.unwrap_or_default() + 12_000),
        availability_advice: (
            "server.1".into(),
            "List at least three voting servers, of which any majority is a quorum",
        ),
        overrides: overrides.finish(),
        shared_hosts: shared_hosts(hosts),
        assumption: assumption(None, copies(files.len(), nodes)),
    };
    if files.iter().any(|file| uses_tls(file)) {
        add_certificates(&mut deployment.target, programs)?;
    }
    Ok(deployment)
}

/// Whether each server of a file votes, by ID.
fn servers(file: &Analysis) -> BTreeMap<i64, bool> {
    let server = |(key, setting): (&String, &Setting)| {
        Some((key.strip_prefix("server.")?.parse().ok()?, ensemble::is_voter(&setting.value) == Some(true)))
    };
    file.settings.iter().filter_map(server).collect()
}

fn uses_tls(file: &Analysis) -> bool {
    ["sslQuorum", "portUnification"].iter().any(|key| value(file, key) == Some("on"))
}

/// The `zoo.cfg` of one server, with the lines of `members`.
fn render(file: &Analysis, members: &[(String, String)]) -> (String, Overrides) {
    let mut text = String::new();
    let mut overrides = Overrides::default();
    for (key, setting) in &file.settings {
        // SASL between servers needs a JAAS file, which only the command line names.
        let is_sasl = key.starts_with("quorum.auth.") && setting.value == "on";
        match copied(key, &setting.value) {
            Some(value) => text += &format!("{key}={value}\n"),
            None if key == "peerType" => overrides.remove_at(key, &setting.location, Reason::PerNode, Affects::Nothing),
            None if is_sasl || key == "oraclePath" => overrides.remove(key, setting, Affects::Replication),
            None if Reason::from_name(key) == Reason::Unrecognized && !is_irrelevant(key) => {
                overrides.remove(key, setting, Affects::Everything);
            }
            None => overrides.remove(key, setting, Affects::Nothing),
        }
    }
    let mut set = |key: &str, value: &str| {
        overrides.set(key, value);
        text += &format!("{key}={value}\n");
    };
    set("dataDir", "{data}");
    set("clientPort", "2181");
    set("admin.enableServer", "false");
    members.iter().for_each(|(key, value)| set(key, value));
    if uses_tls(file) {
        for (store, path) in [("keyStore", KEY_STORE), ("trustStore", CA)] {
            set(&format!("ssl.quorum.{store}.location"), path);
            set(&format!("ssl.quorum.{store}.type"), "PEM");
        }
        // The command line may name the key store, or nothing does.
        if value(file, "ssl.quorum.keyStore.location").is_none() {
            overrides.mark("ssl.quorum.keyStore.location", Affects::Replication);
        }
    }
    (text, overrides)
}

/// Whether a setting concerns only the clients' connections or monitoring.
fn is_irrelevant(key: &str) -> bool {
    ["serverCnxnFactory", "clientCnxnSocket", "audit.", "jaasLoginRenew"].iter().any(|prefix| key.starts_with(prefix))
}

/// The value of a setting that is safe to copy. Unknown keys become system properties, which can name Java classes.
fn copied<'a>(key: &str, value: &'a str) -> Option<&'a str> {
    let harmless = match HARMLESS_TEXT.contains(&key) || key.starts_with("group.") {
        true => is_plain(value, ":,* "),
        false => {
            let is_kept = ["sslQuorum", "portUnification"].contains(&key);
            (is_kept || Reason::from_name(key) == Reason::Unrecognized) && scalar(value).is_some()
        }
    };
    (harmless && is_plain(key, "._")).then_some(match value {
        "on" if BOOLEANS.contains(&key) => "true",
        "off" if BOOLEANS.contains(&key) => "false",
        _ => value,
    })
}
