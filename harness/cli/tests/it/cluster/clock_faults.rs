//! Clock faults on real clusters: their effect on protocols, and their evidence.

use duress_testkit::requires;

use crate::support::real;

/// Every kind, on nodes and on a client host, some of them overlapping; and a node that is
/// restarted while its clock is wrong.
const EVERY_KIND: &str = "faults=[
    {at: 500ms, duration: 4s, clock-jump: {hosts: n1, by: 60s}},
    {at: 1s, duration: 500ms, kill: n1},
    {at: 3s, duration: 1s, clock-jump: {hosts: n1, by: -1s}},
    {at: 500ms, duration: 2s, clock-rate: {hosts: n2, by: 1.5x, clocks: all}},
    {at: 1500ms, duration: 500ms, clock-freeze: {hosts: n2, clocks: monotonic}},
    {at: 2s, duration: 1s, clock-strobe: {hosts: n3, by: -200ms, every: 10ms}},
    {at: 3s, duration: 1s, clock-rate: {hosts: c1, by: -500ppm, clocks: monotonic}}]";

#[requires("userns")]
#[test]
fn clock_faults_are_verified_and_survive_restarts() {
    let run = real("--duration 5s --rate 300 --nodes 3").set(&EVERY_KIND.replace('\n', "")).valid("faults-proven");
    // The second jump adds to the first, which was injected before the node restarted.
    let mut offsets = run.history.iter().filter_map(|event| event["measured"]["n1_wall_ahead_ms"].as_f64());
    assert!(offsets.any(|offset| (offset - 59_000.0).abs() < 0.1));
}

/// The clock is watched for at least 30 ms after each jump, and meanwhile the heal of the previous one moves it back.
#[requires("userns")]
#[test]
fn a_jump_is_verified_while_another_on_its_host_heals() {
    let jumps =
        (1..=5).map(|nth| format!("{{at: {}ms, duration: 520ms, clock-jump: {{hosts: n1, by: {nth}s}}}}", nth * 500));
    let faults = format!("faults=[{}]", jumps.collect::<Vec<_>>().join(", "));
    real("--duration 4s --rate 300 --nodes 3").set(&faults).valid("faults-proven");
}

/// A client host does not read the wall clock. Skewing it has no effect, so the run proves nothing.
#[requires("userns")]
#[test]
fn a_fault_on_a_clock_that_is_never_read_makes_the_verdict_unknown() {
    real("--duration 2s --rate 100 --nodes 3 --seed 1")
        .set("faults=[{at: 500ms, duration: 1s, clock-jump: {hosts: c1, by: 1s}}]")
        .unknown("faults-proven")
        .prints("no process of c1 read the wall clock");
}

/// Each kind reaches the protocol of a real node. The top-level `examples` module simulates the safe variants.
#[requires("userns")]
#[test]
fn clock_faults_break_the_examples_that_trust_clocks() {
    for (example, checker) in [
        ("lease-clock-jump.yaml --duration 4s --set faults.0.at=500ms", "linearizable"),
        ("lease-suspend.yaml --duration 5s --set faults.0.at=500ms", "linearizable"),
        ("quorum-wall-clock.yaml --duration 2s --set faults.0.at=300ms --set faults.0.duration=1s", "linearizable"),
        ("lock-clock-drift.yaml --duration 5s --set faults.0.at=0s", "mutual-exclusion"),
    ] {
        // An operation must fall into the interval in which two nodes disagree about the time.
        real(&format!("examples/{example} --seed 1")).racy().invalid(checker);
    }
}
