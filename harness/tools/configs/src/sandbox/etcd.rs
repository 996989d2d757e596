//! Deploys an etcd cluster in which each member has the settings of its own file, or else of the first one.

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::credentials::{CA, CERTIFICATE, KEY, Substitutes, add_certificates};
use super::overrides::{Affects, Overrides, Reason};
use super::{
    DeployError, Deployment, Programs, assumption, copies, election, is_plain, minority, node_count, node_files,
    node_names, number, scalar, shared_hosts, unsupported, value,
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

/// The settings that give a member a certificate for its peers.
const PEER_CERTIFICATE: [&str; 4] =
    ["peer-transport-security.cert-file", "peer-transport-security.auto-tls", "peer-cert-file", "peer-auto-tls"];

pub(super) fn find(programs: &Programs) -> Result<String, DeployError> {
    programs.find("etcd", "install the etcd-server package, or add it to PATH")
}

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let files = node_files(analysis);
    if let Some(file) = files.iter().find(|file| value(file, "proxy").is_some_and(|mode| mode != "off")) {
        return Err(unsupported(file, "proxy", "a proxy stores no data; pass the file of a member"));
    }
    let stated = members(analysis).or((files.len() > 1 && nodes.is_none()).then_some(files.len()));
    let size = (stated.is_none() && nodes.is_none()).then(|| "3 members on separate hosts".to_owned());
    let nodes = node_count(stated, nodes)?;
    let names = node_names(nodes);
    // A file belongs to the member that it names. The other files go to the remaining members in order.
    let owner = |file: &Analysis| analysis.members.iter().position(|one| Some(&*one.name) == value(file, "name"));
    let mut unnamed = files.iter().filter(|file| owner(file).is_none());
    let own = |index| files.iter().find(|file| owner(file) == Some(index)).or_else(|| unnamed.next());
    let own: Vec<&Analysis> = (0..nodes).map(own).map(|file| *file.unwrap_or(&files[0])).collect();
    let peer = |(name, file): (&String, &&Analysis)| format!("{name}={}://{{{name}}}:2380", peer_scheme(file));
    let cluster = names.iter().zip(&own).map(peer).collect::<Vec<_>>().join(",");
    // Duress's clients reach every member in the same way.
    let client_tls = own.iter().all(|file| scheme(file, "listen-client-urls") == Some("https"));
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
    let mut overrides = Overrides::default();
    let mut substitutes = Substitutes::default();
    // A founding member and one that joined later need not have the same token.
    let compares_tokens = own.iter().all(|file| value(file, "initial-cluster-state") != Some("existing"));
    for (name, file) in names.iter().zip(&own) {
        let token = compares_tokens.then(|| value(file, "initial-cluster-token").unwrap_or("etcd-cluster"));
        let token = substitutes.name("token", token.unwrap_or_default());
        let settings = member_settings(file, &cluster, &token, client_tls, &mut overrides);
        let mut script = String::new();
        // The two formats differ in their defaults and in the syntax of durations, so the format is preserved.
        if is_environment(file) {
            for (key, value) in &settings {
                let text = value.as_str().map_or_else(|| value.to_string(), String::from);
                let text = text.replace("{files}", "$1");
                script += &format!("export ETCD_{}=\"{text}\"\n", key.to_ascii_uppercase().replace('-', "_"));
            }
            script += "exec \"$2\"\n";
        } else {
            target["files"][format!("etcd-{name}.yml")] = yaml(&settings).into();
            script += &format!("exec \"$2\" --config-file=\"$1/etcd-{name}.yml\"\n");
        }
        target["files"][format!("etcd-{name}.sh")] = script.into();
    }
    target["command"] = programs.command(&["sh", "{files}/etcd-{name}.sh", "{files}", &program]).into();
    if client_tls {
        target["client"]["tls"] = json!({"verify": false});
    }
    if client_tls || own.iter().any(|file| uses_peer_tls(file)) {
        add_certificates(&mut target, programs)?;
    }
    let election_timeout = own.iter().map(|file| number(file, "election-timeout", 1_000)).max().unwrap_or_default();
    Ok(Deployment {
        description: format!("A {nodes}-member cluster. Clients use every member, with linearizable reads."),
        program,
        target,
        failover: election(nodes),
        minority: minority(&names),
        // An election takes up to two timeouts, and a split vote repeats it.
        failover_window: Duration::from_millis(6 * election_timeout + 6_000),
        availability_advice: ("initial-cluster".into(), "List at least three members"),
        overrides: overrides.finish(),
        shared_hosts: shared_hosts(names.into_iter().zip(analysis.members.iter().map(|one| one.host.clone()))),
        assumption: assumption(size, copies(files.len(), nodes)),
    })
}

