//! Deploys a Patroni cluster, with a private etcd in place of the configured DCS.

mod access;

use std::time::Duration;

use serde_json::{Map, Value, json};

use super::credentials::{Substitutes, add_certificates};
use super::overrides::{Affects, Overrides, Reason};
use super::postgresql::{self, STANDBY_NAMES, create_table, setup_step};
use super::{
    DeployError, Deployment, Failover, Programs, assumption, copies, etcd, is_listed, is_plain, minority, node_count,
    node_files, node_names, scalar, shared_hosts, unsupported, value,
};
use crate::Analysis;
use crate::patroni::{DYNAMIC_KEYS, LOCAL_KEYS, PARAMETER};

const DYNAMIC: &str = "bootstrap.dcs.";

/// The keys under `postgresql` that are copied, apart from `parameters`.
const POSTGRESQL_KEYS: [&str; 5] = [
    "use_pg_rewind",
    "use_slots",
    "pg_ctl_timeout",
    "remove_data_directory_on_rewind_failure",
    "remove_data_directory_on_diverged_timelines",
];

/// The keys under `postgresql` that are replaced or removed without an effect on any guarantee.
const IRRELEVANT_KEYS: &str = "listen connect_address proxy_address data_dir config_dir bin_dir bin_name pgpass \
    authentication pg_hba pg_ident use_unix_socket use_unix_socket_repl create_replica_methods create_replica_method \
    basebackup database";

/// The tags that can keep a node from becoming the leader or a synchronous standby.
const RESTRICTING_TAGS: [&str; 5] = ["nofailover", "nosync", "nostream", "failover_priority", "sync_priority"];

const SANDBOX_SETTINGS: [(&str, &str); 11] = [
    ("scope", "duress"),
    ("name", "{name}"),
    ("restapi.listen", "{address}:8008"),
    ("restapi.connect_address", "{address}:8008"),
    ("etcd3.hosts", "{dcs1}:2379"),
    // By default Patroni arms /dev/watchdog, which would reboot this machine after a kill.
    ("watchdog.mode", "off"),
    ("postgresql.listen", "{address}:5432"),
    ("postgresql.connect_address", "{address}:5432"),
    ("postgresql.data_dir", "{data}/db"),
    ("postgresql.pgpass", "{files}/pgpass"),
    ("postgresql.parameters.unix_socket_directories", ""),
];

