//! Clock faults on real clusters: their effect on protocols, and their evidence.

use duress_testkit::requires;

use crate::support::{duress, finish, printed, real, share_machine};

/// Every kind, on nodes and on a client host, some of them overlapping; and a node that is
/// restarted while its clock is wrong.
const EVERY_KIND: &str = "faults=[
    {at: 500ms, lasts: 4s, clock-jump: {who: n1, by: 60s}},
    {at: 1s, lasts: 500ms, crash: n1},
    {at: 3s, lasts: 1s, clock-jump: {who: n1, by: -1s}},
    {at: 500ms, lasts: 2s, clock-rate: {who: n2, by: 1.5x, clocks: all}},
    {at: 1500ms, lasts: 500ms, clock-freeze: {who: n2, clocks: monotonic}},
    {at: 2s, lasts: 1s, clock-strobe: {who: n3, by: -200ms, every: 10ms}},
    {at: 3s, lasts: 1s, clock-rate: {who: c1, by: -500ppm, clocks: monotonic}}]";

/// Returns the run's exit code, output and history.
fn every_kind() -> (Option<i32>, String, String) {
    let out = tempfile::tempdir().unwrap();
    let faults = EVERY_KIND.replace('\n', "");
    let mut command = duress(&["run", "--time", "5s", "--rate", "300", "--nodes", "3", "--set", &faults]);
    command.arg("--out").arg(out.path());
    let output = finish(command);
    let text = printed(&output);
    let run = std::fs::read_dir(out.path()).unwrap().next().unwrap().unwrap().path().join("latest");
    (output.status.code(), text, std::fs::read_to_string(run.join("history.jsonl")).unwrap())
}

#[requires("userns")]
#[test]
fn clock_faults_are_verified_and_survive_restarts() {
    let _machine = share_machine();
    let (code, output, history) = every_kind();
    assert_eq!(code, Some(0), "{output}");
    // The second jump adds to the first, which was injected before the node restarted.
    let evidence = history.lines().find(|line| line.contains("evidence") && line.contains("59000.000 ms"));
    assert!(evidence.is_some_and(|line| line.contains("\"n1_wall_ahead_ms\":59000.0")), "{output}");
}

/// A client host does not read the wall clock. Skewing it has no effect, so the run proves nothing.
#[requires("userns")]
#[test]
fn a_fault_on_a_clock_that_is_never_read_makes_the_verdict_unknown() {
    let _machine = share_machine();
    let out = tempfile::tempdir().unwrap();
    let faults = "faults=[{at: 500ms, lasts: 1s, clock-jump: {who: c1, by: 1s}}]";
    let mut command = duress(&["run", "--time", "3s", "--rate", "300", "--nodes", "3", "--seed", "1", "--set", faults]);
    command.arg("--out").arg(out.path());
    let output = finish(command);
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(text.contains("no process of c1 read the wall clock"), "{text}");
}

#[requires("userns")]
#[test]
fn a_clock_jump_breaks_a_lease_with_a_tight_drift_bound() {
    real("examples/lease-clock-jump.yaml --seed 1").invalid("linearizable");
    real("examples/lease-clock-jump.yaml --seed 1").set("target.max_clock_drift_ppm=900000").valid("linearizable");
}

#[requires("userns")]
#[test]
fn a_suspend_breaks_lease_reads_only() {
    real("examples/lease-suspend.yaml --seed 1").invalid("linearizable");
    real("examples/lease-suspend.yaml --seed 1").set("target.reads=log").valid("linearizable");
}

#[requires("userns")]
#[test]
fn skew_breaks_wall_clock_timestamps_only() {
    real("examples/quorum-wall-clock.yaml --seed 1").invalid("linearizable");
    real("examples/quorum-wall-clock.yaml --seed 1").set("target.timestamps=logical").valid("linearizable");
}

#[requires("userns")]
#[test]
fn drift_breaks_unfenced_locks_only() {
    real("examples/lock-clock-drift.yaml --seed 1").invalid("mutual-exclusion");
    real("examples/lock-clock-drift.yaml --seed 1").set("workload.fencing=true").valid("mutual-exclusion");
}
