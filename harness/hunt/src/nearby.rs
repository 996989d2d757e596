//! Searches the neighbourhood of a stored finding for the same violation.
//!
//! A repro is minimal, so almost any change to the code moves its run off the violation, whether or not the bug is fixed.
//! Trying the same fault schedule under other seeds tells the two cases apart.

use duress_sim::{Chance, Numbering, SimRun};

use crate::{BUDGET, Case, Property, Selection, Simulator, Violation, judge};

/// The result of a search.
#[derive(Default)]
pub struct Nearby {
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
    /// The violation.
    pub violation: Violation,
}

/// Simulates variants of `case` until one violates `property`, or `keep_going` returns false. `keep_going` is called
/// before each run, with the number of runs so far. The order of the variants is deterministic.
pub fn search_nearby(
    case: &Case,
    property: &Property,
    simulator: &mut dyn Simulator,
    mut keep_going: impl FnMut(u64) -> bool,
) -> Nearby {
    let checkers = simulator.checkers(&case.scenario);
    let mut nearby = Nearby::default();
    while keep_going(nearby.runs) {
        let case = variant(case, nearby.runs);
        let run = simulator.simulate(&case);
        let judgement = judge(&run, &checkers, &BUDGET);
        nearby.runs += 1;
        if let Some(violation) = judgement.of(property).cloned() {
            nearby.found = Some(Recurrence { case, run, violation });
            break;
        }
        if !judgement.violations.is_empty() {
            nearby.other += 1;
        } else if judgement.unknown.is_some() || judgement.broken.is_some() {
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
        (case.chance, case.numbering) = (Chance::All, Numbering::Counted);
        // Shrinking also makes latencies constant, which rules out most interleavings.
        for latency in [&mut case.network.latency, &mut case.disk.sync, &mut case.startup] {
            if latency.low == latency.high {
                (latency.low, latency.high) = (latency.low / 2, latency.high * 3 / 2);
            }
        }
    }
    case
}
