//! Deploys a PostgreSQL primary with the standbys that its configuration waits for.

use std::time::Duration;

use serde_json::{Value, json};

use super::credentials::{CERTIFICATE, KEY, add_certificates};
use super::overrides::{Affects, Overrides, Reason};
use super::{
    DeployError, Deployment, Failover, Programs, assumption, copies, is_listed, node_count, node_files, node_names,
    number, rejoin_check, shared_hosts, unsupported, value,
};
use crate::accounting::are_passive_libraries;
use crate::catalog::Kind;
use crate::postgresql::{PARAMETERS, values};
use crate::{Analysis, Setting};

pub(super) const STANDBY_NAMES: &str = "synchronous_standby_names";
pub(super) const HBA: [&str; 2] = ["host all all all trust", "host replication all all trust"];

/// Without `hot_standby`, a running standby refuses connections, for which `pg_isready` exits with 1.
const IS_READY: &str =
    r#""$0/pg_isready" -qh "$1" -U duress -d postgres || test "$?$(sed -n '8s/ //gp' "$2/postmaster.pid")" = 1standby"#;
/// Text parameters that name nothing outside the server.
const HARMLESS_TEXT: &str = "application_name client_encoding cluster_name datestyle debug_io_direct log_connections \
    log_line_prefix search_path wal_consistency_checking";
/// Prefixes of the parameters that are removed even though their values are not text.
const REMOVED: &str = "port ssl bonjour krb_ logging_collector recovery_target stats_temp_directory huge_page";
/// Prefixes of the parameters whose values must exist on the machine.
const MACHINE: &str = "lc_ timezone log_timezone default_text_search_config huge_page";
/// Records the removal of the parameter `key`, which the file calls `name`.
pub(super) fn remove(overrides: &mut Overrides, key: &str, name: &str, setting: &Setting) {
    let text = setting.value.as_str();
    let affects = match key {
        _ if text.is_empty() => Affects::Nothing,
        _ if key.ends_with("_preload_libraries") && !are_passive_libraries(text) => Affects::Everything,
        "default_table_access_method" if text != "heap" => Affects::Everything,
        "recovery_target_timeline" if text == "latest" => Affects::Nothing,
        "restore_command" | "recovery_end_command" => Affects::Replication,
        _ if key.starts_with("recovery_target") => Affects::Replication,
        // A module's parameter acts only through its module.
        _ if PARAMETERS.get(key).is_none() && !key.contains('.') => Affects::Everything,
        _ => Affects::Nothing,
    };
    let is_local = MACHINE.split(' ').any(|prefix| key.starts_with(prefix));
    let reason = if is_local { Reason::Machine } else { Reason::from_name(name) };
    overrides.remove_at(name, &setting.location, reason, affects);
}

/// The parameters that turn TLS on with the sandbox's certificates.
pub(super) const TLS: [(&str, &str); 3] = [("ssl", "on"), ("ssl_cert_file", CERTIFICATE), ("ssl_key_file", KEY)];

/// Whether a parameter is safe to copy.
pub(super) fn is_harmless(key: &str, value: &str) -> bool {
    let harmless = match PARAMETERS.get(key) {
        None => false,
        Some((_, Kind::Text | Kind::List)) => is_listed(HARMLESS_TEXT, key),
        Some(_) => !REMOVED.split(' ').any(|prefix| key.starts_with(prefix)),
    };
    harmless && !value.contains(char::is_control)
}

/// The directory of the server's programs.
pub(super) fn find(programs: &Programs) -> Result<String, DeployError> {
    programs.directory_of(
        &["postgres", "initdb", "pg_basebackup", "psql"],
        "install the postgresql package, or add its bin directory to PATH",
    )
}

/// The number of standbys that a `synchronous_standby_names` implies, and an equivalent value without their names.
pub(super) fn synchronous_standbys(names: &str) -> Option<(usize, String)> {
    let values::Standbys { required, names: listed } = values::standbys(names)?;
    let spare = usize::from(listed.iter().any(|name| name == "*"));
    let is_quorum = names.split_whitespace().next().is_some_and(|word| word.eq_ignore_ascii_case("any"));
    let method = if is_quorum { "ANY" } else { "FIRST" };
    Some((listed.len().max(required.saturating_add(spare)), format!("{method} {required} (*)")))
}

