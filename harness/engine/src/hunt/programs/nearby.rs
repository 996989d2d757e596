//! The runs near a repro, which a hunt tries after the program has changed.
//!
//! Almost any edit moves a minimal run off its violation, whether or not the bug is fixed. Nearby runs have the same
//! faults in the same order, and differ in the seed, the times and the load that shrinking took away.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::TimedFault;
use duress_hunt::{Anomaly, Property, RunResult};
use duress_scenario::{Faults, Scenario};

use super::pin::whole_millis;
use super::swarm::validated;

/// The range of the largest change to a fault's time, in milliseconds.
const JITTER: (f64, f64) = (1.0, 300.0);
/// The range of the delay of all faults, in milliseconds.
const DELAY: (f64, f64) = (10.0, 1_500.0);
/// The time that is added after the last fault, because a repro ends at its violation.
const EXTRA_TIME: Duration = Duration::from_secs(2);
/// The load that a run has at least, if it has more than the repro.
const MIN_RATE: f64 = 40.0;
const MIN_CONCURRENCY: u16 = 4;

/// The run near `repro` that has this number. Runs take turns: the repro's seed with other times, another seed, and
/// twice another seed with other times and more load.
pub(super) fn variant(repro: &Scenario, anomaly: &Anomaly, number: u64, plugins: &PluginCatalog<'_>) -> Scenario {
    let reseeded = Scenario { seed: Some(number), ..repro.clone() };
    let (property, seed) = (Property::from_name(&anomaly.checker), Seed(number).derive("nearby"));
    // A limit says nothing about a run with other times or another load.
    if property.is_limit() {
        return reseeded;
    }
    let stage = number.wrapping_sub(repro.seed.unwrap_or_default()) % 4;
    let mut scenario = Scenario { time: repro.time + EXTRA_TIME, ..reseeded.clone() };
    if let (Faults::Scripted(faults), 0 | 2 | 3) = (&repro.faults, stage) {
        let is_delayed = stage == 3 && repro.steps.is_empty();
        let delay = if is_delayed { millis(seed.decide(&[0]).log_uniform(DELAY.0, DELAY.1)) } else { Duration::ZERO };
        scenario.faults = Faults::Scripted(faults.iter().map(|timed| moved(timed, faults, delay, seed)).collect());
        scenario.time += delay;
        scenario.seed = if stage == 0 { repro.seed } else { scenario.seed };
    }
    // More load could be the cause of a failure to recover.
    if stage >= 2 && property != Property::Unavailable {
        let workload = &mut scenario.workload;
        workload.set_rate(workload.rate().map(|rate| rate.max(MIN_RATE)));
        workload.set_concurrency(workload.concurrency().max(MIN_CONCURRENCY));
    }
    validated(&scenario, plugins).unwrap_or(reseeded)
}

/// Whether a run shows the repro's anomaly. If so, the run is grouped under it, even if it has a more severe one too.
pub(super) fn recurs(anomaly: &Anomaly, run: &mut RunResult) -> bool {
    let Some(check) = run.failed.iter_mut().find(|check| check.shows(anomaly)) else { return false };
    check.signatures.sort_by_key(|signature| signature.is_empty() || *signature != anomaly.signature);
    true
}

fn millis(count: f64) -> Duration {
    Duration::from_millis(count as u64)
}

/// A fault at a slightly different time. It overlaps the same ones of `all`, so the faults get no harsher.
fn moved(timed: &TimedFault, all: &[TimedFault], delay: Duration, seed: Seed) -> TimedFault {
    let others = all.iter().filter(|other| other.number != timed.number && other.when.is_none());
    let edges = others.flat_map(|other| [other.at, other.end()]);
    let gap = edges.flat_map(|edge| [edge.abs_diff(timed.at), edge.abs_diff(timed.end())]).min();
    let room = if timed.when.is_none() { gap.map_or(Duration::MAX, |gap| gap / 3) } else { whole_millis(timed.at / 2) };
    let jitter = millis(seed.decide(&[1, timed.number]).log_uniform(JITTER.0, JITTER.1));
    let jitter = jitter.min(Duration::from_millis(room.as_millis().min(1_000) as u64));
    let at =
        if seed.decide(&[2, timed.number]).chance(0.5) { timed.at + jitter } else { timed.at.saturating_sub(jitter) };
    TimedFault { at: if timed.when.is_none() { at + delay } else { at }, ..timed.clone() }
}
