//! The cases of seeds reach long times, small thresholds and skewed clocks, within the scenario's bounds.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_hunt::{Case, ExtraFaults, draw, implied, value_padding};
use duress_scenario::Scenario;

const SEEDS: usize = 600;

fn cases_with(text: &str, extras: fn(&Scenario) -> ExtraFaults) -> Vec<Case> {
    let scenario = Scenario::parse(text, "t", &[], &crate::repro::plugins()).unwrap();
    (0..SEEDS as u64).map(|seed| draw(&scenario, &extras(&scenario), Seed(seed))).collect()
}

fn cases(text: &str) -> Vec<Case> {
    cases_with(text, implied)
}

fn no_extras(_: &Scenario) -> ExtraFaults {
    ExtraFaults { kinds: Vec::new(), requested: true }
}

fn longest_fault(cases: &[Case]) -> Duration {
    cases.iter().flat_map(|case| &case.schedule).map(|timed| timed.duration).max().unwrap()
}

#[test]
fn a_few_runs_are_long_and_keep_the_limits_of_the_plan() {
    let all = cases_with("{target: paxos, duration: 30s}", no_extras);
    let long = all.iter().filter(|case| case.scenario.duration > Duration::from_secs(4)).count();
    assert!((SEEDS / 50..SEEDS / 8).contains(&long) && longest_fault(&all) > Duration::from_secs(20), "{long}");
    for Case { scenario, schedule, .. } in &all {
        assert!(
            scenario.duration <= Duration::from_secs(30)
                && schedule.iter().all(|timed| timed.end() <= scenario.duration)
        );
        assert!(schedule.windows(2).all(|pair| pair[0].end() <= pair[1].at), "{schedule:?}");
    }
    let limited = cases_with("{target: paxos, duration: 30s, faults: {kinds: [pause], duration: 1s}}", no_extras);
    assert!(longest_fault(&limited) < Duration::from_secs(5));
}

#[test]
fn thresholds_and_value_sizes_vary_in_some_runs_unless_they_are_set() {
    let varied = |text: &str| {
        let all = cases(text);
        let is_small = |case: &&Case| case.scenario.target.options().integer("batch_entries") < 10;
        [
            all.iter().filter(is_small).count(),
            all.iter().filter(|case| value_padding(&case.scenario.target) > 1).count(),
        ]
    };
    assert!(varied("{target: paxos}").iter().all(|count| (SEEDS / 10..SEEDS / 4).contains(count)));
    assert_eq!(varied("{target: {kind: paxos, batch_entries: 100, value_padding: 1}}"), [0, 0]);
}

#[test]
fn wall_clocks_use_the_tolerance_of_the_target_and_no_more() {
    let mut widest = Duration::ZERO;
    for case in cases("{target: paxos, workload: lock}") {
        let drift = case.scenario.duration * case.clocks.drift_ppm / 1_000_000;
        let error = case.clocks.offset + drift + case.wall_clocks.map_or(Duration::ZERO, |wall| wall.offset);
        assert!(error * 2 <= case.scenario.target.options().duration("max_clock_offset"), "{case:?}");
        widest = widest.max(error);
    }
    assert!(widest > Duration::from_millis(500), "{widest:?}");
    for exact in [
        cases("{target: {kind: quorum, timestamps: wall}}"),
        cases("{target: paxos, faults: none}"),
        cases("{target: paxos, faults: [clock-jump]}"),
        cases_with("{target: paxos}", no_extras),
    ] {
        assert!(exact.iter().all(|case| case.wall_clocks.is_none()), "{:?}", exact[0].scenario);
    }
}
