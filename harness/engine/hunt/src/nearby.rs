//! Searches the neighbourhood of a stored finding for the same violation.
//!
//! A repro is minimal, so almost any change to the code moves its run off the violation, whether or not the bug is fixed.
//! Nearby runs tell the two cases apart. They have the same faults in the same order, and differ in the seed, the times and
//! the load that shrinking took away.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::history::{Event, EventKind};
use duress_core::seed::Seed;
use duress_fault::TimedFault;
use duress_machine_sim::{Numbering, RandomizedMessages, SimRun};

use crate::{Case, CaseRunner, Property, Rate, Selection, Violation, budget_of, check_run};

/// The range of the largest change to a fault's time, in milliseconds.
const JITTER: (f64, f64) = (1.0, 300.0);
/// The range of the delay of all faults, in milliseconds.
const DELAY: (f64, f64) = (10.0, 1_500.0);
/// The measurement of a rate ends with this many violations, or at a limit. The limits are counts and not times, so that a
/// repro does not depend on the machine. They take about a tenth of a second.
const MEASURED_VIOLATIONS: u32 = 8;
const MAX_MEASURED_EVENTS: u64 = 500_000;
const MAX_MEASURED_RUNS: u32 = 1_000;

/// The difference between a repro and one of the runs near it.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Neighbour {
    /// The seed of the run.
    pub seed: u64,
    /// Whether the run gets back the load that shrinking took away.
    pub has_load: bool,
    /// The delay of all faults, if the workload's times allow one. Zero in most runs.
    pub delay: Duration,
    /// The source of the changes to the faults' times, if there are any.
    jitter: Option<Seed>,
}

impl Neighbour {
    /// The run with this number. Runs take turns: the repro's seed with other times, another seed, and twice another seed
    /// with other times and more load.
    pub fn new(repro_seed: u64, number: u64) -> Neighbour {
        let seed = repro_seed.wrapping_add(number);
        let stage = number % 4;
        let choices = Seed(seed).derive("nearby");
        let delay =
            if stage == 3 { millis(choices.decide(&[0]).log_uniform(DELAY.0, DELAY.1)) } else { Duration::ZERO };
        let seed = if stage == 0 { repro_seed } else { seed };
        Neighbour { seed, has_load: stage >= 2, delay, jitter: (stage != 1).then_some(choices) }
    }

    /// The faults at this run's times. Each overlaps the same others as before, so the faults get no harsher.
    pub fn moved(&self, faults: &[TimedFault]) -> Vec<TimedFault> {
        let Some(seed) = self.jitter else { return faults.to_vec() };
        let moved = |timed: &TimedFault| {
            let others = faults.iter().filter(|other| other.number != timed.number && other.when.is_none());
            let edges = others.flat_map(|other| [other.at, other.end()]);
            let gap = edges.flat_map(|edge| [edge.abs_diff(timed.at), edge.abs_diff(timed.end())]).min();
            let room = if timed.when.is_none() { gap.map_or(Duration::MAX, |gap| gap / 3) } else { timed.at / 2 };
            let jitter = seed.decide(&[1, timed.number]).log_uniform(JITTER.0, JITTER.1);
            let jitter = millis(jitter.min(room.as_secs_f64() * 1e3));
            let is_later = seed.decide(&[2, timed.number]).chance(0.5);
            let at = if is_later { timed.at + jitter } else { timed.at.saturating_sub(jitter) };
            TimedFault { at: if timed.when.is_none() { at + self.delay } else { at }, ..timed.clone() }
        };
        faults.iter().map(moved).collect()
    }
}

fn millis(count: f64) -> Duration {
    Duration::from_millis(count as u64)
}

/// The result of a search among state machines.
#[derive(Default)]
pub struct NearbySearch {
    /// The number of runs that were simulated.
    pub runs: u64,
    /// The number of runs that violated another property.
    pub other: u64,
    /// The number of runs without a verdict.
    pub unknown: u64,
    /// The number of valid runs that injected all of the repro's faults.
    pub passed: u64,
    /// The first run that violated the property.
    pub found: Option<Recurrence>,
}

