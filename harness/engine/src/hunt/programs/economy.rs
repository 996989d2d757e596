//! Sizes the varied runs of simulated programs, which cost CPU time for each operation and each virtual second.
//!
//! The scenario's rate and duration are upper bounds. A run lasts a few failovers and has little load, so that most of
//! its cost goes to faults.

use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Kind, Plan};
use duress_hunt::Tuning;
use duress_scenario::{Heal, Limits, Load, Scenario, Step, StepAction};

use super::pin::whole_millis;

/// An idle cluster costs about as much as this many operations per second.
const IDLE_COST: f64 = 30.0;
/// The rate that stands for a workload without a limit.
const UNLIMITED_RATE: f64 = 2_000.0;
const BURST_OPERATIONS: f64 = 150.0;
/// The shortest main phase that a scenario can have.
const MIN_TIME: Duration = Duration::from_secs(1);

/// The scenario without the limits that describe only the load and faults as written.
pub(super) fn without_service_limits(scenario: &Scenario) -> Scenario {
    let mut scenario = scenario.clone();
    let limits = &mut scenario.limits;
    (limits.min_available, limits.max_latency, limits.max_messages) = (None, None, None);
    limits.min_ok = limits.min_ok.min(1);
    scenario
}

/// The scenario with the load of a seed, and [without its limits](without_service_limits).
pub(super) fn lighten(scenario: &Scenario, seed: Seed, tuning: &Tuning) -> Scenario {
    let mut scenario = without_service_limits(scenario);
    let decide = |topic: &str| seed.derive(topic).decide(&[0]);
    // The nodes outside the quorum are killed or isolated, so the scenario must allow both.
    let may_heal_quorum = scenario.target.quorum().is_some()
        && [Kind::Kill, Kind::Partition].iter().all(|kind| scenario.fault_kinds().contains(kind));
    let limits = &mut scenario.limits;
    if limits.heal.is_none() && may_heal_quorum && decide("heal").chance(tuning.quorum_share) {
        limits.heal = Some(Heal::Quorum);
        // The default is for a healed cluster. A quorum must first wait for its timeouts on the other nodes.
        if limits.recovery == Limits::default().recovery {
            limits.recovery *= 2;
        }
    }
    if is_separable(&scenario) && decide("solo").chance(tuning.solo_share) {
        scenario.workload = decide("workload").pick(&scenario.workload.parts()).cloned().unwrap_or(scenario.workload);
    }
    let workload = &mut scenario.workload;
    if workload.has_own_pace() || !scenario.steps.is_empty() {
        return scenario;
    }
    // With few operations, only few keys make a wrong result visible.
    let objects = decide("objects").pick(&[1, 2, 4, 8]).copied().unwrap_or(1);
    workload.object_counts().into_iter().for_each(|(name, count)| workload.set_clamped(name, count.min(objects)));
    let full = workload.rate().unwrap_or(UNLIMITED_RATE);
    let rate = decide("rate").log_uniform(tuning.min_rate.max(1.0), tuning.max_rate.max(1.0)).round().min(full);
    workload.set_rate(Some(rate));
    if full > 3.0 * rate && decide("burst").chance(tuning.burst_share) {
        let start = whole_millis(decide("burst start").between(Duration::ZERO, 3 * MIN_TIME));
        let end = start + whole_millis(Duration::from_secs_f64(BURST_OPERATIONS / full).min(MIN_TIME));
        let step = |(at, load)| Step { at, action: StepAction::Load(load) };
        scenario.steps = [(start, Load::Rate(full)), (end, Load::Start)].map(step).into();
    }
    scenario
}

/// The scenario with all of its workloads at a steady rate, which is typical of the varied runs.
pub(super) fn steady(scenario: &Scenario, tuning: &Tuning) -> Scenario {
    let mut scenario = without_service_limits(scenario);
    if scenario.steps.is_empty() {
        let full = scenario.workload.rate().unwrap_or(UNLIMITED_RATE);
        scenario.workload.set_rate(Some(tuning.min_rate.midpoint(tuning.max_rate).max(1.0).min(full)));
    }
    scenario
}

/// Whether there are several workloads, and each can run alone. Steps, checkers and faults on a lock's holder may need a
/// particular one.
pub(super) fn is_separable(Scenario { workload, steps, checkers, .. }: &Scenario) -> bool {
    workload.is_combined() && steps.is_empty() && checkers.is_none() && !workload.holds()
}

/// A guess at the target's failover time. The plan's faults are presumably long enough to cause one.
pub(super) fn guess_failover(plan: &Plan, seed: Seed) -> Duration {
    plan.duration.mul_f64(seed.derive("failover").decide(&[0]).log_uniform(0.12, 0.7))
}

/// The length of a run. Steps and workloads with their own pace need the time that the user gave them.
pub(super) fn length(scenario: &Scenario, failover: Duration, seed: Seed, tuning: &Tuning) -> Duration {
    let length = whole_millis(failover.mul_f64(
        seed.derive("length").decide(&[0]).log_uniform(tuning.min_length.max(1.0), tuning.max_length.max(1.0)),
    ));
    length.max(min_length(scenario)).min(scenario.duration)
}

pub(super) fn min_length(scenario: &Scenario) -> Duration {
    match () {
        () if !scenario.steps.is_empty() => scenario.duration,
        () if scenario.workload.has_own_pace() => whole_millis(scenario.duration / 2).max(MIN_TIME),
        () => MIN_TIME,
    }
}

/// The plan with faults that follow each other about as fast as the target can react. It keeps its overlap, and a plan
/// that must leave a majority keeps its pace, which may be the time that the target needs to recover.
pub(super) fn compress(mut plan: Plan, failover: Duration, seed: Seed) -> Plan {
    let decide = |topic| seed.derive("density").decide(&[topic]);
    if !plan.keep_majority {
        let interval = failover.mul_f64(decide(0).log_uniform(1.0, 4.0));
        plan.interval = whole_millis(interval).max(Duration::from_millis(100)).min(plan.interval);
        let longest = (plan.interval * plan.overlap).mul_f64(0.85).min(plan.duration);
        let share = if decide(1).chance(0.3) { decide(2).log_uniform(0.05, 1.0) } else { 1.0 };
        plan.duration = whole_millis(longest.mul_f64(share)).max(Duration::from_millis(10));
    }
    plan
}

/// The estimated cost of a run as written, in varied runs.
pub(super) fn relative_cost(scenario: &Scenario, plan: &Plan, tuning: &Tuning) -> f64 {
    let is_fixed = scenario.workload.has_own_pace() || !scenario.steps.is_empty();
    let rate = if is_fixed { 0.0 } else { scenario.workload.rate().unwrap_or(UNLIMITED_RATE) };
    let time = (plan.duration * 3).max(min_length(scenario)).min(scenario.duration);
    scenario.duration.div_duration_f64(time) * (IDLE_COST + rate) / (IDLE_COST + rate.min(tuning.max_rate / 2.0))
}
