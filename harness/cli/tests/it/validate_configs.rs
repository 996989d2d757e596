//! `duress validate` on configuration files: exit codes, output formats and options. The parsers and rules have their
//! own tests in `duress-configs`.

use std::process::Output;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{duress, finish, root};

const DURABLE_REDIS: &str = "appendonly yes\nappendfsync always\nrequirepass hunter2\n";
const PATRONI: &str = "scope: demo\nname: a\netcd3: {host: etcd}\nrestapi: {listen: '127.0.0.1:8008'}\npostgresql:
  {listen: '127.0.0.1:5432', data_dir: /data, authentication: {superuser: {username: a}, replication: {username: b}}}";

/// A temporary working directory with these files.
fn directory(files: &[(&str, &str)]) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).unwrap();
    }
    directory
}

fn validate(directory: &TempDir, arguments: &str) -> Output {
    let mut command = duress(&["validate"]);
    command.args(arguments.split(' ')).current_dir(directory.path());
    command.env_remove("GITHUB_ACTIONS").env_remove("GITHUB_WORKSPACE");
    finish(command)
}

/// The exit code, and the JSON result or error.
fn validate_json(directory: &TempDir, arguments: &str) -> (i32, Value) {
    let output = validate(directory, &format!("{arguments} --json"));
    let text = if output.stdout.is_empty() { &output.stderr } else { &output.stdout };
    (output.status.code().unwrap(), serde_json::from_slice(text).unwrap_or_else(|_| panic!("{output:?}")))
}

/// The status of each required guarantee.
fn required(result: &Value) -> Value {
    let guarantees = result["guarantees"].as_array().unwrap().iter().filter(|one| one["required"] == true);
    guarantees.map(|one| (one["name"].as_str().unwrap(), one["status"].clone())).collect()
}

#[test]
fn the_verdict_is_about_the_stated_guarantees() {
    let directory = directory(&[
        ("durable.conf", DURABLE_REDIS),
        ("local.conf", "synchronous_standby_names = 'ANY 1 (a, b)'\nsynchronous_commit = local\n"),
        ("patroni.yml", PATRONI),
        ("etcd.yml", "heartbeat-interval: 500\nelection-timeout: 1000\nauto-compaction-retention: 1h\n"),
        ("sentinel.conf", "sentinel monitor main 127.0.0.1 6379 2\n"),
        ("comments", "# appendonly yes\n"),
    ]);
    let schema = std::fs::read(root().join("docs/schema/output.json")).unwrap();
    let schema = jsonschema::validator_for(&serde_json::from_slice(&schema).unwrap()).unwrap();
    for (arguments, code, verdict, guarantees) in [
        ("durable.conf", 0, "valid", json!({ "durability": "provided" })),
        ("durable.conf --guarantee failover", 1, "invalid", json!({ "failover": "violated" })),
        ("local.conf", 1, "invalid", json!({ "durability": "provided", "failover": "violated" })),
        ("local.conf --guarantee durability", 0, "valid", json!({ "durability": "provided" })),
        ("sentinel.conf durable.conf", 1, "invalid", json!({ "durability": "provided", "failover": "violated" })),
        ("etcd.yml --run", 1, "invalid", json!({ "durability": "undetermined" })),
        ("patroni.yml", 2, "unknown", json!({ "durability": "provided", "failover": "undetermined" })),
        ("etcd.yml", 1, "invalid", json!({ "durability": "undetermined" })),
        ("comments --product valkey", 1, "invalid", json!({ "durability": "violated" })),
    ] {
        let (actual_code, result) = validate_json(&directory, arguments);
        assert_eq!(
            (actual_code, &result["verdict"], required(&result)),
            (code, &json!(verdict), guarantees),
            "{result:#}"
        );
        schema.validate(&result).unwrap();
        assert_eq!(validate(&directory, arguments).status.code(), Some(code), "{arguments}");
    }
}

#[test]
fn an_assumed_topology_is_part_of_the_verdict() {
    let node = |host| format!("synchronous_standby_names = '*'\nlisten_addresses = '{host}'\n");
    let directory = directory(&[("a.conf", &node("a")), ("b.conf", &node("b")), ("a2.conf", &node("a"))]);
    let (code, result) = validate_json(&directory, "a.conf");
    let assumption = result["assumption"].as_str().unwrap();
    assert!(code == 0 && result["summary"].as_str().unwrap().contains(assumption), "{result:#}");
    for (arguments, expected) in [("a.conf --guarantee durability", 0), ("a.conf b.conf", 0), ("a.conf a2.conf", 1)] {
        let (code, result) = validate_json(&directory, arguments);
        assert_eq!((code, &result["assumption"]), (expected, &Value::Null), "{result:#}");
    }
}