/// The `setup` step that runs SQL on the primary, until it succeeds.
pub(super) fn setup_step(programs: &Programs, bin: &str, sql: &str) -> Value {
    json!({"within": "3m", "run": programs.command(&[&format!("{bin}/psql"), "-Xc", sql, &login("{nodes}")])})
}

/// SQL that fails until `standbys` standbys are streaming, and then creates the table.
pub(super) fn create_table(standbys: usize) -> String {
    format!(
        "DO $$ BEGIN IF (SELECT count(*) FROM pg_stat_replication WHERE replay_lsn IS NOT NULL) < {standbys} \
         THEN RAISE 'waiting for standbys'; END IF; END $$; \
         CREATE TABLE IF NOT EXISTS public.registers (key text PRIMARY KEY, value text)"
    )
}

/// The `final_checks` that require the primary to stream to this many standbys.
pub(super) fn standbys_rejoin(programs: &Programs, bin: &str, standbys: usize) -> Value {
    let sql = "SELECT count(DISTINCT client_addr) FROM pg_stat_replication WHERE state = 'streaming'";
    rejoin_check(programs, &format!("^{standbys}$"), &[&format!("{bin}/psql"), "-XAtc", sql, &login("{nodes}")])
}

fn login(hosts: &str) -> String {
    format!("host={hosts} port=5432 user=duress dbname=postgres target_session_attrs=read-write connect_timeout=1")
}

/// A client that uses the first of `hosts` that accepts writes.
pub(super) fn client(hosts: &str) -> Value {
    json!({
        "login": login(hosts),
        "timeout": "4s",
        "postgres": {
            "read": "SELECT value FROM public.registers WHERE key = '{key}'",
            "write": "INSERT INTO public.registers VALUES ('{key}', '{value}') \
                      ON CONFLICT (key) DO UPDATE SET value = excluded.value",
        },
    })
}

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    let mut files = node_files(analysis);
    files.sort_by_key(|file| value(file, "primary_conninfo").is_some());
    let analysis = files[0];
    let senders = number(analysis, "max_wal_senders", 10) as usize;
    // Without WAL senders, the server ignores the list.
    let listed = value(analysis, STANDBY_NAMES).and_then(synchronous_standbys).filter(|_| senders > 0);
    let standbys = listed.map_or(0, |(count, _)| count).max(files.len() - 1);
    // No rule of the sandbox's pg_hba.conf requires TLS, so the servers can also run without certificates.
    let tls = files.iter().any(|file| value(file, "ssl") == Some("on")) && programs.find("openssl", "").is_ok();
    let mut overrides = Overrides::default();
    let texts: Vec<_> = files.iter().map(|file| render(file, tls, &mut overrides)).collect();
    if standbys > senders {
        let message = format!("{standbys} standbys cannot connect, because max_wal_senders is {senders}");
        return Err(unsupported(analysis, STANDBY_NAMES, &message));
    }
    let nodes = node_count(Some(1 + standbys), nodes)?;
    let bin = find(programs)?;
    let failover = if senders == 0 {
        Failover::Unsupported("max_wal_senders is 0")
    } else if files.iter().skip(usize::from(files.len() > 1)).any(|file| value(file, "hot_standby") == Some("off")) {
        Failover::Unsupported("choosing a standby needs hot_standby")
    } else {
        let mut promote = programs.command(&["sh", "{files}/promote.sh", &bin]);
        promote.extend(addresses(nodes.max(2)).into_iter().skip(1));
        let mut target = target(programs, &bin, &texts, nodes.max(2), tls)?;
        target["files"]["promote.sh"] = include_str!("postgresql-promote.sh").into();
        // The old primary comes last, so clients stay with the new one when it returns.
        target["client"] = client(&addresses(nodes.max(2)).into_iter().rev().collect::<Vec<_>>().join(","));
        Failover::Manual { target, promote }
    };
    let servers = match (standbys, &failover) {
        (0, Failover::Manual { .. }) => "One server, with an asynchronous standby in the failover test".into(),
        (0, _) => "One server".into(),
        (1, _) => "A primary and one standby".into(),
        _ => format!("A primary and {standbys} standbys"),
    };
    // The sandbox has its own pg_hba.conf and primary_conninfo.
    let logins = (standbys > 0).then(|| "the standbys can log in to the primary under the names that it lists".into());
    let assumed: Vec<String> = assumption(None, copies(files.len(), nodes)).into_iter().chain(logins).collect();
    let mut target = target(programs, &bin, &texts, nodes, tls)?;
    if nodes > 1 {
        target["final_checks"] = standbys_rejoin(programs, &bin, nodes - 1);
    }
    Ok(Deployment {
        description: format!("{servers}. Clients use the primary; PostgreSQL alone does not replace a failed one."),
        program: format!("{bin}/postgres"),
        target,
        failover,
        minority: node_names(nodes).into_iter().skip(1).take((standbys / 2).max(1)).collect(),
        failover_window: Duration::from_secs(8),
        availability_advice: (STANDBY_NAMES.into(), "List more standbys than a commit waits for, as in 'ANY 1 (a, b)'"),
        overrides: overrides.finish(),
        shared_hosts: shared_hosts(node_names(nodes).into_iter().zip(files.iter().map(|file| file.own_host.clone()))),
        assumption: (!assumed.is_empty()).then(|| assumed.join(", and ")),
    })
}