/// Stands for an opening brace in a copied value until the file is rendered. Copied values have no control characters.
const BRACE: &str = "\0";

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let (dynamic, mut locals): (Vec<_>, Vec<_>) = node_files(analysis).into_iter().partition(|file| file.is_dynamic);
    let has_section = |file: &&Analysis| file.settings.values().any(|setting| setting.name.starts_with(DYNAMIC));
    // All nodes share one dynamic configuration.
    let shared = dynamic.first().copied().or_else(|| locals.iter().copied().find(has_section)).unwrap_or(analysis);
    if locals.is_empty() {
        locals.push(shared);
    }
    let stated = (locals.len() > 1 && nodes.is_none()).then_some(locals.len());
    let size = (stated.is_none() && nodes.is_none()).then(|| "3 nodes on separate hosts".to_owned());
    let nodes = node_count(stated, nodes)?;
    if nodes < locals.len() {
        return Err(DeployError::Unsupported(format!("--nodes {nodes}: the files describe {} nodes", locals.len())));
    }
    let names = node_names(nodes);
    let bin = postgresql::find(programs)?;
    let mut overrides = Overrides::default();
    let mut substitutes = Substitutes::default();
    let mut common = Overrides::default();
    let file = copy_settings(shared, &mut common)?;
    if !locals.iter().any(|local| std::ptr::eq(*local, shared)) {
        overrides.merge(common);
    }
    let mut texts = Map::new();
    let mut candidates = 0;
    let mut tls = false;
    for (index, node) in names.iter().enumerate() {
        let local = locals[index % locals.len()];
        let mut own = Overrides::default();
        let mut settings = copy_settings(local, &mut own)?;
        settings["bootstrap"]["dcs"] = file["bootstrap"]["dcs"].clone();
        let is_candidate = copy_tags(local, &locals, index < locals.len(), &mut settings, &mut own);
        if !is_candidate && nodes > locals.len() {
            // The nodes without a file may have the same tags, and then cannot take over.
            RESTRICTING_TAGS.iter().for_each(|tag| own.mark(&format!("tags.{tag}"), Affects::Replication));
        }
        candidates += usize::from(is_candidate);
        let mut values = access::settings(local, shared, &mut substitutes, &mut own);
        tls |= values.iter().any(|(path, _)| path.ends_with(".ssl"));
        values.extend(SANDBOX_SETTINGS.map(|(path, value)| (path.into(), value.into())));
        values.push(("postgresql.bin_dir".into(), bin.as_str().into()));
        for (path, value) in values {
            own.set(&path, &value.as_str().map_or_else(|| value.to_string(), String::from));
            *entry(&mut settings, &path) = value;
        }
        settings["bootstrap"]["initdb"] = json!([{"encoding": "UTF8"}, {"locale": "C"}]);
        texts.insert(format!("patroni-{node}.yml"), render(&settings, 0).into());
        overrides.merge(own);
    }

    let dynamic = &file["bootstrap"]["dcs"];
    let seconds = |key: &str, default: u64| dynamic[key].as_u64().unwrap_or(default).min(1 << 31);
    // Recent releases raise a shorter TTL to 20 s.
    let ttl = seconds("ttl", 30).max(20);
    let loop_wait = seconds("loop_wait", 10);
    let mut setup =
        vec![setup_step(programs, &bin, &create_table(nodes - 1)), setup_step(programs, &bin, "CHECKPOINT")];
    let mode = &dynamic["synchronous_mode"];
    let is_quorum = mode.as_str().is_some_and(|mode| mode.eq_ignore_ascii_case("quorum"));
    if (*mode == true || *mode == 1 || is_quorum) && candidates > 1 {
        // A standby can be promoted only once the DCS lists it as synchronous.
        let script = r#""$0" -c "$1" list | grep -E "(Sync|Quorum) Standby""#;
        let control = programs.find("patronictl", "install the patroni package")?;
        setup.push(
            json!({"within": "3m", "run": programs.command(&["sh", "-c", script, &control, "{files}/patroni-{name}.yml"])}),
        );
    }
    let program = programs.find("patroni", "install the patroni and python3-etcd packages, or add it to PATH")?;
    let dcs = programs.command(&[
        &etcd::find(programs)?,
        "--data-dir=etcd",
        "--listen-client-urls=http://{address}:2379",
        "--advertise-client-urls=http://{address}:2379",
    ]);
    let mut deployment = Deployment {
        description: format!("{nodes} nodes, and one etcd as the DCS. Clients use the first node that accepts writes."),
        target: json!({
            "kind": "exec",
            "nodes": nodes,
            "root": false,
            "command": programs.command(&[&program, "{files}/patroni-{name}.yml"]),
            "files": texts,
            "groups": {"dcs": {"nodes": 1, "command": dcs, "port": 2379}},
            "port": 8008,
            "ready": {"http": "/health", "within": "3m"},
            "role": {"http": "/patroni", "pointer": "/role", "shards": {"main": names.join(" ")}},
            "setup": setup,
            "final_checks": postgresql::standbys_rejoin(programs, &bin, nodes - 1),
            "client": postgresql::client("{nodes}"),
        }),
        program,
        failover: Failover::Automatic { rejoin: Duration::from_secs(2) },
        minority: minority(&names),
        failover_window: Duration::from_secs(ttl + 2 * loop_wait + 15),
        availability_advice: (
            format!("{}synchronous_node_count", if analysis.is_dynamic { "" } else { DYNAMIC }),
            "Run at least two more nodes than synchronous_node_count",
        ),
        overrides: overrides.finish(),
        shared_hosts: shared_hosts(names.into_iter().zip(locals.iter().map(|local| local.own_host.clone()))),
        assumption: assumption(size, copies(locals.len(), nodes)),
    };
    if tls {
        add_certificates(&mut deployment.target, programs)?;
    }
    Ok(deployment)
}

/// Copies the tags that Patroni interprets if the file is the node's own. Returns whether no tag restricts the node.
fn copy_tags(
    file: &Analysis,
    all: &[&Analysis],
    is_own: bool,
    settings: &mut Value,
    overrides: &mut Overrides,
) -> bool {
    let mut is_candidate = true;
    for (key, setting) in file.settings.iter().filter(|_| is_own) {
        let Some(tag) = key.strip_prefix("tags.") else { continue };
        let is_restricting = RESTRICTING_TAGS.contains(&tag);
        let source = all.iter().position(|other| value(other, "name") == Some(&setting.value));
        match (tag, scalar(&setting.value), source) {
            ("replicatefrom", _, Some(source)) => settings["tags"][tag] = format!("n{}", source + 1).into(),
            (_, Some(value), _) if is_restricting || is_listed("noloadbalance clonefrom", tag) => {
                let restricts = match tag.ends_with("_priority") {
                    true => value.as_i64().is_some_and(|priority| priority <= 0),
                    false => is_restricting && (value == true || value == 1),
                };
                if restricts {
                    is_candidate = false;
                    overrides.remove_at(key, &setting.location, Reason::PerNode, Affects::Nothing);
                    overrides.set(key, &format!("{value}, on this file's node only"));
                }
                settings["tags"][tag] = value;
            }
            _ => {
                let matters = is_restricting || tag == "replicatefrom";
                let affects = if matters { Affects::Replication } else { Affects::Nothing };
                overrides.remove_at(key, &setting.location, Reason::PerNode, affects);
            }
        }
    }
    is_candidate
}

