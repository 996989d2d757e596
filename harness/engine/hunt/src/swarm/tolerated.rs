//! Draws the faults that a target tolerates only one at a time.

use std::time::Duration;

use duress_fault::{Kind, Leeway, TimedFault};
use duress_scenario::{Scenario, Target};

use super::{Draw, EXTRA_NUMBERS, ms, round, topic};

/// The number of the fault that joins the default plan.
const ADDED_NUMBER: u64 = EXTRA_NUMBERS + 500;
const MAX_FAULTS: u64 = 3;

/// The faults of a synchronous target, and the length of their run, which is at most that of `scenario`.
pub(super) fn spaced(scenario: &Scenario, draw: &Draw) -> (Vec<TimedFault>, Duration) {
    let target = &scenario.target;
    let mut faults = Vec::new();
    let mut at = draw.log_uniform(topic::TOLERATED, 0, ms(20), ms(1_500)).min(scenario.duration / 4);
    let mut end = at;
    for number in 1..=1 + draw.decide(topic::TOLERATED, 1).below(MAX_FAULTS) {
        let Some(mut timed) = fault(target, number, at, draw).filter(|_| at < scenario.duration) else { break };
        timed.duration = timed.duration.min(scenario.duration - at);
        let spacing = target.time_to_next_fault(timed.duration);
        // Clients go on for a part of the recovery.
        end = round(draw.decide(topic::TOLERATED, 2).between(timed.end(), at + spacing)) + ms(100);
        at += spacing;
        faults.push(timed);
    }
    (faults, end.max(Duration::from_secs(1)).min(scenario.duration))
}

/// Whether a script leaves the target the time that it needs to recover between two faults. A faster script would not.
pub(super) fn relies_on_spacing(target: &Target, script: &[TimedFault]) -> bool {
    let tolerated = target.tolerated_faults();
    let faults = script.iter().filter(|timed| tolerated.iter().any(|(kind, _)| *kind == timed.fault.kind()));
    let recovered = faults.clone().map(|timed| timed.at + target.time_to_next_fault(timed.duration)).min();
    recovered.is_some_and(|recovered| faults.clone().any(|timed| timed.at >= recovered))
}

/// A fault for half of the runs of an asynchronous target. A second one could come before the first is repaired,
/// because the planned faults can delay the repair without limit.
pub(super) fn added(scenario: &Scenario, kinds: &[Kind], draw: &Draw) -> Option<TimedFault> {
    let at = round(draw.decide(topic::TOLERATED, 0).between(Duration::ZERO, scenario.duration * 3 / 4));
    let timed = fault(&scenario.target, ADDED_NUMBER, at, draw)?;
    let is_wanted = kinds.contains(&timed.fault.kind()) && draw.decide(topic::TOLERATED, 1).chance(0.5);
    is_wanted.then_some(TimedFault { leeway: Leeway::Time, ..timed })
}

fn fault(target: &Target, number: u64, at: Duration, draw: &Draw) -> Option<TimedFault> {
    let decide = |key: u64| draw.decide(topic::TOLERATED, number * 10 + key);
    let (kind, longest) = *decide(0).pick(&target.tolerated_faults())?;
    let duration =
        if decide(1).chance(0.3) { longest } else { round(longest.mul_f64(decide(2).log_uniform(0.02, 1.0))) };
    Some(TimedFault::new(number, at, duration, target.tolerated_fault(kind, decide(3))?))
}
