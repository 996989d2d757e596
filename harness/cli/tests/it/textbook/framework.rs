//! The features of the `System` framework: model checking, the `adversary` fault and log compaction.

use duress::Verdict;

use super::hunts::run;
use super::{EXAMPLES, report, simulate};

#[test]
fn the_model_checker_separates_safe_and_broken_settings() {
    for (arguments, code) in [
        ("snapshot --nodes 2", 0),
        ("snapshot --nodes 2 --set target.record_channels=false", 1),
        ("chord --nodes 2", 0),
        ("kademlia --nodes 2 --set target.replicas=1", 0),
        ("kademlia --nodes 2 --set target.replicas=1 --crashes 1", 1),
        ("gfs --nodes 1 --set target.replicas=1 --crashes 1", 0),
        ("directory --nodes 2", 0),
        // Dynamo does not promise fresh reads, so there is nothing to check.
        ("dynamo", 255),
    ] {
        let (found, output) = run(&format!("model {arguments} --jobs 1 --time-limit 10m"));
        assert_eq!(found, Some(code), "{arguments}: {output}");
    }
}

#[test]
fn the_model_checker_warns_of_a_setting_that_it_does_not_use() {
    let (_, output) = run("model gfs --nodes 1 --set target.replicas=1 --set workload.keys=3");
    assert!(output.contains("--set workload.keys has no effect") && !output.contains("replicas has no"), "{output}");
}

#[test]
fn a_suggested_model_check_has_the_settings_of_the_run() {
    let suggestion = |arguments: &str| {
        let (_, output) =
            run(&format!("run --backend sim --faults none --duration 1s --concurrency 1 --seed 1 {arguments}"));
        assert!(output.contains("weak evidence"), "{output}");
        Some(format!("model {}", output.split_once("`duress model ")?.1.split_once('`')?.0))
    };
    for broken in
        ["--target ricart-agrawala --set target.merge_clocks=false", "--target quorum --set target.read_quorum=1"]
    {
        assert_eq!(run(&suggestion(broken).unwrap()).0, Some(1), "{broken}");
    }
    assert_eq!(suggestion("--target dynamo --set target.hand_over=false"), None);
}

#[test]
fn the_adversary_slows_a_store_down() {
    let successes = |faults| {
        let results = simulate("hash-ring", &format!("duration=2s workload.rate=1000 faults={faults}"), 1);
        assert_eq!(results.check().verdict, Verdict::Valid);
        results.run.events.len()
    };
    assert!(2 * successes("[{at: 0s, duration: 2s, adversary: {hosts: all, by: 50ms}}]") < successes("none"));
}

#[test]
fn compacted_logs_survive_the_default_faults() {
    let mut compacting = 0;
    for (system, _) in EXAMPLES
        .into_iter()
        .filter(|(system, _)| super::scenario(system, "", 1).unwrap().target.options().has("compact_after"))
    {
        let results = simulate(system, "target.compact_after=4 duration=12s", 1).check();
        assert_eq!(results.verdict, Verdict::Valid, "{system}: {results:?}");
        compacting += usize::from(report(&results, "stats").metrics.contains_key("measured.log-records.max"));
    }
    assert!(compacting >= 8, "{compacting}");
}