/// The guarantees that could depend on the removed setting at `path`, which is relative to its configuration.
fn affects(path: &str) -> Affects {
    match path.split('.').collect::<Vec<_>>()[..] {
        ["postgresql", "callbacks" | "pre_promote" | "before_stop" | "recovery_conf", ..] => Affects::Replication,
        ["bootstrap", "post_init" | "post_bootstrap"] => Affects::Everything,
        // The nodes poll each other's API before a failover.
        ["restapi", "verify_client"] => Affects::Replication,
        // Any other section defines a method to create replicas.
        ["postgresql", _, _, ..] => Affects::Nothing,
        // Patroni ignores a dynamic setting in the wrong place.
        ["postgresql", key] if is_listed(IRRELEVANT_KEYS, key) || DYNAMIC_KEYS.contains(&key) => Affects::Nothing,
        [key, ..] if LOCAL_KEYS.contains(&key) || DYNAMIC_KEYS.contains(&key) || key == "pg_hba" => Affects::Nothing,
        _ => Affects::Everything,
    }
}

/// A local configuration with the harmless settings.
fn copy_settings(analysis: &Analysis, overrides: &mut Overrides) -> Result<Value, DeployError> {
    let mut file = json!({"bootstrap": {"dcs": {"postgresql": {}}}});
    for (key, setting) in &analysis.settings {
        let name = &setting.name;
        let text = &setting.value;
        let relative = name.strip_prefix(DYNAMIC).unwrap_or(name);
        let is_dynamic = analysis.is_dynamic || name.starts_with(DYNAMIC);
        let is_paused = is_dynamic && relative == "pause" && text == "on";
        if is_paused || relative.starts_with("standby_cluster.") || name.starts_with("citus.") {
            return Err(unsupported(analysis, key, "--run does not support paused, standby or Citus clusters"));
        }
        let is_known = match relative.strip_prefix("postgresql.") {
            Some(option) => POSTGRESQL_KEYS.contains(&option),
            None => is_dynamic && DYNAMIC_KEYS.contains(&relative),
        };
        let copied = match key.strip_prefix(PARAMETER) {
            Some(STANDBY_NAMES) => postgresql::synchronous_standbys(text).map(|(_, names)| {
                overrides.remove(name, setting, Affects::Nothing);
                overrides.set(name, &names);
                names.into()
            }),
            Some(parameter) => postgresql::is_harmless(parameter, text).then(|| text.replace('{', BRACE).into()),
            // A key that differs from its name contains a literal dot, and Patroni ignores it.
            None if is_known && key == name && is_plain(text, ".-") => scalar(text).or(Some(text.as_str().into())),
            None => None,
        };
        match copied {
            Some(value) => *entry(&mut file, &format!("{}{relative}", if is_dynamic { DYNAMIC } else { "" })) = value,
            None if key.starts_with("tags.") => {}
            None => match key.strip_prefix(PARAMETER) {
                Some(parameter) => postgresql::remove(overrides, parameter, name, setting),
                None => overrides.remove(name, setting, affects(relative)),
            },
        }
    }
    Ok(file)
}

/// The value at a dotted path. Invariant: no path is a prefix of another, since all come from fixed lists.
fn entry<'a>(root: &'a mut Value, path: &str) -> &'a mut Value {
    path.split('.').fold(root, |node, key| &mut node[key])
}

/// Renders a mapping as block YAML. Braces in copied values are escaped, so that they cannot start a placeholder.
fn render(mapping: &Value, indent: usize) -> String {
    let mut text = String::new();
    for (key, value) in mapping.as_object().into_iter().flatten() {
        let rendered = match value {
            Value::Object(entries) if !entries.is_empty() => format!("\n{}", render(value, indent + 2)),
            Value::String(string) => {
                format!(" \"{}\"\n", string.replace('\\', r"\\").replace('"', "\\\"").replace(BRACE, r"\x7b"))
            }
            _ => format!(" {value}\n"),
        };
        text += &format!("{:indent$}{key}:{rendered}", "");
    }
    text
}
