//! The steps that apply a patch to a running system. A step is a command, or a comment that starts with `#`.

use super::Edit;
use super::remedy::Remedy;
use crate::patroni::PARAMETER;
use crate::{Analysis, Product};

pub(super) fn steps(analysis: &Analysis, edits: &[Edit]) -> Vec<String> {
    let mut moves = false;
    let mut settings = Vec::<&Edit>::new();
    for edit in edits {
        moves |= edit.remedy.is_directory();
        if !edit.remedy.is_directory() && settings.iter().all(|other| other.setting != edit.setting) {
            settings.push(edit);
        }
    }
    let mut steps = match analysis.product {
        _ if settings.is_empty() => Vec::new(),
        Product::Redis | Product::Sentinel => redis(analysis, &settings),
        Product::PostgreSql if settings.iter().any(|edit| edit.is_argument) => postgresql_restart(&settings),
        Product::PostgreSql => postgresql(&settings),
        Product::Patroni => patroni(analysis, &settings),
        Product::MySql | Product::MariaDb => mysql(analysis, &settings),
        Product::MongoDb => mongodb(&settings),
        Product::Etcd | Product::ZooKeeper => vec![
            "# Edit the file, and restart one server at a time, the leader last.".into(),
            "# Wait for each server to rejoin. Do not reboot a machine before `sync`.".into(),
        ],
    };
    if moves {
        steps.push("# On one server at a time, without a reboot: stop the server cleanly, copy".into());
        steps.push("# its data to the new directory with `cp -a`, edit the file, and start it.".into());
    }
    steps
}

fn has(edits: &[&Edit], name: &str) -> bool {
    edits.iter().any(|edit| edit.remedy.name == name)
}

fn redis(analysis: &Analysis, edits: &[&Edit]) -> Vec<String> {
    let mut renames = analysis.server_directives.iter().filter(|directive| directive.name == "rename-command");
    let renamed = renames.rfind(|one| one.arguments.first().is_some_and(|name| name.eq_ignore_ascii_case("config")));
    let mut steps = Vec::new();
    if has(edits, "appendonly") {
        steps.push("# Do not edit and restart first: Redis would start from an empty".into());
        steps.push("# append-only file, and lose the data.".into());
    }
    match renamed.map(|directive| directive.arguments.last().is_some_and(String::is_empty)) {
        Some(true) => {
            steps.push("# CONFIG is disabled, so CONFIG SET is unavailable. Start a replica with the".into());
            steps.push("# patched file, wait for master_link_status:up, and fail over to it.".into());
            return steps;
        }
        Some(false) => steps.push("# On every server, with the name that rename-command gives CONFIG:".into()),
        None => steps.push("# On every server:".into()),
    }
    steps.extend(edits.iter().map(|edit| format!("redis-cli CONFIG SET {} {}", edit.remedy.name, edit.remedy.value)));
    if has(edits, "appendonly") {
        steps.push("redis-cli INFO persistence".into());
        steps.push("# Repeat until aof_rewrite_in_progress and aof_rewrite_scheduled are 0,".into());
        steps.push("# and aof_last_bgrewrite_status is ok.".into());
    }
    if has(edits, "maxmemory-policy") {
        steps.push("# Writes now fail at the memory limit, so leave room below maxmemory.".into());
    }
    steps.push("# Then edit the file. No restart is needed.".into());
    steps
}

fn mysql(analysis: &Analysis, edits: &[&Edit]) -> Vec<String> {
    const DYNAMIC: [&str; 3] = ["innodb_flush_log_at_trx_commit", "sync_binlog", "default_storage_engine"];
    let client = analysis.product.id();
    let is_dynamic = |remedy: &Remedy| DYNAMIC.contains(&remedy.name);
    let set = |Remedy { name, value }| format!("{client} -e 'SET GLOBAL {name} = {value}'");
    let mut steps = vec!["# On every server:".to_owned()];
    steps.extend(edits.iter().map(|edit| edit.remedy).filter(is_dynamic).map(set));
    if has(edits, "default_storage_engine") {
        steps.push("# Convert each existing table with ALTER TABLE ... ENGINE = InnoDB.".into());
    }
    steps.push(match edits.iter().all(|edit| is_dynamic(&edit.remedy)) {
        true => "# Then make the edits above. No restart is needed.".into(),
        false => "# Restart the server with the edits above, and run `sync`.".into(),
    });
    steps
}

