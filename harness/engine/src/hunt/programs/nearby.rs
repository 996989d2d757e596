//! Turns a repro of programs into its [neighbours](Neighbour), which a hunt tries after the program has changed.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_hunt::{Anomaly, Neighbour, Property, RunResult};
use duress_scenario::{Faults, Scenario};

use super::swarm::validated;

/// The time that is added after the last fault, because a repro ends at its violation.
const EXTRA_TIME: Duration = Duration::from_secs(2);
/// The load that a run has at least, if it has more than the repro.
const MIN_RATE: f64 = 40.0;
const MIN_CONCURRENCY: u16 = 4;

/// The run near `repro` for this seed of the hunt.
pub(super) fn variant(repro: &Scenario, anomaly: &Anomaly, seed: u64, plugins: &PluginCatalog<'_>) -> Scenario {
    let (reseeded, property) = (Scenario { seed: Some(seed), ..repro.clone() }, Property::from_name(&anomaly.checker));
    // A limit says nothing about a run with other times or another load.
    if property.is_limit() {
        return reseeded;
    }
    let first = repro.seed.unwrap_or_default();
    let mut neighbour = Neighbour::new(first, seed.wrapping_sub(first));
    let mut scenario = Scenario { time: repro.time + EXTRA_TIME, ..reseeded.clone() };
    if let Faults::Scripted(faults) = &repro.faults {
        neighbour.delay = if repro.steps.is_empty() { neighbour.delay } else { Duration::ZERO };
        (scenario.faults, scenario.seed) = (Faults::Scripted(neighbour.moved(faults)), Some(neighbour.seed));
        scenario.time += neighbour.delay;
    }
    // More load could be the cause of a failure to recover.
    if neighbour.has_load && property != Property::Unavailable {
        let workload = &mut scenario.workload;
        workload.set_rate(workload.rate().map(|rate| rate.max(MIN_RATE)));
        workload.set_concurrency(workload.concurrency().max(MIN_CONCURRENCY));
    }
    validated(&scenario, plugins).unwrap_or(reseeded)
}

/// Whether a run shows the repro's anomaly. If so, the run is grouped under it, even if it has a more severe one too.
pub(super) fn recurs(anomaly: &Anomaly, run: &mut RunResult) -> bool {
    let Some(check) = run.failed.iter_mut().find(|check| check.showing(anomaly).is_some()) else { return false };
    if let Some(part) = check.showing(anomaly) {
        *check = part.clone();
    }
    check.signatures.sort_by_key(|signature| signature.is_empty() || *signature != anomaly.signature);
    true
}
