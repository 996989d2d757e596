//! Large clusters, forged messages and options that contradict each other.

use duress::Verdict;
use duress_machine_sim::SimOutcome;

use super::{EXAMPLES, scenario, simulate};

/// A full mesh of this many nodes would take a million events to connect.
#[test]
fn the_largest_cluster_connects_on_demand_and_survives_a_restart() {
    let faults = "faults=[{at: 100ms, duration: 300ms, kill: n7}]";
    let simulated = simulate("chord", &format!("target.nodes=1024 duration=1s {faults}"), 1);
    assert_eq!(simulated.check().verdict, Verdict::Valid);
    assert!(simulated.run.stats.events < 400_000, "{:?}", simulated.run.stats);
}

#[test]
fn forged_messages_cause_no_panic_and_no_endless_run() {
    let faults = "faults=[{at: 0s, duration: 1s, byzantine: {hosts: all, share: 30%}}]";
    for (system, _) in EXAMPLES {
        let settings = format!("{faults} duration=1s workload.rate=100 limits.recovery=1s");
        let ended = simulate(system, &settings, 1).run.ended;
        assert!(!matches!(ended, SimOutcome::Panicked { .. } | SimOutcome::OutOfEvents), "{system}: {ended:?}");
    }
}

#[test]
fn contradictory_options_are_refused() {
    for (system, settings, message) in [
        ("directory", "target.resolution=recursive target.cache_time=1s", "has no cache"),
        ("can", "target.nodes=10", "use 9 nodes"),
        ("kademlia", "target.replicas=5", "exceeds target.bucket_size"),
        ("dynamo", "target.read_quorum=4", "exceeds target.replicas"),
        ("hash-ring", "target.spares=3", "too few for 2 replicas"),
        ("erasure", "target.code=xor target.parity_shards=2", "exactly one parity shard"),
        ("file-sharing", "target.ttl=3", "needs target.overlay: gnutella"),
        ("proof-of-work", "target.nodes=1024 target.attacker_power=0.1", "at most 1023 nodes"),
    ] {
        let error = scenario(system, settings, 1).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn workload_options_apply_to_the_first_supported_workload() {
    assert_eq!(scenario("gossip", "workload.rate=1", 1).unwrap().workload.kind(), "updates");
    let error = scenario("gossip", "workload.kind=register", 1).unwrap_err().to_string();
    assert!(error.contains("does not support"), "{error}");
}