fn mongodb(edits: &[&Edit]) -> Vec<String> {
    let mut steps = Vec::from_iter(has(edits, "engine").then(|| "# Save the data with mongodump first.".to_owned()));
    steps.push("# Restart the server with the edits above.".into());
    if has(edits, "replSetName") {
        steps.push("# It refuses writes until the set exists, so then run:".into());
        steps.push("mongosh --eval 'rs.initiate()'".into());
    }
    steps
}

fn postgresql(edits: &[&Edit]) -> Vec<String> {
    const STANDBYS: &str = "synchronous_standby_names";
    const RELOAD: &str = "psql -c 'SELECT pg_reload_conf()'";
    let alter = |edit: &&Edit| format!("psql -c \"ALTER SYSTEM SET {} = '{}'\"", edit.remedy.name, edit.remedy.value);
    let (standbys, others): (Vec<&Edit>, Vec<&Edit>) = edits.iter().partition(|edit| edit.remedy.name == STANDBYS);
    let mut steps = vec!["# ALTER SYSTEM overrides the files, so it replaces the edits above.".to_owned()];
    if !others.is_empty() {
        steps.push("# On every server:".into());
        steps.extend(others.iter().map(alter));
        steps.push(if needs_restart(edits) { "# Restart the server." } else { RELOAD }.into());
        steps.extend(flush(edits));
    }
    if !standbys.is_empty() {
        steps.push("# Commits block while no standby streams, so first check that there are two.".into());
        steps.push("# `*` also matches backup and logical clients; if there are any, list names.".into());
        steps.push("psql -c 'SELECT application_name, state FROM pg_stat_replication'".into());
        steps.extend(standbys.iter().map(alter).chain([RELOAD.into()]));
    }
    steps
}

/// Whether PostgreSQL reads one of the settings only when it starts.
fn needs_restart(edits: &[&Edit]) -> bool {
    ["max_wal_senders", "wal_level", "data_sync_retry", "ignore_invalid_pages"].iter().any(|name| has(edits, name))
}

fn postgresql_restart(edits: &[&Edit]) -> Vec<String> {
    let standbys = has(edits, "synchronous_standby_names")
        .then_some("# Commits block while no standby streams, so start two first.");
    let comments = ["# The command line overrides ALTER SYSTEM, so make the edits above.", "# Restart the server."];
    standbys.into_iter().chain(comments).map(String::from).chain(flush(edits)).collect()
}

/// The new settings do not protect the data that was written under the old ones.
fn flush(edits: &[&Edit]) -> Option<String> {
    (has(edits, "fsync") || has(edits, "full_page_writes")).then(|| "psql -c CHECKPOINT && sync".into())
}

fn patroni(analysis: &Analysis, edits: &[&Edit]) -> Vec<String> {
    let is_dynamic = |edit: &&Edit| analysis.is_dynamic || edit.setting.starts_with("bootstrap.dcs.");
    let (dynamic, local): (Vec<&Edit>, Vec<&Edit>) = edits.iter().copied().partition(is_dynamic);
    let mut steps = Vec::new();
    if has(edits, "synchronous_mode_strict") {
        steps.push("# Commits block while no standby streams, so first check that there are two.".into());
        steps.push("patronictl list".into());
    }
    if !dynamic.is_empty() && !analysis.is_dynamic {
        steps.push("# A running cluster ignores bootstrap.dcs, so editing the file is not enough.".into());
    }
    for Edit { key, remedy: Remedy { name, value }, .. } in dynamic {
        let option = if key.starts_with(PARAMETER) { "--pg" } else { "--set" };
        steps.push(format!("patronictl edit-config {option} {name}={value}"));
    }
    if !local.is_empty() {
        steps.push("# Edit the file on every node. Then, with the cluster's scope:".into());
        steps.push("patronictl reload SCOPE".into());
    }
    if needs_restart(edits) {
        steps.push("# Restart PostgreSQL on one node at a time, with `patronictl restart`.".into());
    }
    if let Some(command) = flush(edits) {
        steps.extend(["# On every node:".into(), command]);
    }
    steps
}