/// A run in which a stored violation occurs again.
pub struct Recurrence {
    /// The inputs of the run.
    pub case: Case,
    /// Its history and trace hash.
    pub run: SimRun,
    pub violation: Violation,
}

/// Simulates variants of `case` until one violates `property`, or `keep_going` returns false. `keep_going` is called
/// before each run, with the counts so far. The order of the variants is deterministic.
pub fn search_nearby(
    case: &Case,
    property: &Property,
    simulator: &mut dyn CaseRunner,
    mut keep_going: impl FnMut(&NearbySearch) -> bool,
) -> NearbySearch {
    let checkers = simulator.checkers_for(&case.scenario, property);
    let mut nearby = NearbySearch::default();
    while keep_going(&nearby) {
        let case = variant(case, nearby.runs);
        let run = simulator.simulate(&case);
        let checked = check_run(&run, &checkers, &budget_of(&case.scenario));
        nearby.runs += 1;
        if let Some(violation) = checked.violation_of(property).cloned() {
            nearby.found = Some(Recurrence { case, run, violation });
            break;
        }
        if !checked.violations.is_empty() {
            nearby.other += 1;
        } else if checked.unknown.is_some() || checked.harness_failure.is_some() {
            nearby.unknown += 1;
        } else if has_all_faults(&case, &run) {
            nearby.passed += 1;
        }
        simulator.recycle(run);
    }
    nearby
}

/// Counts the variants of `case` that violate `property`, in the order in which [`search_nearby`] tries them.
pub fn measure_nearby(case: &Case, property: &Property, simulator: &mut dyn CaseRunner) -> Rate {
    let checkers = simulator.checkers_for(&case.scenario, property);
    let mut rate = Rate::default();
    let mut events = 0;
    while rate.shown < MEASURED_VIOLATIONS && events < MAX_MEASURED_EVENTS && rate.runs < MAX_MEASURED_RUNS {
        let case = variant(case, rate.runs.into());
        let run = simulator.simulate(&case);
        let checked = check_run(&run, &checkers, &budget_of(&case.scenario));
        let is_shown = checked.violation_of(property).is_some();
        rate.runs += 1;
        rate.shown += u32::from(is_shown);
        rate.reached += u32::from(is_shown || (checked.unknown.is_none() && has_all_faults(&case, &run)));
        events += run.stats.events;
        simulator.recycle(run);
    }
    rate
}

/// Whether a run has injected every fault of its case. An abandoned fault has no hosts.
fn has_all_faults(case: &Case, run: &SimRun) -> bool {
    let injected = |event: &Event| match &event.kind {
        EventKind::Fault(fault) if !fault.hosts.is_empty() => Some(fault.fault),
        _ => None,
    };
    let injected: BTreeSet<u64> = run.events.iter().filter_map(injected).collect();
    case.schedule.iter().all(|timed| injected.contains(&timed.number))
}

/// The case of a [`Neighbour`]. Its workload may end after a number of operations, so in place of a delay it gets back the
/// randomness that shrinking took away.
fn variant(original: &Case, number: u64) -> Case {
    // The repro itself has just run.
    let mut neighbour = Neighbour::new(original.seed().0, number + 1);
    let is_randomized = !std::mem::take(&mut neighbour.delay).is_zero();
    let mut case = Case { schedule: neighbour.moved(&original.schedule), ..original.clone() };
    case.scenario.seed = Some(neighbour.seed);
    if neighbour.has_load {
        case.operations = Selection::default();
    }
    if is_randomized {
        (case.chance, case.numbering) = (RandomizedMessages::All, Numbering::Counted);
        // Shrinking also makes latencies constant, which rules out most interleavings.
        for latency in [&mut case.network.latency, &mut case.disk.sync, &mut case.startup] {
            if latency.low == latency.high {
                (latency.low, latency.high) = (latency.low / 2, latency.high * 3 / 2);
            }
        }
    }
    case
}
