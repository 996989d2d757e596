//! Disk faults in virtual time.

use std::fs;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, assert_verdict, finish, printed, root};

const ALWAYS: &str = "target.environment.FSYNC=always";

/// Simulates the Redis example, and checks the exit code and the verdict on lost writes.
fn simulate(workspace: &Workspace, settings: &[&str], verdict: &str) -> Value {
    fs::copy(root().join("examples/systems/redis-power-loss.yaml"), workspace.path("redis.yaml")).unwrap();
    let mut command = workspace.command("run redis.yaml --backend sim --json --rate 10 --seed 1");
    command.args(settings.iter().flat_map(|setting| ["--set", setting]));
    let output = finish(command);
    assert_eq!(output.status.code(), Some((verdict == "invalid").into()), "{}", printed(&output));
    let run: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_verdict(&run["results"], "set-replicas", verdict);
    run
}

fn assert_repeats(workspace: &Workspace, settings: &[&str], verdict: &str) {
    let hash = || simulate(workspace, settings, verdict)["simulation"]["trace_hash"].as_str().unwrap().to_owned();
    assert_eq!(hash(), hash());
}

#[requires("userns", "fuse", "redis-server")]
#[test]
fn redis_loses_writes_in_a_power_loss_unless_it_always_syncs() {
    let workspace = Workspace::new();
    simulate(&workspace, &[], "invalid");
    simulate(&workspace, &[ALWAYS], "valid");
}

/// A fault that is not verified would make the run unknown.
#[requires("userns", "fuse", "redis-server")]
#[test]
fn disk_faults_take_effect_and_repeat() {
    let faults = "faults=[{at: 200ms, duration: 600ms, slow-disk: {hosts: n1, by: 10s}}, \
                  {at: 1s, duration: 400ms, full-disk: n1}, {at: 2s, duration: 400ms, read-error: n1}, \
                  {at: 2100ms, duration: 50ms, kill: n1}, \
                  {at: 3s, duration: 400ms, power-loss: {hosts: n1, torn: true}}]";
    assert_repeats(&Workspace::new(), &[ALWAYS, faults], "valid");
}
