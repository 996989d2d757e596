//! The library functions that need a binary.

use std::time::Duration;

use duress::{CheckOptions, Error, HuntOptions, RunOptions, ScenarioBuilder, Verdict};
use duress_bundled::TARGETS;

use crate::support::{Workspace, binary_path};

fn scenario() -> ScenarioBuilder {
    duress::scenario(TARGETS)
        .target("paxos")
        .nodes(3)
        .faults(&[])
        .time(Duration::from_secs(1))
        .set("workload.rate", 100)
}

#[duress_testkit::requires("userns")]
#[test]
fn a_real_run_is_stored_only_on_request() {
    let run = duress::run(&scenario(), &RunOptions::new(binary_path())).unwrap();
    assert_eq!((run.verdict, &run.directory), (Verdict::Valid, &None), "{run}");

    let out = tempfile::tempdir().unwrap();
    let run = duress::run(&scenario(), &RunOptions { out: Some(out.path().into()), ..RunOptions::new(binary_path()) })
        .unwrap();
    let checked = duress::check_run(TARGETS, run.directory.unwrap(), &CheckOptions::default()).unwrap();
    assert_eq!(checked.verdict, Verdict::Valid, "{checked}");
}

#[test]
fn an_unknown_backend_is_a_usage_error() {
    let result =
        duress::run(&scenario(), &RunOptions { backend: Some("typo".into()), ..RunOptions::new(binary_path()) });
    assert!(matches!(&result, Err(Error::Usage(message)) if message.contains("typo")), "{result:?}");
}

#[duress_testkit::requires("x86_64", "userns", "redis-server")]
#[test]
fn a_program_is_hunted_replayed_and_bundled() {
    let workspace = Workspace::new();
    let scenario = duress::scenario(duress_process::TARGETS).yaml(VOLATILE_REDIS);
    let run =
        RunOptions { backend: Some("sim".into()), out: Some(workspace.path("runs")), ..RunOptions::new(binary_path()) };
    let hunt =
        duress::hunt_processes(&scenario, &HuntOptions { shrink: Duration::ZERO, ..HuntOptions::seeds(1) }, &run)
            .unwrap();
    assert_eq!((hunt.verdict, hunt.findings[0].signature.as_str()), (Verdict::Invalid, "lost"), "{hunt:?}");
    let replay = duress::replay_processes(hunt.findings[0].path.as_ref().unwrap(), 1, &run).unwrap();
    assert_eq!((replay.verdict, replay.same_run), (Verdict::Invalid, Some(true)), "{replay:?}");
    assert_eq!(workspace.run(&format!("bundle {} -o b.zip --json", hunt.directory.unwrap().display())).0, 0);
}

/// Redis without persistence loses its set when it is killed.
const VOLATILE_REDIS: &str = r#"
target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no", --save, ""]
  port: 6379
  client: {redis: {add: "SADD all {value}", read: SMEMBERS all, write: "SET {key} {value}"}}
workload: {kind: set, concurrency: 2, rate: 20}
duration: 1500ms
faults: [{at: 700ms, duration: 100ms, kill: n1}]
"#;
