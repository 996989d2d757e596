//! Searches for the same violation in fresh, small runs.
//!
//! Removal stalls when a run needs a long prefix to reach a state, such as sixty writes before a snapshot. The same
//! violation often occurs with few operations, only rarely. The remaining faults are therefore tried on many small
//! runs, each with its own seed and jittered times. A failing run is shrunk in turn, and kept if it is smaller.

use std::time::{Duration, Instant};

use duress_core::seed::Seed;
use duress_fault::{TimedFault, Trigger};
use duress_machine_sim::{Clocks, Disk, Latency, Network, Numbering, RandomizedMessages};

use super::{CaseSize, Shrinker};
use crate::case::new_duration;
use crate::reduce::Reducer;
use crate::{Case, Selection};

/// The number of runs per round.
const TRIES: u64 = 1_500;
/// The search ends after this many rounds without improvement, which tries each shape twice.
pub(super) const MAX_STALLED_ROUNDS: u64 = 2 * SHAPES;
/// Operation counts. A round's shape is one of these, with either a constant or the original network.
const OPERATIONS: [u64; 4] = [16, 32, 8, 64];
const SHAPES: u64 = 2 * OPERATIONS.len() as u64;

/// Whether further shrinking is not worth the time.
fn is_small(size: &CaseSize) -> bool {
    size.faults <= 3 && size.operations <= 8 && size.random_messages == 0
}

impl Shrinker<'_> {
    /// Searches until the case is small, `max_stalled` consecutive rounds bring no improvement, or `until` passes.
    /// `original` is the case before shrinking.
    pub(super) fn restart_search(&mut self, original: &Case, max_stalled: u64, until: Instant) {
        if Instant::now() >= until {
            return;
        }
        let mut size = self.size();
        let mut stalled = 0;
        loop {
            if is_small(&size) || stalled == max_stalled || Instant::now() >= until {
                return;
            }
            stalled += 1;
            let round = self.rounds;
            self.rounds += 1;
            let before = self.best.clone();
            let shape = shape(&before, original, round);
            if self.adopt(&mut (0..TRIES).map(|number| variant(&shape, round * TRIES + number))).is_none() {
                continue;
            }
            self.all_passes();
            let found = self.size();
            if found.weight() < size.weight() {
                (size, stalled) = (found, 0);
            } else {
                self.best = before;
            }
        }
    }
}

/// The base case of a round: a small run with the remaining faults.
fn shape(best: &Case, original: &Case, round: u64) -> Case {
    let operations = OPERATIONS[(round / 2 % OPERATIONS.len() as u64) as usize];
    let mut case = Case { schedule: best.schedule.clone(), wall_clocks: best.wall_clocks, ..original.clone() };
    case.scenario.target = best.scenario.target.clone();
    if let Some(target) = best.scenario.target.with_max_period(operations / 4) {
        case.scenario.target = target;
    }
    case.operations = Selection::default();
    (case.numbering, case.chance) = (Numbering::Counted, RandomizedMessages::All);
    case.scenario.limits.heal = best.scenario.limits.heal;
    if round.is_multiple_of(2) {
        let constant = |time| Latency::between(time, time);
        let millisecond = Duration::from_millis(1);
        case.network = Network { latency: constant(millisecond), ..Network::default() };
        case.disk = Disk { sync: constant(millisecond), ..best.disk };
        case.clocks = Clocks { offset: Duration::ZERO, drift_ppm: best.clocks.drift_ppm };
    }
    let end = best.schedule.iter().map(TimedFault::end).max().unwrap_or_default();
    let time = Duration::from_millis(end.as_millis() as u64 + 300).max(Duration::from_secs(1));
    case.scenario.duration = time.min(original.scenario.duration);
    let workload = &mut case.scenario.workload;
    workload.limit_ops(operations);
    if !workload.has_own_pace() {
        let rate = operations as f64 / case.scenario.duration.as_secs_f64();
        // Either spread the operations over the faults, or issue them in a burst.
        workload.set_rate(Some((rate * [1.5, 6.0][(round / SHAPES % 2) as usize]).ceil()));
    }
    case
}

/// One candidate of a round. Fault times are jittered, roughly preserving their order.
fn variant(shape: &Case, number: u64) -> Case {
    let mut case = shape.clone();
    let seed = Seed(number).derive("again");
    case.scenario.seed = Some(number + 1);
    let stretched = |time: Duration, key: u64| {
        let factor = 0.6 + 0.8 * seed.decide(&[key]).unit();
        Duration::from_millis((time.as_secs_f64() * factor * 1e3) as u64)
    };
    let first = case.schedule.iter().filter(|timed| timed.when.is_none()).map(|timed| timed.at).min();
    let begins = stretched(Duration::from_millis(200), 0);
    for (timed, key) in case.schedule.iter_mut().zip(1..) {
        timed.duration = new_duration(timed, stretched(timed.duration, 2 * key));
        timed.at = match (&timed.when, first) {
            (None, Some(first)) => begins + stretched(timed.at - first, 2 * key + 1),
            (Some(Trigger::Operations(_)) | None, _) => timed.at,
            _ => stretched(timed.at, 2 * key + 1),
        };
    }
    case.schedule.sort_by_key(|timed| (timed.at, timed.number));
    case
}
