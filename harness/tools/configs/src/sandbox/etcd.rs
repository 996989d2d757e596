//! Deploys an etcd cluster in which every member has the settings of one member's file.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::overrides::{Overrides, Reason};
use super::{
    DeployError, Deployment, Programs, election, is_plain, minority, node_count, node_names, number, scalar,
    unsupported, value,
};
use crate::Analysis;
use crate::catalog::Kind;
use crate::etcd::{SETTINGS, urls};

/// Text settings that name nothing outside the server.
const HARMLESS_TEXT: [&str; 6] = [
    "auto-compaction-mode",
    "auto-compaction-retention",
    "backend-bbolt-freelist-type",
    "feature-gates",
    "metrics",
    "v2-deprecation",
];

const SANDBOX_SETTINGS: [(&str, &str); 8] = [
    ("name", "{name}"),
    ("data-dir", "etcd"),
    ("initial-cluster", "{nodes:{name}=http://{address}:2380}"),
    ("initial-advertise-peer-urls", "http://{address}:2380"),
    ("listen-peer-urls", "http://{address}:2380"),
    ("advertise-client-urls", "http://{address}:2379"),
    ("listen-client-urls", "http://{address}:2379"),
    // The client uses the JSON API.
    ("enable-grpc-gateway", "true"),
];

pub(super) fn find(programs: &Programs) -> Result<String, DeployError> {
    programs.find("etcd", "install the etcd-server package, or add it to PATH")
}

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    if value(analysis, "proxy").is_some_and(|mode| mode != "off") {
        return Err(unsupported(analysis, "proxy", "a proxy stores no data; pass the file of a member"));
    }
    let nodes = node_count(members(analysis), nodes)?;
    let mut overrides = Overrides::default();
    let mut settings = Map::new();
    for (key, setting) in &analysis.settings {
        match copied(key, &setting.value) {
            Some(value) => drop(settings.insert(key.clone(), value)),
            None => overrides.remove(key, setting),
        }
    }
    for (key, text) in SANDBOX_SETTINGS {
        overrides.set(key, text);
        settings.insert(key.into(), scalar(text).unwrap_or_else(|| text.into()));
    }
    let program = find(programs)?;
    let mut target = json!({
        "kind": "exec",
        "nodes": nodes,
        "port": 2379,
        "ready": {"http": "/health", "within": "2m"},
        "role": {"log": r"became (?<role>leader|follower|candidate) at term (?<term>\d+)"},
        "client": {"http": {
            "read": {
                "request": "POST /v3/kv/range",
                "body": r#"{"key": "{key:base64}"}"#,
                "value": "/kvs/0/value",
                "as": "base64",
                "absent": ["missing"],
            },
            "write": {"request": "POST /v3/kv/put", "body": r#"{"key": "{key:base64}", "value": "{value:base64}"}"#},
        }},
    });
    // The two formats differ in their defaults and in the syntax of durations, so the format is preserved.
    if analysis.settings.values().any(|setting| setting.name.starts_with("ETCD_") || setting.name.starts_with("--")) {
        let mut command = programs.command(&["env"]);
        for (key, value) in &settings {
            let text = value.as_str().map_or_else(|| value.to_string(), String::from);
            command.push(format!("ETCD_{}={text}", key.to_ascii_uppercase().replace('-', "_")));
        }
        command.push(program.clone());
        target["command"] = command.into();
    } else {
        let lines: Vec<_> = settings.iter().map(|(key, value)| format!("{key}: {value}\n")).collect();
        target["files"] = json!({"etcd.conf.yml": lines.concat()});
        target["command"] = programs.command(&[&program, "--config-file={files}/etcd.conf.yml"]).into();
    }
    Ok(Deployment {
        description: format!("A {nodes}-member cluster. Clients use every member, with linearizable reads."),
        program,
        target,
        failover: election(nodes),
        minority: minority(&node_names(nodes)),
        // An election takes up to two timeouts, and a split vote repeats it.
        failover_window: Duration::from_millis(6 * number(analysis, "election-timeout", 1_000) + 6_000),
        availability_advice: ("initial-cluster".into(), "List at least three members"),
        overrides: overrides.finish(),
    })
}

/// The number of members, unless it depends on discovery or on a variable.
fn members(analysis: &Analysis) -> Option<usize> {
    match value(analysis, "initial-cluster") {
        Some(cluster) => urls::parse_members(cluster).ok().map(|members| members.len().max(1)),
        None => (!analysis.default_guarantees.contains(&crate::Guarantee::Failover)).then_some(1),
    }
}

/// The value of a setting that is safe to copy.
fn copied(key: &str, text: &str) -> Option<Value> {
    if HARMLESS_TEXT.contains(&key) {
        return is_plain(text, ".,=-").then(|| text.into());
    }
    let is_text = matches!(SETTINGS.get(key), Some((_, Kind::Text | Kind::List)));
    if is_text || !is_plain(key, "-") || Reason::from_name(key) != Reason::Unrecognized {
        return None;
    }
    let is_duration =
        text.starts_with(|c: char| c.is_ascii_digit()) && text.chars().all(|c| "0123456789.nusmh".contains(c));
    scalar(text).or_else(|| is_duration.then(|| text.into()))
}
