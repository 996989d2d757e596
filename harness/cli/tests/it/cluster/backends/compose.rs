//! Compose files are run as the Compose specification defines them.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::time::Duration;

use duress_testkit::requires;
use serde_json::Value;

use super::docker::Engine;
use super::minimal_root;
use crate::support::{assert_verdict, duress, eventually, share_machine, transcript};

/// `setup` writes to a shared volume and completes. `db` starts after it. `seed` starts once `db` is healthy, and succeeds
/// only when its restart policy gives it a second attempt.
const PROJECT: &str = r#"
x-redis: &redis {image: local/redis}
services:
  setup:
    <<: *redis
    pull_policy: build
    build:
      context: ../root
      dockerfile_inline: "FROM scratch\nCOPY . /\nENV PATH=/usr/bin FROM_IMAGE=set\n"
    command: sh -c "echo certificate >/certs/ca"
    volumes: ["certs:/certs"]
  db:
    <<: *redis
    hostname: primary
    user: "999"
    read_only: true
    mem_limit: 512m
    ulimits: {nofile: 4321}
    sysctls: {net.core.somaxconn: 777}
    entrypoint: /start.sh
    command: --opt="a b" --save='' a\ b
    environment: [FROM_IMAGE, "GREETING=${GREETING:?}"]
    extra_hosts: ["extra:127.0.0.9"]
    networks: {default: {ipv4_address: 172.28.0.11, aliases: [store]}}
    ports: ["6379-6380:6379-6380"]
    tmpfs: /tmp
    volumes: ["certs:/certs:ro", "./data:/data", "./start.sh:/start.sh:ro"]
    secrets: [password]
    depends_on: {setup: {condition: service_completed_successfully}}
    post_start: [{command: sh -c ":>/tmp/hooked"}]
    healthcheck: {test: '[ -e /tmp/hooked ] && [ "$$GREETING" = hello ] && redis-cli -h $$(hostname) ping'}
  seed:
    <<: *redis
    restart: on-failure
    command: sh -c "[ -e /tried ] || { :>/tried; exit 1; }; redis-cli -h store incr seeded"
    depends_on: {db: {condition: service_healthy}}
  wipe: {<<: *redis, profiles: [maintenance], command: "false"}
volumes: {certs: }
secrets: {password: {environment: GREETING}}
"#;

/// Reports what the service sees, and becomes a Redis that syncs every write.
const START: &str = r#"#!/bin/sh
printf 'seen: <%s>\n' "$@" "$(hostname) $HOSTNAME $(id -u)" "$GREETING ${FROM_IMAGE-unset}" "$(ulimit -n)"
printf 'seen: <%s>\n' "$(cat /certs/ca /data/initial /run/secrets/password)" "$(cat /proc/sys/net/core/somaxconn)"
for name in extra primary; do set -- $(getent hosts $name); echo "seen: <$1>"; done
echo "seen: <$(cat /proc/mounts | while read -r _ path _ options _; do
    case $path in /|/certs|/data) printf '%s=%.2s ' $path $options; esac; done)>"
exec redis-server --bind 172.28.0.11 --protected-mode no --dir /data --appendonly yes --appendfsync always
"#;

const SCENARIO: &str = r#"
target:
  kind: compose
  file: app/compose.yaml
  within: 2m
  client: {timeout: 20s, redis: {read: "GET {key}", write: "SET {key} {value}"}}
  final_checks:
    context: {run: {command: [sh, -c, "echo $(id -u) $(cat /data/initial)"], match: ^999 copied$}, expect: success}
workload: {kind: register, rate: 50, concurrency: 2}
limits: {min_ok: 1}
duration: 2s
faults:
  - {at: 500ms, duration: 200ms, power-loss: n1}
  - {at: 500ms, duration: 200ms, kill: seed1}
"#;

fn write(path: &Path, text: &str, mode: u32) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

#[requires("userns", "fuse", "root", "dockerd", "docker", "redis-server")]
#[test]
fn a_project_starts_in_order_and_survives_faults_as_root() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    let engine = Engine::start(folder.path());
    minimal_root(&at("root"), &["redis-server", "redis-cli", "sh", "cat", "getent", "hostname", "id"]);
    symlink("usr/bin", at("root/bin")).unwrap();
    write(&at("app/compose.yaml"), PROJECT, 0o644);
    write(&at("app/.env"), "GREETING=hello\n", 0o644);
    write(&at("app/start.sh"), START, 0o755);
    write(&at("app/data/initial"), "copied\n", 0o644);
    fs::set_permissions(at("app/data"), fs::Permissions::from_mode(0o777)).unwrap();
    write(&at("project.yaml"), SCENARIO, 0o644);
    let duress = |args: &[&str]| {
        let mut command = duress(args);
        command.current_dir(folder.path()).env("DOCKER_HOST", &engine.socket);
        transcript(command)
    };
    let run = |more: &[&str]| duress(&[&["run", "-v", "project.yaml", "--backend", "docker"], more].concat());

    let (_, output) = run(&["--runs-dir", "runs"]);
    let stored = |name: &str| fs::read_to_string(at("runs/project/latest").join(name)).expect(&output);
    let results: Value = serde_json::from_str(&stored("results.json")).unwrap();
    for checker in ["linearizable", "faults-proven", "node-ends", "final-checks"] {
        assert_verdict(&results, checker, "valid");
    }
    let log = stored("nodes/n1/log");
    let seen: Vec<&str> = log.split("seen: <").skip(1).filter_map(|rest| Some(rest.split_once(">\n")?.0)).collect();
    let expected = [
        "--opt=a b",
        "--save=",
        "a b",
        "primary primary 999",
        "hello unset",
        "4321",
        "certificate\ncopied\nhello",
        "777",
        "127.0.0.9",
        "172.28.0.11",
        "/=ro /certs=ro /data=rw ",
    ];
    assert_eq!(seen, expected.repeat(2), "once for each start");
    let seed = stored("nodes/seed1/log");
    assert_eq!(seed.lines().filter(|line| !line.starts_with("duress: ")).collect::<Vec<_>>(), ["1"], "{seed}");
    assert_eq!(fs::read_dir(at("app/data")).unwrap().count(), 1, "the host's directory is not written to");

    // A job that fails is a failed start, not a verdict, and the service that waits for it doesn't hide it.
    write(&at("broken.yaml"), "services: {setup: {command: sh -c 'echo no entropy; exit 3'}}", 0o644);
    let (code, output) = run(&["--set", "target.overrides=[broken.yaml]", "--runs-dir", "failed"]);
    assert!(code == Some(254) && output.contains("setup1") && output.contains("no entropy"), "{code:?} {output}");

    // The stored run doesn't need the project's files, and the engine has nothing left.
    fs::remove_dir_all(at("app")).unwrap();
    assert_eq!(duress(&["check", "runs/project/latest"]).0, Some(0));
    let left = || engine.docker(&["ps", "--all", "--quiet"]).1 + &engine.docker(&["volume", "ls", "--quiet"]).1;
    eventually(Duration::from_secs(60), left, String::is_empty);
}
