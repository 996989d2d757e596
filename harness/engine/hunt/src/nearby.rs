//! Searches the neighbourhood of a stored finding for the same violation.
//!
//! A repro is minimal, so almost any change to the code moves its run off the violation, whether or not the bug is fixed.
//! Trying the same fault schedule under other seeds tells the two cases apart.

use duress_machine_sim::{Numbering, RandomizedMessages, SimRun};

use crate::{Case, CaseRunner, Property, Selection, Violation, budget_of, check_run};

/// The result of a search.
#[derive(Default)]
pub struct NearbySearch {
    /// The number of runs that were simulated.
    pub runs: u64,
    /// The number of runs that violated another property.
    pub other: u64,
    /// The number of runs without a verdict.
    pub unknown: u64,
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
/// before each run, with the number of runs so far. The order of the variants is deterministic.
pub fn search_nearby(
    case: &Case,
    property: &Property,
    simulator: &mut dyn CaseRunner,
    mut keep_going: impl FnMut(u64) -> bool,
) -> NearbySearch {
    let checkers = simulator.checkers_for(&case.scenario, property);
    let mut nearby = NearbySearch::default();
    while keep_going(nearby.runs) {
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
        }
        simulator.recycle(run);
    }
    nearby
}

/// The case with another seed and the same schedule. Shrinking has removed operations and randomness that were
/// unnecessary for one seed only, so the variants take turns in restoring none, some or all of that.
fn variant(original: &Case, number: u64) -> Case {
    const STAGES: u64 = 3;
    let mut case = original.clone();
    case.scenario.seed = Some(original.seed().0.wrapping_add(number / STAGES + 1));
    let stage = number % STAGES;
    if stage >= 1 {
        case.operations = Selection::default();
    }
    if stage >= 2 {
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
