//! Turns a short case into a long one, in which long timers expire.
//!
//! A gap is inserted at one instant of the schedule. The faults that are active then last through the gap, and the later
//! ones follow it. So faults stay dense on both sides, and overlap only as they did before.

use std::time::Duration;

use duress_fault::{Plan, TimedFault};
use duress_scenario::{Faults, Scenario, Workload};

use super::{Draw, ExtraFaults, ms, round, skews_clocks, topic};
use crate::Case;

const MIN_GAP: Duration = Duration::from_secs(2);
const MAX_GAP: Duration = Duration::from_secs(600);
/// The probability of a gap is inverse to its length, so gaps add at most this much to the mean length of a run.
const MEAN_GAP: Duration = ms(700);
/// The maximum probability of a gap.
const MAX_SHARE: f64 = 0.12;
/// A self-paced workload cannot be slowed down, so a long run has only this many clients, and operations per second.
const SELF_PACED_CLIENTS: u16 = 3;
const SELF_PACED_RATE: u64 = 100;
/// Natural clock errors grow no larger in a longer run than they do in this time.
const DRIFT_TIME: Duration = Duration::from_secs(30);

/// A period in which no fault starts or ends.
#[derive(Clone, Copy)]
pub(super) struct Gap {
    at: Duration,
    length: Duration,
}

/// Draws a gap for a few of the cases from `scenario`. A script is long when it runs as written, and a longer clock fault
/// would be a larger one.
pub(super) fn gap(scenario: &Scenario, extras: &ExtraFaults, case: &Case, draw: &Draw) -> Option<Gap> {
    let Faults::Planned(plan) = &scenario.faults else { return None };
    let decide = |key| draw.decide(topic::LONG_RUN, key);
    let room = (scenario.duration - case.scenario.duration).min(MAX_GAP);
    if room < MIN_GAP || skews_clocks(scenario) || !extras.excessive_clock_faults().is_empty() {
        return None;
    }
    let length = if decide(0).chance(0.5) { room } else { draw.log_uniform(topic::LONG_RUN, 1, MIN_GAP, room) };
    if !decide(2).chance(MEAN_GAP.div_duration_f64(length).min(MAX_SHARE)) {
        return None;
    }
    let during = decide(3).pick(&case.schedule).filter(|_| decide(4).chance(0.7));
    let (from, to) = during.map_or((Duration::ZERO, case.scenario.duration), |timed| (timed.at, timed.end()));
    let at = round(decide(5).between(from, to)).min(case.scenario.duration);
    // A duration that the user has set may be the longest outage that the target tolerates.
    let is_limited = plan.duration != Plan::default().duration && case.schedule.iter().any(|timed| spans(timed, at));
    Some(Gap { at, length: if is_limited { length.min(plan.duration) } else { length } })
}

fn spans(timed: &TimedFault, at: Duration) -> bool {
    timed.at < at && at <= timed.end()
}

/// Inserts the gap into a case that has the scenario's workload. `short` is the workload that was drawn for the case.
pub(super) fn insert(case: &mut Case, Gap { at, length }: Gap, short: &Workload, draw: &Draw) {
    for timed in &mut case.schedule {
        if spans(timed, at) {
            timed.duration += length;
        } else if timed.at >= at {
            timed.at += length;
        }
    }
    case.scenario.steps.iter_mut().filter(|step| step.at >= at).for_each(|step| step.at += length);
    let before = case.scenario.duration;
    case.scenario.duration += length;
    let time = case.scenario.duration;
    case.max_events *= (time.div_duration_f64(before).ceil() as u64).min(10);
    case.clocks.drift_ppm = (f64::from(case.clocks.drift_ppm) * DRIFT_TIME.div_duration_f64(time).min(1.0)) as u32;

    let workload = &mut case.scenario.workload;
    short.object_counts().into_iter().for_each(|(name, count)| workload.set_clamped(name, count));
    if workload.has_own_pace() {
        workload.set_concurrency(short.concurrency().min(SELF_PACED_CLIENTS.max(case.scenario.clients)));
        workload.limit_ops(SELF_PACED_RATE * time.as_secs());
    } else {
        let operations = short.ops().unwrap_or_default() as f64 * draw.decide(topic::LONG_RUN, 6).log_uniform(1.0, 5.0);
        let rate = (operations / time.as_secs_f64()).ceil();
        workload.set_concurrency(short.concurrency());
        workload.set_rate(Some(workload.rate().map_or(rate, |requested| requested.min(rate))));
    }
}
