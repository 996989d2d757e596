//! Deploys a PostgreSQL primary with the standbys that its configuration waits for.

use std::time::Duration;

use serde_json::{Value, json};

use super::overrides::Overrides;
use super::{DeployError, Deployment, Failover, Programs, node_count, node_names, number, unsupported, value};
use crate::Analysis;
use crate::catalog::Kind;
use crate::postgresql::{PARAMETERS, values};

pub(super) const STANDBY_NAMES: &str = "synchronous_standby_names";
pub(super) const HBA: [&str; 2] = ["host all all all trust", "host replication all all trust"];

/// Text parameters that name nothing outside the server.
const HARMLESS_TEXT: &str = "application_name client_encoding cluster_name datestyle debug_io_direct \
    default_text_search_config lc_messages lc_monetary lc_numeric lc_time log_connections log_line_prefix log_timezone \
    search_path timezone wal_consistency_checking";
/// Prefixes of the parameters that are removed even though their values are not text.
const REMOVED: &str = "port ssl bonjour krb_ logging_collector recovery_target stats_temp_directory";

/// Whether a parameter is safe to copy.
pub(super) fn is_harmless(key: &str, value: &str) -> bool {
    let harmless = match PARAMETERS.get(key) {
        None => false,
        Some((_, Kind::Text | Kind::List)) => HARMLESS_TEXT.split(' ').any(|known| known == key),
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
    let mut overrides = Overrides::default();
    let mut text = String::new();
    for (key, setting) in &analysis.settings {
        if is_harmless(key, &setting.value) {
            // An escaped brace cannot start a placeholder.
            let escaped = setting.value.replace('\\', r"\\").replace('\'', "''").replace('{', r"\173");
            text += &format!("{key} = '{escaped}'\n");
        } else {
            overrides.remove(key, setting);
        }
    }
    let mut set = |key: &str, value: &str| {
        overrides.set(key, value);
        text += &format!("{key} = '{value}'\n");
    };
    set("listen_addresses", "{address}");
    set("port", "5432");
    set("unix_socket_directories", "");
    let senders = number(analysis, "max_wal_senders", 10) as usize;
    let mut standbys = 0;
    // Without WAL senders, the server ignores the list.
    if let Some((count, names)) = value(analysis, STANDBY_NAMES).and_then(synchronous_standbys).filter(|_| senders > 0)
    {
        set(STANDBY_NAMES, &names);
        standbys = count;
    }
    if standbys > senders {
        let message = format!("{standbys} standbys cannot connect, because max_wal_senders is {senders}");
        return Err(unsupported(analysis, STANDBY_NAMES, &message));
    }
    overrides.set("data_directory", "{data}/db");
    overrides.set("hba_file", "{data}/db/pg_hba.conf");
    let nodes = node_count(Some(1 + standbys), nodes)?;
    let bin = find(programs)?;
    let failover = if senders == 0 {
        Failover::Unsupported("max_wal_senders is 0")
    } else if value(analysis, "hot_standby") == Some("off") {
        Failover::Unsupported("choosing a standby needs hot_standby")
    } else {
        let mut promote = programs.command(&["sh", "{files}/promote.sh", &bin]);
        promote.extend(addresses(nodes.max(2)).into_iter().skip(1));
        let mut target = target(programs, &bin, &text, nodes.max(2));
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
    Ok(Deployment {
        description: format!("{servers}. Clients use the primary; PostgreSQL alone does not replace a failed one."),
        program: format!("{bin}/postgres"),
        target: target(programs, &bin, &text, nodes),
        failover,
        minority: node_names(nodes).into_iter().skip(1).take((standbys / 2).max(1)).collect(),
        failover_window: Duration::from_secs(8),
        availability_advice: (STANDBY_NAMES.into(), "List more standbys than a commit waits for, as in 'ANY 1 (a, b)'"),
        overrides: overrides.finish(),
    })
}

fn addresses(nodes: usize) -> Vec<String> {
    node_names(nodes).iter().map(|name| format!("{{{name}}}")).collect()
}

fn target(programs: &Programs, bin: &str, configuration: &str, nodes: usize) -> Value {
    json!({
        "kind": "exec",
        "nodes": nodes,
        "root": false,
        "command": programs.command(&["sh", "{files}/start.sh", bin, "{files}", "{index}", "{n1}"]),
        "files": {
            "postgresql.conf": configuration,
            "pg_hba.conf": HBA.join("\n") + "\n",
            "start.sh": include_str!("postgresql-start.sh"),
        },
        "port": 5432,
        "ready": {"within": "3m"},
        // With asynchronous commits, only the checkpoint makes the table durable.
        "setup": [setup_step(programs, bin, &create_table(nodes - 1)), setup_step(programs, bin, "CHECKPOINT")],
        "client": client("{n1}"),
    })
}
