//! `validate`, `--matrix` and `compare` on real servers.

use duress_testkit::requires;
use serde_json::{Value, json};

use crate::support::{Workspace, assert_matches_schema, share_machine};

/// The result of each guarantee that was tested.
fn results(output: &Value) -> Value {
    assert_matches_schema(output);
    let tested = output["tested"].as_array().unwrap().iter().filter(|row| row["result"] != "untested");
    tested.map(|row| (row["name"].as_str().unwrap(), row["result"].clone())).collect()
}

#[requires("userns", "redis-server", "fuse")]
#[test]
fn redis_without_fsync_survives_a_crash_but_not_a_power_loss() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let production = workspace.path("production");
    std::fs::create_dir(&production).unwrap();
    let paths = format!("dir {0}\nlogfile {0}/log\npidfile {0}/pid\n", production.display());
    let settings = "appendonly yes\nappendfsync no\ndaemonize yes\nproc-title-template \"{title} {port}\"\n";
    workspace.write("redis.conf", &format!("{settings}{paths}requirepass hunter2\n"));
    let (code, output) = workspace.run("validate --run redis.conf --guarantee durability --rate 40 --json");
    assert_eq!((code, results(&output)), (1, json!({"crash": "held", "power-loss": "violated"})), "{output:#}");
    assert!(output["tested"][1]["writes_lost"].as_u64() > Some(0), "{output:#}");
    assert_eq!(output["tested"][1]["settings"][0]["place"], "redis.conf:2");
    assert_eq!(production.read_dir().unwrap().count(), 0);
    let scenario = workspace.read(&format!("{}/scenario.yaml", output["real_runs"][0]["directory"].as_str().unwrap()));
    assert!(scenario.contains("appendfsync no") && !format!("{scenario}{output}").contains("hunter2"), "{scenario}");
}

#[requires("userns", "redis-server", "ptrace")]
#[test]
fn a_simulated_loss_replays_and_the_patch_prevents_it() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("redis.conf", "save 3600 1\n");
    let (code, output) = workspace.run("validate --run redis.conf --backend sim --guarantee crash --rate 20 --json");
    assert_eq!((code, results(&output)), (1, json!({"crash": "violated"})), "{output:#}");
    assert_eq!(output["simulated"], true, "{output:#}");
    let test = &output["patch"]["test"];
    assert_eq!(test["tested"][0]["result"], "held", "{test:#}");
    assert!(test["write_latency"]["patched_ms"].as_f64() > test["write_latency"]["original_ms"].as_f64(), "{test:#}");
    let (_, replay) = output["tested"][0]["replay"].as_str().unwrap().split_once(' ').unwrap();
    assert_eq!(workspace.run(&format!("{replay} --json")).0, 1);
}

#[requires("userns", "etcd")]
#[test]
fn etcd_fails_over_without_loss() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let members = "default=http://localhost:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380";
    let compaction = "auto-compaction-mode: periodic\nauto-compaction-retention: 1h";
    workspace.write("etcd.conf.yml", &format!("initial-cluster: {members}\nelection-timeout: 600\n{compaction}\n"));
    let (code, output) =
        workspace.run("validate --run etcd.conf.yml --guarantee failover,availability --rate 15 --no-report --json");
    assert_eq!((code, results(&output)), (0, json!({"failover": "held", "availability": "held"})), "{output:#}");
    assert!(output["tested"][2]["failover_ms"].as_f64() > Some(300.0), "{output:#}");
}

#[requires("userns", "redis-server")]
#[test]
fn exec_targets_are_validated_and_compared_with_real_runs() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let scenario = r#"
target:
  kind: exec
  nodes: 1
  command: [sh, -c, "exec redis-server --protected-mode no --appendfsync no --appendonly $AOF"]
  environment: {AOF: "yes"}
  port: 6379
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, rate: 60, ops_per_key: 2}
duration: 2s
faults: [{at: 1s, duration: 200ms, kill: n1}]
"#;
    workspace.write("s.yaml", scenario);
    let (code, output) = workspace.run("validate s.yaml --matrix environment.AOF=yes|no --runs 1 --no-report --json");
    assert_matches_schema(&output);
    assert_eq!(json!([code, output["cells"][0]["safety"], output["cells"][1]["safety"]]), json!([0, "safe", "unsafe"]));
    let (code, output) = workspace.run("compare s.yaml --with target.environment.AOF=no --runs 2 --jobs 4 --json");
    assert_matches_schema(&output);
    assert_eq!(json!([code, output["a"]["violations"], output["b"]["violations"]]), json!([0, 0, 2]), "{output:#}");
}

