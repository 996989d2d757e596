//! Deploys a Patroni cluster, with a private etcd in place of the configured DCS.

use std::time::Duration;

use serde_json::{Value, json};

use super::overrides::{Overrides, Reason};
use super::postgresql::{self, HBA, STANDBY_NAMES, create_table, setup_step};
use super::{
    DeployError, Deployment, Failover, Programs, etcd, is_plain, minority, node_count, node_names, scalar, unsupported,
};
use crate::Analysis;
use crate::patroni::{DYNAMIC_KEYS, PARAMETER};

const DYNAMIC: &str = "bootstrap.dcs.";

/// The keys under `postgresql` that are copied, apart from `parameters`.
const POSTGRESQL_KEYS: [&str; 5] = [
    "use_pg_rewind",
    "use_slots",
    "pg_ctl_timeout",
    "remove_data_directory_on_rewind_failure",
    "remove_data_directory_on_diverged_timelines",
];

/// Stands for an opening brace in a copied value until the file is rendered. Copied values have no control characters.
const BRACE: &str = "\0";

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let nodes = node_count(None, nodes)?;
    let mut overrides = Overrides::default();
    let mut file = copy_settings(analysis, &mut overrides)?;
    let bin = postgresql::find(programs)?;
    for (path, value) in [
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
        ("postgresql.bin_dir", &bin),
        ("postgresql.pgpass", "{files}/pgpass"),
        ("postgresql.parameters.unix_socket_directories", ""),
        ("postgresql.authentication.superuser.username", "duress"),
        ("postgresql.authentication.replication.username", "replicator"),
    ] {
        overrides.set(path, value);
        *entry(&mut file, path) = value.into();
    }
    overrides.set("postgresql.pg_hba", &HBA.join(", "));
    file["postgresql"]["pg_hba"] = json!(HBA);
    file["bootstrap"]["initdb"] = json!([{"encoding": "UTF8"}, {"locale": "C"}]);

    let dynamic = &file["bootstrap"]["dcs"];
    let seconds = |key: &str, default: u64| dynamic[key].as_u64().unwrap_or(default).min(1 << 31);
    // Recent releases raise a shorter TTL to 20 s.
    let (ttl, loop_wait) = (seconds("ttl", 30).max(20), seconds("loop_wait", 10));
    let mut setup =
        vec![setup_step(programs, &bin, &create_table(nodes - 1)), setup_step(programs, &bin, "CHECKPOINT")];
    let mode = &dynamic["synchronous_mode"];
    if *mode == true || *mode == 1 || mode.as_str().is_some_and(|mode| mode.eq_ignore_ascii_case("quorum")) {
        // A standby can be promoted only once the DCS lists it as synchronous.
        let script = r#""$0" -c "$1" list | grep -E "(Sync|Quorum) Standby""#;
        let control = programs.find("patronictl", "install the patroni package")?;
        setup.push(
            json!({"within": "3m", "run": programs.command(&["sh", "-c", script, &control, "{files}/patroni.yml"])}),
        );
    }
    let program = programs.find("patroni", "install the patroni and python3-etcd packages, or add it to PATH")?;
    let dcs = programs.command(&[
        &etcd::find(programs)?,
        "--data-dir=etcd",
        "--listen-client-urls=http://{address}:2379",
        "--advertise-client-urls=http://{address}:2379",
    ]);
    let names = node_names(nodes);
    Ok(Deployment {
        description: format!("{nodes} nodes, and one etcd as the DCS. Clients use the first node that accepts writes."),
        target: json!({
            "kind": "exec",
            "nodes": nodes,
            "root": false,
            "command": programs.command(&[&program, "{files}/patroni.yml"]),
            "files": {"patroni.yml": render(&file, 0)},
            "groups": {"dcs": {"nodes": 1, "command": dcs, "port": 2379}},
            "port": 8008,
            "ready": {"http": "/health", "within": "3m"},
            "role": {"http": "/patroni", "pointer": "/role", "shards": {"main": names.join(" ")}},
            "setup": setup,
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
    })
}

/// A local configuration with the harmless settings.
fn copy_settings(analysis: &Analysis, overrides: &mut Overrides) -> Result<Value, DeployError> {
    let mut file = json!({"bootstrap": {"dcs": {"postgresql": {}}}});
    for (key, setting) in &analysis.settings {
        let (name, text) = (&setting.name, &setting.value);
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
                overrides.remove(name, setting);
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
            None if name.starts_with("tags.") => overrides.remove_at(name, &setting.location, Reason::PerNode),
            None => overrides.remove(name, setting),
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
