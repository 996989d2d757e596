//! A valid verdict covers only what was examined, and a misconfigured scenario is reported as such.

use duress_checker_api::{Report, Results, Verdict};
use duress_testkit::requires;
use tempfile::TempDir;

use crate::support::{duress, finish, printed, share_machine};

const REDIS: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no", --save, ""]
  port: 6379
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, rate: 100, concurrency: 2}
duration: 1s
faults: none
"#;

/// A finished command on the Redis scenario.
struct Finished {
    code: Option<i32>,
    output: String,
    folder: TempDir,
}

impl Finished {
    #[track_caller]
    fn report(&self, checker: &str) -> Report {
        let stored = std::fs::read_to_string(self.folder.path().join("redis/latest/results.json"));
        let results: Results = serde_json::from_str(&stored.expect(&self.output)).unwrap();
        results.reports.into_iter().find(|report| report.checker == checker).expect(&self.output)
    }

    #[track_caller]
    fn assert_verdict(&self, checker: &str, verdict: Verdict) {
        assert_eq!(self.report(checker).verdict, verdict, "{}", self.output);
    }

    #[track_caller]
    fn assert_error(&self, code: i32, parts: &[&str]) {
        assert_eq!(self.code, Some(code), "{}", self.output);
        for part in parts {
            assert!(self.output.contains(part), "{part:?} is missing from:\n{}", self.output);
        }
    }
}

/// Runs a command on the Redis scenario with these overrides.
fn on_redis(command: &str, overrides: &[&str]) -> Finished {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let scenario = folder.path().join("redis.yaml");
    std::fs::write(&scenario, REDIS).unwrap();
    let mut args = vec![command, scenario.to_str().unwrap(), "--runs-dir", folder.path().to_str().unwrap()];
    args.extend(overrides.iter().flat_map(|change| ["--set", change]));
    let output = finish(duress(&args));
    let text = printed(&output);
    Finished { code: output.status.code(), output: text, folder }
}

#[requires("userns", "redis-server")]
#[test]
fn the_loss_of_the_oldest_key_is_found() {
    // Each key is written once. The sidecar deletes the first one when it is long retired, and then finishes.
    let forget = r#"target.sidecars.forget.command=[sh, -c, 'until [ "$(redis-cli -h {address} exists r20)" = 1 ];
        do sleep 0.02; done; redis-cli -h {address} del r0']"#;
    let workload = "workload={kind: register, keys: 1, ops_per_key: 1, ops: 300, rate: 300, mix: {write: 1}}";
    let run = on_redis("run", &[forget, workload, "duration=60s"]);
    run.assert_verdict("linearizable", Verdict::Invalid);
    run.assert_verdict("node-ends", Verdict::Valid);
    assert_eq!(run.report("read-back").coverage[0].to_string(), "300 of 300 keys read back");
}

#[requires("userns", "redis-server")]
#[test]
fn two_masters_are_a_split_brain_unless_they_are_shards() {
    let role = r#"target.role.command=[sh, -c, "redis-cli -h {address} role | head -1 | tr a-z A-Z"]"#;
    let both = ["target.nodes=2", "workload.keys=1", "duration=3s", role];
    let run = on_redis("run", &both);
    run.assert_verdict("split-brain", Verdict::Invalid);
    let run = on_redis("run", &[&both[..], &["target.role.shards={a: n1, b: n2}"]].concat());
    run.assert_verdict("split-brain", Verdict::Valid);
}

#[requires("userns", "redis-server")]
#[test]
fn a_misspelled_update_is_not_valid() {
    let client = r#"target.client={redis: {append: "RPUSHH {key} {value}", read: "LRANGE {key} 0 -1"}}"#;
    let workload = "workload={kind: list-append, rate: 100}";
    on_redis("run", &[client, workload, "duration=10s"])
        .assert_error(255, &["request: RPUSHH", "Correct the Redis command"]);
    on_redis("run", &[client, workload, "target.client.self_test=false"]).assert_verdict("updates", Verdict::Unknown);
}

#[requires("userns", "redis-server")]
#[test]
fn a_final_check_warns_about_groups_that_it_does_not_compare() {
    let check = r"target.final_checks.sums.run={command: [echo, '{name} 7 kB'], match: '{name} (\d+) (kB|MB)'}";
    let run = on_redis("run", &["target.nodes=2", check]);
    run.assert_verdict("final-checks", Verdict::Valid);
    assert!(run.output.contains("only the first is compared"), "{}", run.output);
}

#[test]
fn a_fault_after_the_last_operation_is_still_injected() {
    let late = [
        "duration=2s",
        "workload.rate=0.6",
        "workload.concurrency=1",
        "faults=[{at: 1950ms, duration: 20ms, pause: n1}]",
    ];
    let folder = tempfile::tempdir().unwrap();
    let mut args =
        vec!["run", "--backend", "sim", "--seed", "1", "--json", "--runs-dir", folder.path().to_str().unwrap()];
    args.extend(late.iter().flat_map(|change| ["--set", change]));
    let output = finish(duress(&args));
    let run = std::fs::read_dir(folder.path()).unwrap().flatten().find(|entry| entry.path().is_dir()).unwrap().path();
    let results: Results = serde_json::from_slice(&std::fs::read(run.join("latest/results.json")).unwrap()).unwrap();
    assert!(results.reports.iter().any(|report| report.metrics.get("faults") == Some(&1.0)), "{output:?}");
}

#[requires("userns", "redis-server")]
#[test]
fn a_missing_sidecar_stops_the_run() {
    let run = on_redis("run", &["target.sidecars.typo.command=[no-such-program]"]);
    run.assert_error(254, &["the sidecar typo cannot start: no-such-program is not an executable"]);
}