#[requires("userns", "/usr/lib/postgresql/*/bin/initdb")]
#[test]
fn a_standby_that_keeps_exiting_ends_the_run_with_its_reason() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("a.conf", "max_connections = 50\n");
    workspace.write("b.conf", "max_connections = 20\n");
    let (code, output) = workspace.run("validate --run a.conf b.conf --guarantee crash --no-report --json");
    assert_eq!((code, results(&output)), (2, json!({"crash": "unknown"})), "{output:#}");
    let text = output.to_string();
    assert!(
        text.contains("n2 exited before it was ready") && text.contains("insufficient parameter settings"),
        "{output:#}"
    );
}

#[requires("userns", "redis-server")]
#[test]
fn a_former_primary_must_rejoin() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let settings = "monitor m 10.0.0.1 6379 2\nsentinel auth-pass m x\nsentinel down-after-milliseconds m 1000";
    // After a split vote, Sentinel waits for twice this timeout. The default would outlast the run.
    workspace.write("sentinel.conf", &format!("sentinel {settings}\nsentinel failover-timeout m 3000\n"));
    workspace.write("b.conf", "appendonly yes\nrequirepass x\nmasterauth x\nreplicaof 10.0.0.1 6379\n");
    for (login, result) in [("masterauth x", "held"), ("", "unknown")] {
        workspace.write("a.conf", &format!("appendonly yes\nrequirepass x\n{login}\n"));
        let options = "--guarantee availability --rate 10 --no-report --json";
        let (_, output) = workspace.run(&format!("validate --run a.conf b.conf sentinel.conf {options}"));
        assert_eq!(results(&output), json!({"availability": result}), "{output:#}");
        assert_eq!(output.to_string().contains("did not rejoin"), login.is_empty(), "{output:#}");
    }
}

#[requires("userns", "mariadbd", "fuse")]
#[test]
fn mariadb_needs_a_synced_binary_log() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("my.cnf", "[mariadb]\nlog_bin\n");
    let (code, output) = workspace.run("validate --run my.cnf --guarantee power-loss --rate 40 --no-report --json");
    assert_eq!((code, results(&output)), (1, json!({"power-loss": "violated"})), "{output:#}");
    assert_eq!(output["patch"]["test"]["tested"][0]["result"], "held", "{output:#}");
}

#[requires("userns", "mongod", "fuse")]
#[test]
fn a_standalone_mongodb_loses_its_last_writes() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.write("mongod.conf", "storage:\n  dbPath: /var/lib/mongodb\n");
    let (code, output) = workspace.run("validate --run mongod.conf --guarantee power-loss --no-report --json");
    assert_eq!(code, 1, "{output:#}");
    // The fault can come just after a periodic sync.
    assert!(["violated", "unsafe"].contains(&results(&output)["power-loss"].as_str().unwrap()), "{output:#}");
    assert_eq!(output["patch"]["test"]["tested"][0]["result"], "held", "{output:#}");
}

#[requires("userns")]
#[test]
fn a_script_decides_only_under_run_and_a_violation_needs_no_server() {
    let workspace = Workspace::new();
    let script = "if true; then mode=no; fi; exec redis-server --appendonly yes --appendfsync $$mode";
    let db = json!({"image": "redis:5", "entrypoint": ["sh", "-c", script], "volumes": ["data:/data"]});
    let project = json!({"services": {"db": db}, "volumes": {"data": {}}}).to_string();
    workspace.write("compose.yaml", &project.replace("mode=no", "mode=$$(echo no)"));
    assert!(workspace.text("validate compose.yaml", 2).contains("Add --run"));
    let output = workspace.text("validate --run compose.yaml", 1);
    assert!(output.contains("appendfsync is no") && output.contains("only the rules decide"), "{output}");
}
