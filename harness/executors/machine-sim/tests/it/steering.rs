//! Runs that are paused, given further faults and rewound.

use std::ops::ControlFlow;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Fault, Grudge, LinkFault};
use duress_kv::paxos::Paxos;
use duress_machine_sim::{Execution, SimPlan, SimRun, Simulator, TimedFault, TypedNodes};
use duress_workload_api::Generator;

use crate::support::*;

const PAUSE: Duration = Duration::from_millis(400);
const NANOSECOND: Duration = Duration::from_nanos(1);

fn plan(seed: u64) -> SimPlan {
    let mut plan = SimPlan::new(3, 2, Duration::from_millis(1500), Seed(seed));
    plan.config.schedule = common_faults(&plan, Duration::from_millis(700), true);
    plan
}

/// A workload that lasts as long as [`plan`], even in a longer run.
fn load(seed: Seed) -> Box<dyn Generator> {
    registers(&plan(seed.0), 60)
}

fn unsteered(plan: &SimPlan) -> SimRun {
    paxos_cluster().run(plan, &paxos_config(plan.config.seed.0, 3), &mut *load(plan.config.seed))
}

fn steer(plan: &SimPlan, clones: bool, test: impl FnOnce(&mut Execution<'_>)) {
    let clone = clones.then_some(Paxos::clone as fn(&Paxos) -> Paxos);
    let mut nodes = TypedNodes::with_clone_fn(paxos_config(plan.config.seed.0, 3), Kv::logged(), clone);
    test(&mut Simulator::new().start(&mut nodes, plan, &|| load(plan.config.seed)));
}

/// Pauses at a step that has messages to send. Returns the time of that step, and of the event before it.
fn pause(execution: &mut Execution<'_>) -> (Duration, Duration) {
    let mut times = None;
    let ended = execution.resume(&mut |controls| {
        let sends = controls.steps().iter().any(|step| step.sent > 0);
        times = controls.main_time().zip(controls.interceptable_since());
        let is_due = times.is_some_and(|(now, since)| now >= PAUSE && since + NANOSECOND < now);
        if sends && is_due { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    assert!(ended.is_none());
    times.unwrap()
}

fn finish(execution: &mut Execution<'_>) -> SimRun {
    execution.resume(&mut |_| ControlFlow::Continue(())).unwrap()
}

#[test]
fn injected_faults_repeat_as_a_schedule_and_rewinding_undoes_them() {
    for (seed, clones) in (0..12).zip([true, false].into_iter().cycle()) {
        let (plan, mut scheduled) = (plan(seed), plan(seed));
        let original = unsteered(&plan);
        steer(&plan, clones, |execution| {
            let (now, _) = pause(execution);
            execution.save();
            // The cut starts before the step, so it catches the step's messages, and is healed early.
            let cut = Fault::links(
                Grudge::Links {
                    links: vec![("n1".into(), "n2".into()), ("n2".into(), "n3".into()), ("n1".into(), "n3".into())],
                    one_way: false,
                },
                LinkFault::Cut,
            );
            let cut = TimedFault::new(100, now - NANOSECOND, Duration::from_secs(9), cut);
            execution.control(&mut |controls| {
                controls.inject(cut.clone());
                controls.heal(cut.number, cut.at + PAUSE);
            });
            let steered = finish(execution);
            scheduled.config.schedule.push(TimedFault { duration: PAUSE, ..cut });
            scheduled.config.schedule.sort_by_key(|timed| timed.at);
            assert!(steered.events == unsteered(&scheduled).events, "seed {seed}");
            assert!(steered.events != original.events, "seed {seed}");

            execution.rewind(steered);
            let rewound = finish(execution);
            assert!(rewound.events == original.events && rewound.trace_hash == original.trace_hash, "seed {seed}");
        });
    }
}

#[test]
fn a_finished_workload_waits_for_an_injected_fault_on_request() {
    let plan = SimPlan::new(3, 2, Duration::from_secs(20), Seed(1));
    let links = Grudge::Links { links: vec![("n1".into(), "n2".into())], one_way: false };
    let cut = TimedFault::new(100, Duration::from_secs(19), PAUSE, Fault::links(links, LinkFault::Cut));
    let mut scheduled = plan.clone();
    (scheduled.config.schedule, scheduled.config.min_time) = (vec![cut.clone()], cut.at);
    for extends in [true, false] {
        steer(&plan, true, |execution| {
            let mut is_injected = false;
            let mut due = None;
            let steered = execution.resume(&mut |controls| {
                if controls.main_time().is_some() && !std::mem::replace(&mut is_injected, true) {
                    controls.inject(cut.clone());
                    controls.extend_min_time(if extends { cut.at } else { Duration::ZERO });
                }
                due = due.or(controls.due(cut.number));
                ControlFlow::Continue(())
            });
            assert_eq!(steered.unwrap().events == unsteered(&scheduled).events, extends);
            assert_eq!(due, extends.then_some(cut.end()));
        });
    }
}
