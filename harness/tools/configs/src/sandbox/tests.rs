//! Tests of the generated targets. No server runs here.

use std::path::Path;

use super::*;
use crate::Product::{Etcd, Patroni, PostgreSql, Redis, Sentinel, ZooKeeper};

fn deployed(product: Product, text: &str) -> Result<Deployment, DeployError> {
    let directory = tempfile::tempdir().unwrap();
    for program in "etcd postgres initdb pg_basebackup psql java patroni patronictl redis-cli redis-server".split(' ') {
        std::fs::write(directory.path().join(program), "").unwrap();
    }
    let programs = Programs {
        directories: vec![directory.path().into()],
        zookeeper_home: Some(directory.path().into()),
        hidden_variables: vec!["PATRONI_POSTGRESQL_DATA_DIR".into()],
    };
    let analysis = crate::analyze(product, Path::new("file"), text.as_bytes()).unwrap();
    assert!(!analysis.rejected(), "{:?}", analysis.findings);
    deploy(&analysis, None, &programs)
}

/// Checks that each line with `CANARY` is listed as an override and leaves no trace, and that `kept` is generated.
fn check(product: Product, text: &str, kept: &[&str]) {
    let deployment = deployed(product, text).unwrap();
    assert!(!format!("{deployment:?}").contains("CANARY"), "{deployment:#?}");
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| line.contains("CANARY")) {
        let mut locations = deployment.overrides.iter().filter_map(|one| one.location.as_ref());
        assert!(locations.any(|at| at.line == number), "not listed: {line}");
    }
    let files = deployment.target["files"].as_object().into_iter().flatten().filter_map(|(_, text)| text.as_str());
    let generated = files.collect::<String>() + &deployment.target["command"].to_string();
    for expected in kept {
        assert!(generated.contains(expected), "{expected} is missing from {generated}");
    }
}

fn canaries(names: &str, separator: &str) -> String {
    names.split(' ').map(|name| [name, separator, "CANARY\n"].concat()).collect()
}

#[test]
fn redis_keeps_only_harmless_directives() {
    let names = "dir logfile pidfile unixsocket aclfile dbfilename appenddirname loadmodule requirepass masterauth user \
                 bind tls-key-file cluster-config-file module.option";
    let text = canaries(names, " ") + "slaveof CANARY 1\nsave 9 1\nsave 3 5\nproc-title-template \"{port}\\ndir /\"\n";
    check(Redis, &text, &["save 9 1\nsave 3 5\n", r#"template "\x7bport\x7d\x0adir /""#]);
    let text = "sentinel resolve-hostnames yes\nsentinel monitor m CANARY 1 3\nsentinel auth-pass m CANARY\n\
                sentinel notification-script m CANARY\nSENTINEL client-reconfig-script m CANARY\n\
                sentinel known-replica m CANARY 1\nsentinel down-after-milliseconds m 700\ndir CANARY\n";
    check(Sentinel, text, &["monitor main {n1} 6379 3", "down-after-milliseconds main 700", "{n5}"]);
}

#[test]
fn postgresql_keeps_only_harmless_parameters() {
    let names = "data_directory hba_file external_pid_file archive_command archive_library restore_command \
                 recovery_end_command ssl_passphrase_command shared_preload_libraries jit_provider primary_conninfo \
                 log_directory stats_temp_directory unix_socket_directories cron.host";
    let text = canaries(names, " = ")
        + "fsync = off\ncluster_name = '{data}''{x'\nsynchronous_standby_names = 'any 1 (CANARY, b)'\n";
    check(PostgreSql, &text, &["fsync = 'off'", r"'\173data}''\173x'", "'ANY 1 (*)'"]);
}

#[test]
fn patroni_keeps_only_harmless_settings() {
    let text = r#"scope: CANARY
consul: {host: CANARY}
watchdog: {mode: required, device: CANARY}
log: {dir: CANARY}
bootstrap:
  method: CANARY
  post_init: CANARY
  dcs:
    ttl: 25
    postgresql: {use_pg_rewind: true, recovery_conf: {restore_command: CANARY}}
postgresql:
  bin_dir: CANARY
  config_dir: CANARY
  callbacks: {on_start: CANARY}
  create_replica_methods: [CANARY]
  parameters:
    Archive_Command: CANARY
    work_mem: "1\nCANARY"
    log_line_prefix: "{data}"
"#;
    let kept =
        ["    ttl: 25", "use_pg_rewind: true", r#""\x7bdata}""#, "watchdog:\n  mode: \"off\"", r#""-u","PATRONI_"#];
    check(Patroni, text, &kept);
    check(Patroni, "synchronous_mode: true\n", &["    synchronous_mode: true"]);
}

#[test]
fn etcd_and_zookeeper_keep_only_harmless_settings() {
    let text = canaries("name data-dir wal-dir discovery auth-token future-option", ": ")
        + "log-outputs: [CANARY]\npeer-transport-security: {key-file: CANARY}\npre-vote: yes\nsnapshot-count: 5\n";
    check(Etcd, &text, &["pre-vote: true", "snapshot-count: 5"]);
    check(Etcd, "ETCD_WAL_DIR=CANARY\nDAEMON_ARGS=--unsafe-no-fsync\n", &["ETCD_UNSAFE_NO_FSYNC=true"]);
    let text = canaries("dataDir dataLogDir authProvider.1 serverCnxnFactory ssl.keyStore.password", "=")
        + "initLimit=5\nsyncLimit=2\nforceSync=no\nsyncEnabled=false\n\
           server.2=CANARY:1:2\nserver.7=CANARY:1:2\nserver.10=CANARY:1:2:observer\n";
    check(ZooKeeper, &text, &["forceSync=no", "syncEnabled=false", "server.10={n3}:2888:3888:observer"]);
}

#[test]
fn unsupported_configurations_are_refused() {
    for (product, text, expected) in [
        (Redis, "cluster-enabled yes", "file:1: --run does not support cluster mode"),
        (Redis, "min-replicas-to-write 2000000000", "at most 9"),
        (Sentinel, "sentinel monitor a 127.0.0.1 1 2\nsentinel monitor b 127.0.0.1 2 2", "file:2: --run needs"),
        (Patroni, "ttl: 99999999999999", "at most 600 s"),
        (Patroni, "standby_cluster: {host: a}", "file:1: "),
        (PostgreSql, "synchronous_standby_names = 'a, b'\nmax_wal_senders = 1", "cannot connect"),
    ] {
        let error = deployed(product, text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