pub(crate) fn is_environment(file: &Analysis) -> bool {
    file.settings.values().any(|setting| setting.name.starts_with("ETCD_") || setting.name.starts_with("--"))
}

/// `https` if any URL of a setting has that scheme, and `None` if the setting has no literal URL.
fn scheme(file: &Analysis, key: &str) -> Option<&'static str> {
    let urls = value(file, key)?;
    ["https", "http"].into_iter().find(|scheme| urls.contains(&format!("{scheme}://")))
}

/// The scheme with which the other members connect to a member.
fn peer_scheme(file: &Analysis) -> &'static str {
    let keys = ["initial-advertise-peer-urls", "initial-cluster", "listen-peer-urls"];
    keys.into_iter().find_map(|key| scheme(file, key)).unwrap_or("http")
}

fn uses_peer_tls(file: &Analysis) -> bool {
    peer_scheme(file) == "https" || scheme(file, "listen-peer-urls") == Some("https")
}

/// The settings of one member, by the names of etcd's flags.
fn member_settings(
    file: &Analysis,
    cluster: &str,
    token: &str,
    client_tls: bool,
    all: &mut Overrides,
) -> Map<String, Value> {
    let mut overrides = Overrides::default();
    let mut settings = Map::new();
    for (key, setting) in &file.settings {
        let is_set = !setting.value.is_empty();
        match copied(key, &setting.value) {
            Some(value) => drop(settings.insert(key.clone(), value)),
            None if is_set && key.starts_with("peer-cert-allowed-") => {
                overrides.remove(key, setting, Affects::Replication);
            }
            None if is_set && Reason::from_name(key) == Reason::Unrecognized => {
                overrides.remove(key, setting, Affects::Everything);
            }
            None => overrides.remove(key, setting, Affects::Nothing),
        }
    }
    let advertised = peer_scheme(file);
    let listening = scheme(file, "listen-peer-urls").unwrap_or(advertised);
    let client_url = if client_tls { "https://{address}:2379" } else { "http://{address}:2379" };
    let mut set = |key: &str, text: &str| {
        overrides.set(key, text);
        settings.insert(key.into(), scalar(text).unwrap_or_else(|| text.into()));
    };
    set("name", "{name}");
    set("data-dir", "etcd");
    set("initial-cluster", cluster);
    set("initial-cluster-token", token);
    set("initial-advertise-peer-urls", &format!("{advertised}://{{address}}:2380"));
    set("listen-peer-urls", &format!("{listening}://{{address}}:2380"));
    set("advertise-client-urls", client_url);
    set("listen-client-urls", client_url);
    // The client uses the JSON API.
    set("enable-grpc-gateway", "true");
    if client_tls {
        set("cert-file", CERTIFICATE);
        set("key-file", KEY);
    }
    if uses_peer_tls(file) {
        set("peer-cert-file", CERTIFICATE);
        set("peer-key-file", KEY);
        set("peer-trusted-ca-file", CA);
        // Without a certificate in the file, the member gets one from elsewhere or does not start.
        if !PEER_CERTIFICATE.iter().any(|key| value(file, key).is_some_and(|text| !["off", "false"].contains(&text))) {
            overrides.mark("peer-cert-file", Affects::Everything);
        }
    }
    all.merge(overrides);
    settings
}

/// Renders a configuration file, in which the TLS flags are nested.
fn yaml(settings: &Map<String, Value>) -> String {
    let mut text = String::new();
    let mut sections = [String::new(), String::new()];
    for (key, value) in settings {
        match (key.ends_with("-file"), key.strip_prefix("peer-")) {
            (true, Some(key)) => sections[1] += &format!("  {key}: {value}\n"),
            (true, None) => sections[0] += &format!("  {key}: {value}\n"),
            (false, _) => text += &format!("{key}: {value}\n"),
        }
    }
    for (side, section) in ["client", "peer"].iter().zip(sections).filter(|(_, section)| !section.is_empty()) {
        text += &format!("{side}-transport-security:\n{section}");
    }
    text
}

/// The number of members, unless it depends on discovery or on a variable.
fn members(analysis: &Analysis) -> Option<usize> {
    match value(analysis, "initial-cluster") {
        _ if !analysis.members.is_empty() => Some(analysis.members.len()),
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