#[test]
fn unexamined_settings_are_listed_without_values_or_control_characters() {
    let directory = directory(&[("redis.conf", &format!("{DURABLE_REDIS}module.\u{1b}[2J 1\n"))]);
    let (_, result) = validate_json(&directory, "redis.conf");
    assert_eq!(result["unexamined"][0], json!({ "setting": "requirepass", "place": "redis.conf:3" }));
    assert_eq!(result["examined"].as_array().unwrap().len(), 2);
    let text = String::from_utf8(validate(&directory, "redis.conf").stdout).unwrap();
    assert!(text.contains("reported above: requirepass, module.") && !text.contains('\u{1b}'), "{text}");
    assert!(text.contains("No faults were injected") && text.contains("validate --run redis.conf"), "{text}");
    assert!(!text.contains("hunter2") && !result.to_string().contains("hunter2"));
}

#[test]
fn ci_reports_point_at_the_line_in_the_included_file() {
    let directory = directory(&[
        ("postgresql.conf", "synchronous_standby_names = '*'\ninclude 'tuning.conf'\n"),
        ("tuning.conf", "# speed\nfsync = off\n"),
    ]);
    let output = validate(&directory, "postgresql.conf --junit j.xml --sarif s.json --markdown m.md --no-report");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
    assert!(
        read("j.xml").contains(r#"<testsuites name="duress" tests="3" skipped="0" failures="1" errors="0""#),
        "{}",
        read("j.xml")
    );
    assert!(read("m.md").contains("tuning.conf:2: fsync is off"), "{}", read("m.md"));
    let sarif: Value = serde_json::from_str(&read("s.json")).unwrap();
    let [result] = &sarif["runs"][0]["results"].as_array().unwrap()[..] else { panic!("{sarif:#}") };
    assert_eq!(result["ruleId"], "duress/durability");
    assert_eq!(
        result["locations"][0]["physicalLocation"],
        json!({ "artifactLocation": { "uri": "tuning.conf" }, "region": { "startLine": 2 } })
    );
}

#[test]
fn inapplicable_options_and_unreadable_files_are_usage_errors() {
    let directory = directory(&[
        ("redis.conf", DURABLE_REDIS),
        ("cycle.conf", "appendonly yes\ninclude cycle.conf\n"),
        ("scenario.yaml", "target: paxos\n"),
        ("other.ini", "[section]\nkey = 1\n"),
    ]);
    for (arguments, expected) in [
        ("redis.conf --set a=1 --runs-dir runs --time-limit 1s", "--set cannot be used"),
        ("redis.conf --matrix a=1..2", "--matrix cannot be used"),
        ("scenario.yaml --guarantee durability", "need a configuration file"),
        ("scenario.yaml --run", "need a configuration file"),
        ("scenario.yaml --runs 3", "--runs applies only to real runs"),
        ("redis.conf --run --seed 1 --backend docker", "--backend cannot be used"),
        ("redis.conf --guarantee crash", "add --run"),
        ("redis.conf redis.conf", "a redis.conf and a sentinel.conf"),
        ("--product redis", "need a configuration file"),
        ("cycle.conf", "cycle.conf:2: cannot include cycle.conf: the includes form a cycle"),
        ("other.ini", "add --product"),
    ] {
        let (code, result) = validate_json(&directory, arguments);
        assert_eq!(code, 255, "{arguments}: {result}");
        assert!(result["error"]["message"].as_str().unwrap().contains(expected), "{arguments}: {result}");
    }
}

#[test]
fn options_that_only_tune_runs_are_a_warning() {
    let workspace = crate::support::Workspace::new();
    workspace.write("redis.conf", "appendonly yes\nappendfsync always\n");
    let output = crate::support::finish(workspace.command("validate redis.conf --seed 1 --runs-dir runs"));
    let printed = crate::support::printed(&output);
    assert_eq!(output.status.code(), workspace.run("validate redis.conf").0.into(), "{printed}");
    assert!(printed.contains("warning: ignoring --seed, --runs-dir"), "{printed}");
}

#[duress_testkit::requires("userns", "redis-server")]
#[test]
fn the_installed_server_decides_startup_without_the_users_paths() {
    let directory = directory(&[("refused.conf", &format!("{DURABLE_REDIS}dbfilename /var/lib/redis/dump.rdb\n"))]);
    for arguments in ["refused.conf", "refused.conf --run"] {
        let (code, result) = validate_json(&directory, arguments);
        let rule = &result["rules"][0];
        assert_eq!(
            (code, &rule["impact"], &rule["place"]),
            (1, &json!("rejected"), &json!("refused.conf:4")),
            "{result:#}"
        );
    }
    let paths = format!("{DURABLE_REDIS}logfile {0}/log\npidfile {0}/pid\ndir {0}\n", directory.path().display());
    std::fs::write(directory.path().join("paths.conf"), paths).unwrap();
    assert_eq!(validate_json(&directory, "paths.conf").1["startup_checked"], true);
    assert_eq!(directory.path().read_dir().unwrap().count(), 2);
    let mut command = duress(&["validate", "refused.conf", "--json"]);
    command.current_dir(directory.path()).env("PATH", directory.path());
    let result: Value = serde_json::from_slice(&finish(command).stdout).unwrap();
    assert!(result["summary"].as_str().unwrap().contains("Start-up was not checked"), "{result:#}");
}

#[test]
fn members_are_checked_against_each_other() {
    let directory = directory(&[
        ("primary.conf", "listen_addresses = '*'\nsynchronous_standby_names = '*'\n"),
        ("closed.conf", "synchronous_standby_names = '*'\n"),
        ("standby.conf", "include 'primary.conf'\nprimary_conninfo = 'host=db'\n"),
        ("small.conf", "include 'standby.conf'\nmax_connections = 50\n"),
    ]);
    for (arguments, expected) in
        [("primary.conf standby.conf", 0), ("primary.conf small.conf", 1), ("closed.conf standby.conf", 2)]
    {
        let (code, result) = validate_json(&directory, arguments);
        assert_eq!(code, expected, "{result:#}");
    }
}

#[duress_testkit::requires("git")]
#[test]
fn unrelated_services_get_their_own_verdicts_and_one_diff() {
    let project = "services:
  queue: {image: 'redis:7', volumes: ['./a:/data']}
  db: {image: 'postgres:17', volumes: ['./b:/var/lib/postgresql/data'], environment: {MODE: fast}}
";
    let directory = directory(&[("compose.yaml", project)]);
    let (code, result) = validate_json(&directory, "compose.yaml --patch a.diff");
    assert_eq!(
        (code, &result["deployments"][1]),
        (1, &json!({"name": "db", "product": "postgresql", "verdict": "unknown"}))
    );
    assert!(
        std::process::Command::new("git").args(["apply", "a.diff"]).current_dir(&directory).status().unwrap().success()
    );
    for (options, expected) in
        [("--server queue", 0), ("--server db", 2), ("--trust MODE", 0), ("--run", 255), ("--patch compose.yaml", 255)]
    {
        let (code, result) = validate_json(&directory, &format!("compose.yaml {options}"));
        assert_eq!(code, expected, "{options}: {result:#}");
    }
}

#[test]
fn services_that_were_not_examined_are_named() {
    let project = "services: {queue: {image: 'redis:7'}, broker: {image: 'rabbitmq:4'}, web: {build: .}}";
    let (_, result) = validate_json(&directory(&[("compose.yaml", project)]), "compose.yaml");
    assert_eq!(result["unexamined_services"], json!(["broker", "web"]), "{result:#}");
}

const REDIS_PROJECT: &str = "services:
  queue:
    image: redis:8.2
    command: redis-server --appendonly yes --appendfsync ${SYNC:-always} --maxmemory 1gb
    volumes: ['data:/data']
volumes: {data: {}}
";

#[test]
fn variables_and_several_files_are_read_as_compose_reads_them() {
    let limit = "services: {queue: {mem_limit: 512m}}";
    let directory = directory(&[("compose.yaml", REDIS_PROJECT), ("production.yaml", limit), (".env", "SYNC=always")]);
    assert_eq!(validate_json(&directory, "compose.yaml").0, 0);
    let (code, merged) = validate_json(&directory, "compose.yaml production.yaml");
    assert_eq!((code, required(&merged)), (1, json!({"durability": "provided", "availability": "violated"})));

    let mut command = duress(&["validate", "compose.yaml"]);
    command.current_dir(directory.path()).env("SYNC", "no");
    assert_eq!(finish(command).status.code(), Some(1));
}

#[test]
fn the_release_of_the_image_decides_and_is_named() {
    let valkey_only = REDIS_PROJECT.replace("--maxmemory 1gb", "--dual-channel-replication-enabled yes");
    let valkey = valkey_only.replace("redis:8.2", "valkey/valkey:8.1");
    let directory = directory(&[("redis.yaml", &valkey_only), ("valkey.yaml", &valkey)]);
    let (code, result) = validate_json(&directory, "redis.yaml");
    assert_eq!((code, &result["rules"][0]["impact"]), (1, &json!("rejected")));
    let (code, result) = validate_json(&directory, "valkey.yaml");
    assert_eq!((code, &result["releases"]), (0, &json!(["Valkey 8.1"])));
    assert_eq!(validate(&directory, "valkey.yaml --run").status.code(), Some(254));
}
