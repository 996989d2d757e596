//! Scenarios, `hunt` and `replay`.

use std::time::Duration;

use duress::{HuntOptions, Plugins, ReplayOptions, Search, Verdict};

use crate::assert_usage_error;
use crate::register::{OPAQUE_TARGETS, TARGETS, scenario, short_hunt};

#[test]
fn a_correct_target_is_valid() {
    let hunt = duress::hunt(&scenario("none"), &short_hunt()).unwrap();
    assert_eq!(hunt.verdict, Verdict::Valid, "{hunt}");
    assert_eq!((hunt.stats.clean, hunt.stats.nondeterminism, hunt.directory), (5, None, None));
}

#[test]
fn a_violation_is_shrunk_and_replayed_without_files() {
    let hunt = duress::hunt(&scenario("lost-writes"), &short_hunt()).unwrap();
    let [finding] = &hunt.findings[..] else { panic!("{hunt}") };
    assert_eq!((hunt.verdict, finding.property.name()), (Verdict::Invalid, "linearizable"));
    assert!(finding.repeatable && finding.path.is_none());
    assert!(finding.after.operations < finding.before.operations, "{hunt}");
    assert!(hunt.to_string().contains(&finding.counterexample[0]), "{hunt}");

    let options = ReplayOptions { times: 2, trace: true, ..ReplayOptions::default() };
    let replay = duress::replay(TARGETS, &finding.repro(), &options).unwrap();
    assert_eq!(replay.verdict, Verdict::Invalid, "{replay}");
    assert!(replay.same_run && replay.still_occurs && !replay.trace.is_empty(), "{replay}");
    assert_eq!(replay.history, finding.history());
    assert_usage_error(duress::replay(Plugins::default(), &finding.repro(), &options), "registers");
}

#[test]
fn a_stored_repro_stops_failing_after_a_fix() {
    let out = tempfile::tempdir().unwrap();
    let options = HuntOptions { out: Some(out.path().into()), ..short_hunt() };
    let hunt = duress::hunt(&scenario("lost-writes"), &options).unwrap();
    let path = hunt.findings[0].path.as_ref().unwrap();
    let options = ReplayOptions { search: Duration::from_millis(10), ..ReplayOptions::default() };
    let replay = || duress::replay(TARGETS, &duress::read_repro(TARGETS, path).unwrap(), &options).unwrap();
    assert!(replay().same_run);

    std::fs::write(path, std::fs::read_to_string(path).unwrap().replace("lost-writes", "none")).unwrap();
    let fixed = replay();
    assert_eq!((fixed.verdict, fixed.still_occurs, fixed.search.is_some()), (Verdict::Unknown, false, true), "{fixed}");
}

#[test]
fn a_guided_hunt_counts_marks_with_and_without_snapshots() {
    let options = HuntOptions { search: Some(Search::Guided), seeds: Some(150), ..short_hunt() };
    let [cloned, repeated] = [TARGETS, OPAQUE_TARGETS].map(|targets| {
        duress::hunt(&duress::scenario(targets).faults(&["pause", "kill"]).set("workload.rate", 20), &options).unwrap()
    });
    let reached = cloned.stats.marks.iter().map(|(name, count)| (name.as_str(), *count > 0));
    assert_eq!(Vec::from_iter(reached), [("dead code", false), ("full", false), ("overwrite", true)], "{cloned}");
    assert_eq!(
        (cloned.stats.runs, cloned.stats.marks, cloned.stats.events),
        (150, repeated.stats.marks, repeated.stats.events)
    );
}

#[test]
fn regression_seeds_run_first() {
    let seeds = tempfile::tempdir().unwrap();
    let options = HuntOptions { regressions: Some(seeds.path().into()), shrink: Duration::ZERO, ..short_hunt() };
    let failing_seed = |first| duress::hunt(&scenario("lost-writes").seed(first), &options).unwrap().findings[0].seed;
    assert_eq!(failing_seed(1_000), failing_seed(1));
}

#[test]
fn concurrent_hunts_keep_their_own_plugins() {
    let hunt = |targets| {
        let plugins = Plugins { targets: &[targets], ..Plugins::default() };
        duress::hunt(&duress::scenario(plugins).faults(&["adversary"]).set("workload.rate", 50), &short_hunt())
    };
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(hunt(TARGETS).unwrap().verdict, Verdict::Valid));
        scope.spawn(|| assert_usage_error(hunt(OPAQUE_TARGETS), "without_model_checking"));
    });
}

#[test]
fn setters_override_yaml() {
    let yaml = duress::scenario(TARGETS).yaml("target: {kind: registers, nodes: 2}\nseed: 9\nduration: 4s");
    let scenario = yaml.nodes(3).time(Duration::from_millis(1_500)).faults(&[]).build().unwrap();
    assert_eq!((scenario.target.nodes(), scenario.seed, scenario.duration.as_millis()), (3, Some(9), 1_500));
    assert_eq!(duress::scenario(TARGETS).build().unwrap().seed, Some(1));
}

#[test]
fn invalid_input_is_a_usage_error() {
    let also = |kind: &str| HuntOptions { also: Some(vec![kind.into()]), ..short_hunt() };
    for (scenario, options, expected) in [
        (scenario("typo"), short_hunt(), "typo"),
        (scenario("none").file("missing.yaml"), short_hunt(), "missing.yaml"),
        (scenario("none"), also("flood"), "flood"),
        (scenario("none"), HuntOptions::seeds(0), "at least 1"),
        (scenario("none"), HuntOptions { regressions: Some("missing".into()), ..short_hunt() }, "missing"),
        (duress::scenario(OPAQUE_TARGETS), also("adversary"), "without_model_checking"),
        (duress::scenario(Plugins::default()), short_hunt(), "no target"),
    ] {
        assert_usage_error(duress::hunt(&scenario, &options), expected);
    }
}
