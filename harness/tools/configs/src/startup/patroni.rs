//! Lets Patroni bootstrap one node. A local etcd takes the place of the user's configuration store.

use std::{fs, io};

use serde_json::{Value, json};

use super::jail::{self, Outcome};
use super::stand_ins::{Shape, StandIns, shape};
use super::{Entry, Objection, Refusal, Trial, postgresql};
use crate::patroni::PARAMETER;
use crate::sandbox::is_plain;
use crate::{Analysis, Product};

const STORES: [&str; 7] = ["etcd", "etcd3", "consul", "zookeeper", "exhibitor", "kubernetes", "raft"];
/// A local configuration, for a file that has only the dynamic one.
const LOCAL: [(&str, &str); 8] = [
    ("scope", "main"),
    ("name", "node"),
    ("etcd3.host", "127.0.0.1:2379"),
    ("restapi.listen", "127.0.0.1:8008"),
    ("postgresql.listen", "127.0.0.1:5432"),
    ("postgresql.data_dir", "data"),
    ("postgresql.authentication.superuser.username", "postgres"),
    ("postgresql.authentication.replication.username", "replicator"),
];
/// Starts the etcd `$0`, and then Patroni.
pub(crate) const SCRIPT: &str = r#""$0" --logger=zap --heartbeat-interval=5 --election-timeout=25 2>etcd.log &
for _ in $(seq 500); do grep -qs 'serving client' etcd.log && break; sleep 0.02; done; "$@""#;

/// Sets the value at a dotted path.
pub(super) fn insert(root: &mut Value, path: &str, value: Value) {
    let slot = path.split('.').take(8).fold(root, |node, key| {
        if !node.is_object() {
            *node = json!({});
        }
        &mut node[key]
    });
    *slot = value;
}

pub(super) fn entries(analysis: &Analysis, stand_ins: &mut StandIns<'_>) -> io::Result<Vec<Entry>> {
    let has_variable = |start: &str| {
        analysis.launch.variables.keys().any(|name| name.starts_with(&format!("PATRONI_{}_", start.to_uppercase())))
    };
    let has_store = STORES
        .iter()
        .any(|store| has_variable(store) || analysis.settings.keys().any(|key| key.split('.').next() == Some(store)));
    let is_given = |key: &str| {
        analysis.is_dynamic || (has_store && key == "etcd3.host") || key.split('.').nth(2).is_some_and(has_variable)
    };
    let mut entries: Vec<_> =
        LOCAL.iter().filter(|(key, _)| is_given(key)).map(|(key, value)| Entry::added(key, *value)).collect();
    let mut parameters = Vec::new();
    for (key, setting) in &analysis.settings {
        let text = setting.value.as_str();
        if let Some(name) = key.strip_prefix(PARAMETER) {
            let is_local = !analysis.is_dynamic && !setting.name.starts_with("bootstrap.");
            let entry = postgresql::parameter(name, setting, stand_ins)?
                .filter(|_| !name.starts_with("log") && !name.starts_with("ssl"));
            let section = if is_local { "" } else { "bootstrap.dcs." };
            parameters.extend(entry.map(|entry| Entry {
                name: format!("{section}{key}"),
                objection: Objection::Final,
                ..entry
            }));
            continue;
        }
        let (host, port) = text.rsplit_once(':').map_or((text, ""), |(host, _)| text.split_at(host.len()));
        let value = match shape(Product::Patroni, key, text, false) {
            // The options of initdb go through a shell.
            _ if !is_plain(key, "._-") => continue,
            _ if key.contains("initdb") && !text.is_empty() && !is_plain(text, "_-") => continue,
            // Patroni connects to its own listener.
            _ if key.ends_with(".listen") => {
                format!("{}{port}", if ["0.0.0.0", "*"].contains(&host) { host } else { "127.0.0.1" })
            }
            _ if key.ends_with(".connect_address") => stand_ins.host(host) + port,
            Shape::Omit => continue,
            shape => stand_ins.value(shape, text)?,
        };
        let name = format!("{}{key}", if analysis.is_dynamic { "bootstrap.dcs." } else { "" });
        entries.push(Entry { name, value, at: Some(setting.location.clone()), objection: Objection::Final });
    }
    entries.extend(parameters);
    Ok(entries)
}

pub(super) fn start(trial: &Trial<'_>, entries: &[Entry]) -> io::Result<Option<Refusal>> {
    let find = |name| {
        trial
            .servers
            .programs
            .path(name)
            .ok_or_else(|| io::Error::other(format!("Patroni needs {name}, which is not installed")))
    };
    let mut file = json!({
        "bootstrap": {"dcs": {}, "initdb": ["no-sync"]},
        "watchdog": {"mode": "off"},
        "postgresql": {"bin_dir": find("postgres")?.canonicalize()?.parent(), "parameters": {"unix_socket_directories": "."}},
    });
    let own = entries.iter().map(|entry| (entry.name.as_str(), entry.value.as_str()));
    for (name, text) in LOCAL.into_iter().filter(|_| entries.is_empty()).chain(own) {
        let value = match text {
            "on" | "off" => json!(text == "on"),
            _ => text.parse::<serde_json::Number>().map_or_else(|_| json!(text), Value::Number),
        };
        match (name.strip_prefix("bootstrap.initdb."), file["bootstrap"]["initdb"].as_array_mut()) {
            (Some(option), Some(options)) => {
                options.push(if text.is_empty() { json!(option) } else { json!({option: value}) })
            }
            // A valid level could hide the line that shows the start.
            _ if name == "log.level" && ["WARN", "WARNING", "ERROR", "CRITICAL"].contains(&text) => {}
            _ => insert(&mut file, name, value),
        }
    }
    // Such a node would wait for another one to bootstrap.
    file.get_mut("tags").and_then(Value::as_object_mut).map(|tags| tags.remove("nofailover"));
    fs::write(trial.directory.join("patroni.yml"), file.to_string())?;
    let mut command = jail::command("sh", trial.directory);
    command
        .args(["-c", SCRIPT])
        .arg(find("etcd")?)
        .arg(trial.program)
        .arg("patroni.yml")
        .env("ETCD_UNSUPPORTED_ARCH", "arm64");
    let Outcome::Exited(output) = jail::run(command, |output| output.contains("initialized a new cluster"))? else {
        return Ok(None);
    };
    let cause =
        output.lines().find_map(|line| Some(line.split_once("FATAL:  ").or(line.split_once("initdb: error: "))?.1));
    Ok(Some(Refusal {
        quoted: cause.or(output.trim_end().lines().last()).unwrap_or_default().into(),
        entry: None,
        is_unknown_name: false,
    }))
}