/// The `postgresql.conf` of one server.
fn render(file: &Analysis, tls: bool, all: &mut Overrides) -> String {
    let mut text = String::new();
    let mut overrides = Overrides::default();
    for (key, setting) in &file.settings {
        if is_harmless(key, &setting.value) {
            // An escaped brace cannot start a placeholder.
            let escaped = setting.value.replace('\\', r"\\").replace('\'', "''").replace('{', r"\173");
            text += &format!("{key} = '{escaped}'\n");
        } else {
            remove(&mut overrides, key, key, setting);
        }
    }
    let mut set = |key: &str, value: &str| {
        overrides.set(key, value);
        text += &format!("{key} = '{value}'\n");
    };
    set("listen_addresses", "{address}");
    set("port", "5432");
    set("unix_socket_directories", "");
    if tls && value(file, "ssl") == Some("on") {
        TLS.iter().for_each(|(key, value)| set(key, value));
    }
    if let Some((_, names)) = value(file, STANDBY_NAMES).and_then(synchronous_standbys) {
        set(STANDBY_NAMES, &names);
    }
    overrides.set("data_directory", "{data}/db");
    overrides.set("hba_file", "{data}/db/pg_hba.conf");
    all.merge(overrides);
    text
}

fn addresses(nodes: usize) -> Vec<String> {
    node_names(nodes).iter().map(|name| format!("{{{name}}}")).collect()
}

fn target(programs: &Programs, bin: &str, texts: &[String], nodes: usize, tls: bool) -> Result<Value, DeployError> {
    let mut target = json!({
        "kind": "exec",
        "nodes": nodes,
        "root": false,
        "command": programs.command(&["sh", "{files}/start.sh", bin, "{files}", "{index}", "{n1}"]),
        "files": {
            "pg_hba.conf": HBA.join("\n") + "\n",
            "start.sh": include_str!("postgresql-start.sh"),
        },
        "port": 5432,
        // A standby listens before its recovery can fail, and a node that was once ready is restarted without end.
        "ready": {"command": programs.command(&["sh", "-c", IS_READY, bin, "{address}", "{data}/db"]), "within": "3m"},
        // With asynchronous commits, only the checkpoint makes the table durable.
        "setup": [setup_step(programs, bin, &create_table(nodes - 1)), setup_step(programs, bin, "CHECKPOINT")],
        "client": client("{n1}"),
    });
    for index in 0..nodes {
        target["files"][format!("postgresql-{}.conf", index + 1)] = texts[index.min(texts.len() - 1)].clone().into();
    }
    if tls {
        add_certificates(&mut target, programs)?;
    }
    Ok(target)
}
