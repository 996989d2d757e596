//! Deploys a standalone MongoDB server, or a replica set whose members all hold data.

use std::time::Duration;

use serde_json::{Map, json};

use super::overrides::{Affects, Overrides};
use super::{
    DeployError, Deployment, Failover, Programs, assumption, copies, election, is_plain, minority, node_count,
    node_files, node_names,
};
use crate::Analysis;
use crate::accounting::is_accounted;
use crate::catalog::Kind;
use crate::mongodb::rules::{SET_NAME, set_name};
use crate::mongodb::{OPTIONS, PARAMETER, READY};

const INITIATE: &str = r#"{"replSetInitiate": {"_id": "duress", "members": [{nodes:{"_id": {index}, "host": "{address}"}}]}, "$db": "admin"}"#;
const READ: &str = r#"{"find": "registers", "filter": {"_id": "{key}"}, "readConcern": {"level": "LEVEL"}}"#;
const WRITE: &str =
    r#"{"update": "registers", "updates": [{"q": {"_id": "{key}"}, "u": {"value": "{value}"}, "upsert": true}]}"#;

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let files = node_files(analysis);
    let is_set = set_name(analysis).is_some();
    let replicas = analysis.launch.workload.as_ref().and_then(|workload| workload.replicas);
    let stated = if is_set { Some(files.len()).filter(|count| *count > 1).or(replicas) } else { Some(1) };
    let count = node_count(stated, nodes)?;
    let names = node_names(count);
    let program = programs.find("mongod", "install MongoDB, and add it to PATH")?;
    let mut overrides = Overrides::default();
    let mut texts = Map::new();
    for (index, node) in names.iter().enumerate() {
        let (text, own) = render(files[index.min(files.len() - 1)], is_set);
        texts.insert(format!("mongod-{node}.conf"), text.into());
        overrides.merge(own);
    }
    let read = READ.replace("LEVEL", if is_set { "linearizable" } else { "local" });
    let mut target = json!({
        "kind": "exec",
        "nodes": count,
        "command": programs.command(&[&program, "--config={files}/mongod-{name}.conf"]),
        "files": texts,
        "port": 27017,
        "ready": {"log": READY, "within": "2m"},
        "client": {
            "timeout": "4s",
            "mongodb": {"read": {"command": read, "value": "/cursor/firstBatch/0/value"}, "write": {"command": WRITE}},
        },
    });
    if is_set {
        target["setup"] = json!([{"within": "2m", "mongodb": INITIATE}]);
        target["role"] = json!({"log": r#"Replica set state transition.*"newState":"(?<role>\w+)""#});
        target["quorum"] = json!(count / 2 + 1);
    }
    let servers = if is_set { format!("A replica set of {count}") } else { "One standalone server".into() };
    Ok(Deployment {
        description: format!("{servers}. Clients use the default write concern."),
        program,
        target,
        failover: if is_set { election(count) } else { Failover::Unsupported("the server is standalone") },
        minority: minority(&names),
        // An election begins after 10 s.
        failover_window: Duration::from_secs(25),
        availability_advice: (SET_NAME.into(), "Run a replica set with three members that hold data"),
        overrides: overrides.finish(),
        shared_hosts: Vec::new(),
        assumption: assumption(stated.is_none().then(|| format!("{count} members")), copies(files.len(), count)),
    })
}

/// One server's file, with the settings that name nothing outside it.
fn render(file: &Analysis, is_set: bool) -> (String, Overrides) {
    let mut text = String::new();
    let mut parameters = String::new();
    let mut overrides = Overrides::default();
    for (key, setting) in &file.settings {
        let value = setting.value.as_str();
        let kind = OPTIONS.get(key).map(|(_, kind)| kind);
        let is_copied = is_plain(key, "._") && is_plain(value, "_-,.") && is_accounted("mongodb sandbox", key, value);
        match key.strip_prefix(PARAMETER) {
            _ if key == "--nojournal" && value == "on" => text += "storage.journal.enabled: false\n",
            Some(parameter) if is_copied => parameters += &format!("  {parameter}: {value}\n"),
            _ if is_copied && kind == Some(Kind::Bool) => text += &format!("{key}: {}\n", value == "on"),
            _ if is_copied => text += &format!("{key}: {value}\n"),
            _ if key.ends_with("configString")
                || key.starts_with(PARAMETER) && !is_accounted("mongodb", key, value) =>
            {
                overrides.remove(key, setting, Affects::Everything);
            }
            _ => overrides.remove(key, setting, Affects::Nothing),
        }
    }
    if !parameters.is_empty() {
        text += &format!("setParameter:\n{parameters}");
    }
    let own = [
        ("storage.dbPath", "\"{data}\""),
        ("storage.wiredTiger.engineConfig.cacheSizeGB", "0.25"),
        ("net.bindIp", "\"{address}\""),
        ("net.unixDomainSocket.enabled", "false"),
    ];
    for (key, value) in own.into_iter().chain(is_set.then_some((SET_NAME, "duress"))) {
        overrides.set(key, value.trim_matches('"'));
        text += &format!("{key}: {value}\n");
    }
    (text, overrides)
}