#[requires("userns", "redis-server")]
#[test]
fn a_sidecar_that_crashes_is_a_finding_and_doctor_sees_it() {
    let crash = r#"target.sidecars.dies.command=[sh, -c, 'until [ "$(redis-cli -h {address} exists r0)" = 1 ];
        do sleep 0.02; done; kill -SEGV $$']"#;
    let run = on_redis("run", &[crash, "duration=2s"]);
    run.assert_verdict("node-ends", Verdict::Invalid);
    assert!(run.report("node-ends").summary.starts_with("The sidecar dies of n1 was killed by signal 11"));
    let doctor = on_redis("doctor", &[crash]);
    assert_ne!(doctor.code, Some(0), "{}", doctor.output);
    assert!(doctor.output.contains("The sidecar dies of n1"), "{}", doctor.output);
}

#[requires("userns", "redis-server")]
#[test]
fn a_sidecar_that_a_fault_kills_is_no_finding() {
    let faults = "faults=[{at: 100ms, duration: 100ms, kill: n1}]";
    let run = on_redis("run", &["target.sidecars.idle.command=[sleep, '1000']", faults]);
    run.assert_verdict("node-ends", Verdict::Valid);
}

#[requires("userns", "redis-server")]
#[test]
fn setup_gets_the_environment_and_its_failure_is_reported() {
    let setup = r#"target.setup=[{run: [sh, -c, 'echo "table $TABLE exists"; exit 3'], within: 1s}]"#;
    let run = on_redis("run", &[setup, "target.environment.TABLE=accounts"]);
    run.assert_error(254, &["the setup of n1 failed", "table accounts exists"]);
}

#[requires("userns", "redis-server")]
#[test]
fn a_client_that_gives_wrong_results_fails_its_self_test() {
    // This "cas" ignores the expected value.
    let blind_cas = "target.client.redis.cas=SET {key} {to}";
    let run = on_redis("run", &[blind_cas]);
    run.assert_error(255, &["a cas that expected another value was reported as successful", "-> ok 73"]);
    run.assert_error(255, &["the server has a bug", "request: SET selftest"]);
    let run = on_redis("run", &[blind_cas, "target.client.self_test=false"]);
    assert_ne!(run.code, Some(255), "{}", run.output);
    let run = on_redis("run", &["target.client.redis.read=STRLEN {key}"]);
    run.assert_error(255, &["a read after an acknowledged write returned 2, not 71"]);
}

/// A command that runs Redis in a shell, which stores its own process ID and handles SIGTERM with `on_term`.
fn wrapped_redis(on_term: &str) -> String {
    let redis = "redis-server --bind {address} --protected-mode no --appendonly yes";
    format!(r#"target.command=[sh, -c, 'echo $$ >../pid; trap "{on_term}" TERM; {redis} & wait']"#)
}

#[requires("userns", "redis-server")]
#[test]
fn a_stop_signal_explains_no_crash() {
    for (fault, on_term, verdict) in [
        ("upgrade: v2", "kill -SEGV $$", Verdict::Invalid),
        ("duration: 100ms, shutdown: n1", "kill -ABRT $$", Verdict::Invalid),
        ("upgrade: v2", "exit 3", Verdict::Valid),
    ] {
        let faults = format!("faults=[{{at: 100ms, {fault}}}]");
        on_redis("run", &[&wrapped_redis(on_term), "target.variants={v2: {}}", &faults])
            .assert_verdict("node-ends", verdict);
    }
}

#[requires("userns", "redis-server")]
#[test]
fn a_wipe_explains_only_an_early_and_deliberate_exit() {
    for (at, signal, verdict) in
        [(1, "ABRT", Verdict::Valid), (1, "SEGV", Verdict::Invalid), (5, "ABRT", Verdict::Invalid)]
    {
        let crash =
            format!("{{at: {at}s, run: {{on: n1, command: [sh, -c, 'kill -{signal} $(cat {{data}}/../pid)']}}}}");
        let faults = format!("faults=[{{at: 100ms, duration: 100ms, wipe: n1}}, {crash}]");
        let time = format!("time={at}300ms");
        on_redis("run", &[&wrapped_redis("exit"), &faults, &time]).assert_verdict("node-ends", verdict);
    }
}

#[requires("userns", "redis-server")]
#[test]
fn only_a_single_node_shares_its_tmp_with_the_clients() {
    let socket = format!("/tmp/duress-test-{}.sock", std::process::id());
    let server = format!("target.command=[redis-server, --bind, '{{address}}', --unixsocket, {socket}, --save, '']");
    let reply = r#"echo { \"type\": \"$type\" }"#;
    let script = format!("while read line; do [ -S {socket} ] && type=ok || type=fail; {reply}; done");
    let client = format!("target.client={{command: [sh, -c, '{script}'], self_test: false}}");
    let common = [&server, &client, "workload.mix={write: 1}", "target.ready.within=3s"];
    let several = on_redis("run", &[&common[..], &["target.nodes=2"]].concat());
    let single = on_redis("run", &common);
    let _ = std::fs::remove_file(&socket);
    several.assert_error(254, &[&socket, "private /tmp"]);
    single.assert_verdict("stats", Verdict::Valid);
}

#[requires("userns", "redis-server")]
#[test]
fn unused_client_settings_are_warnings_unless_they_may_change_the_test() {
    let run = on_redis("run", &["target.client.environment.LOG=debug", "target.client.redis.flush=FLUSHALL"]);
    run.assert_error(0, &["warning: target.client.environment", "warning: target.client.redis.flush"]);
    on_redis("run", &["target.client.redis.comit=EXEC"]).assert_error(255, &["no workload has this operation"]);
}
