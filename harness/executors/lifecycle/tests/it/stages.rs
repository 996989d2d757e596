//! The order of stages and phases.

use duress_core::history::Phase;
use duress_core::seed::Seed;
use duress_lifecycle::Milestone::*;
use duress_lifecycle::{Ending, Lifecycle, Milestone, Profile, Stage, Task};
use duress_scheduler::QuorumSplit;

use crate::{course, secs};

/// Reports one milestone per second. Returns the recorded phases, the tasks and the nodes outside a failed quorum.
fn drive(profile: Profile, milestones: &[Milestone]) -> (Vec<Phase>, Vec<Task>, String) {
    let course = course();
    let mut lifecycle = Lifecycle::new(&course, profile);
    let mut phases = Vec::new();
    let mut tasks = Vec::new();
    for (milestone, second) in milestones.iter().zip(0..) {
        if let Some(transition) = lifecycle.advance(milestone.clone(), secs(second)) {
            phases.extend(transition.phase);
            tasks.push(transition.task);
        }
    }
    (phases, tasks, lifecycle.outside_failed_quorum().join(" "))
}

fn healed_except_n2() -> Milestone {
    let drawn = QuorumSplit::draw(&course().nodes, &[], 3, Seed(0)).unwrap();
    let healed = ["n1", "n3", "n4"].map(Into::into).into();
    QuorumHealed(Box::new(QuorumSplit { healed, unavailable: vec!["n2".into()], ..drawn }))
}

#[test]
fn a_complete_run_is_the_same_in_both_profiles() {
    let milestones =
        [Serving, MainOver, healed_except_n2(), Serving, Healed, Drained, Serving, Converged, ReadBackOver];
    let timeout = secs(10);
    let tasks = vec![
        Task::RunWorkload,
        Task::Heal { quorum_first: true },
        Task::Probe { nodes: vec![0, 2], timeout },
        Task::HealRemaining,
        Task::Drain,
        Task::Probe { nodes: vec![0, 1, 2], timeout },
        Task::Converge { timeout },
        Task::ReadBack,
        Task::Finish(Ending::Complete { recovery: secs(2) }),
    ];
    let expected = (vec![Phase::Main, Phase::Recovery, Phase::Final, Phase::End], tasks, String::new());
    assert_eq!(drive(Profile::SIMULATED, &milestones), expected);
    assert_eq!(drive(Profile::REAL, &milestones), expected);
}

#[test]
fn timeouts_and_interruptions() {
    use Phase::{End, Final, Main, Recovery};
    let [never_served, unavailable, interrupted] =
        &[Ending::NeverServed, Ending::Unavailable, Ending::Interrupted].map(Task::Finish);
    let cases: &[(&[Milestone], &[Phase], &Task)] = &[
        (&[TimedOut(Stage::Boot)], &[End], never_served),
        (&[Interrupted], &[], interrupted),
        (&[Serving, ViolationFound], &[Main], &Task::Heal { quorum_first: false }),
        (&[Serving, Interrupted], &[Main], &Task::Heal { quorum_first: false }),
        (&[Serving, Interrupted, Healed, Drained], &[Main, Recovery], interrupted),
        (&[Serving, MainOver, healed_except_n2(), Interrupted, Healed, Drained], &[Main, Recovery], interrupted),
        (&[Serving, MainOver, Healed, Drained, TimedOut(Stage::Recovery)], &[Main, Recovery, End], unavailable),
        (&[Serving, MainOver, Healed, Drained, Serving, Interrupted], &[Main, Recovery, Final], interrupted),
        (
            &[Serving, MainOver, Healed, Drained, Serving, TimedOut(Stage::Converging)],
            &[Main, Recovery, Final],
            &Task::ReadBack,
        ),
    ];
    for (milestones, expected_phases, last_task) in cases {
        let (phases, tasks, away) = drive(Profile::REAL, milestones);
        assert_eq!((&phases[..], tasks.last(), &*away), (*expected_phases, Some(*last_task), ""), "{milestones:?}");
    }
}

#[test]
fn only_the_last_round_has_a_final_phase() {
    use Phase::{End, Final, Main, Recovery};
    let round = [MainOver, Healed, Drained, Serving];
    let cases: &[(&[&[Milestone]], &[Phase])] = &[
        (&[&round, &[Converged, Serving], &round, &[Converged]], &[Main, Recovery, Main, Recovery, Final, End]),
        (&[&round, &[Converged, ViolationFound]], &[Main, Recovery, Final, End]),
        (&[&round, &[TimedOut(Stage::Converging)]], &[Main, Recovery, Final, End]),
        (&[&[ViolationFound], &round[1..], &[Converged]], &[Main, Recovery, Final, End]),
        (
            &[&round, &[Converged, TimedOut(Stage::Checking)], &round[1..], &[Converged]],
            &[Main, Recovery, Recovery, Final, End],
        ),
    ];
    let course = course();
    for (parts, expected) in cases {
        let mut lifecycle = Lifecycle::new(&course, Profile::REAL).with_rounds(2);
        let milestones = [&[Serving][..], &parts.concat(), &[ReadBackOver]].concat();
        let phases = milestones.iter().filter_map(|one| lifecycle.advance(one.clone(), secs(1)).unwrap().phase);
        assert_eq!(Vec::from_iter(phases), *expected, "{milestones:?}");
    }
}

#[test]
fn stale_milestones_are_ignored() {
    let stale = [Serving, Serving, Healed, MainOver, MainOver, Healed, Drained, TimedOut(Stage::Boot), Drained];
    assert_eq!(drive(Profile::SIMULATED, &stale), drive(Profile::SIMULATED, &[Serving, MainOver, Healed, Drained]));
}

#[test]
fn only_real_runs_heal_after_a_failed_quorum() {
    let milestones = [Serving, MainOver, healed_except_n2(), TimedOut(Stage::Quorum), Healed, Drained];
    let unavailable = Task::Finish(Ending::Unavailable);
    let (_, tasks, away) = drive(Profile::SIMULATED, &milestones);
    assert_eq!((&tasks[3], &*away), (&unavailable, "n2"));
    let (_, tasks, away) = drive(Profile::REAL, &milestones);
    assert_eq!((&tasks[3..], &*away), (&[Task::HealRemaining, Task::Drain, unavailable][..], "n2"));
}

#[test]
fn an_idle_main_phase_lasts_at_least_its_minimum_time() {
    let course = course();
    for (profile, remaining) in [(Profile::REAL, Some(secs(15))), (Profile::SIMULATED, None)] {
        let mut lifecycle = Lifecycle::new(&course, profile);
        lifecycle.advance(Serving, secs(3));
        assert_eq!(lifecycle.remaining_when_idle(secs(8)), remaining);
        assert_eq!(lifecycle.remaining_when_idle(secs(23)), Some(secs(0)));
    }
}

#[test]
fn only_real_probes_back_off() {
    let millis = |profile: Profile| [0, 10, 500].map(|waited| profile.probe_backoff(secs(waited)).as_millis());
    assert_eq!(millis(Profile::REAL), [20, 100, 1000]);
    assert_eq!(millis(Profile::SIMULATED), [20, 20, 20]);
}
