//! Branches from a run of programs, which cannot be snapshotted.
//!
//! A branch has its parent's seed and earlier faults. The simulator then repeats the parent's run exactly up to the
//! branch point; real processes only repeat its schedule.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::{Fault, Plan, TimedFault};
use duress_hunt::guided::{Checkpoint, Landmark, Recipe, ScriptWriter};
use duress_scenario::{Faults, Scenario};

use super::economy;
use super::pin::{schedule, whole_millis};
use super::swarm::{Swarm, in_order, may_overlap, validated};

/// The range of the time that a simulated branch runs after its branch point, in failovers.
const CONTINUATION: (f64, f64) = (4.0, 9.0);

/// The knowledge that earlier runs give a branch.
#[derive(Clone, Copy, Default)]
pub(super) struct Hindsight {
    /// The event at the branch point.
    pub(super) landmark: Option<Landmark>,
    /// The time that the target takes to replace a leader.
    pub(super) failover: Option<Duration>,
}

/// The faults of an earlier run up to a checkpoint, and then others that `seed` draws. `None` if there is no room for any.
pub(super) fn branch(
    swarm: &Swarm,
    checkpoint: &Checkpoint,
    seed: u64,
    hindsight: Hindsight,
    plugins: &PluginCatalog<'_>,
) -> Option<Recipe> {
    let (Faults::Planned(plan), Checkpoint { recipe: parent, moment }) = (&swarm.base.faults, checkpoint) else {
        return None;
    };
    let mut earlier = parent.schedule().to_vec();
    earlier.sort_by_key(|timed| timed.number);
    let (mut kept, dropped): (Vec<_>, Vec<_>) =
        earlier.into_iter().partition(|timed| timed.when.is_some() || timed.at <= moment.at);
    let has_disk_faults = kept.iter().chain(&dropped).any(needs_disk);
    let writer = swarm.writer.as_ref().filter(|_| kept.iter().all(|timed| may_overlap(timed.fault.kind())));
    let (time, mut added) = match writer.zip(hindsight.landmark) {
        Some((writer, landmark)) => {
            let failover = hindsight.failover.unwrap_or_else(|| economy::guess_failover(plan, Seed(parent.seed())));
            aimed(writer, &swarm.base, (landmark, failover), has_disk_faults, Seed(seed))
        }
        None => planned(plan, &kept, moment.at, &swarm.draw(seed, plugins), swarm.base.time)?,
    };
    if swarm.is_simulated {
        // Disk faults change the file system from the start, so a branch has some exactly if its parent has.
        added.retain(|timed| has_disk_faults || !needs_disk(timed));
        if has_disk_faults && !kept.iter().chain(&added).any(needs_disk) {
            let last = added.iter().max_by_key(|timed| timed.at).cloned()?;
            added.retain(|timed| *timed != last);
            added.extend(dropped.into_iter().find(needs_disk).map(|timed| TimedFault { fault: timed.fault, ..last }));
        }
    }
    for timed in &mut kept {
        // A fault that lasted to the end of the parent's run lasts to the end of this one.
        let room = time.saturating_sub(timed.at);
        timed.lasts = if timed.end() == parent.time() && timed.when.is_none() { room } else { timed.lasts.min(room) };
    }
    kept.retain(|timed| timed.at < time);
    added.sort_by_key(|timed| timed.at);
    let faults = (!added.is_empty()).then(|| in_order([kept, added].concat()))?;
    let branch = validated(&Scenario { faults, time, ..swarm.base.clone() }, plugins).ok()?;
    Some(Recipe::new(parent.seed(), time, schedule(&branch)))
}

fn needs_disk(timed: &TimedFault) -> bool {
    match &timed.fault {
        Fault::Hosts { effect, .. } => effect.needs_disk(),
        _ => false,
    }
}

/// The length of a branch, and faults that are aimed at its landmark.
fn aimed(
    writer: &ScriptWriter,
    base: &Scenario,
    (landmark, failover): (Landmark, Duration),
    has_disk_faults: bool,
    seed: Seed,
) -> (Duration, Vec<TimedFault>) {
    let continuation = failover.mul_f64(seed.decide(&[0]).log_uniform(CONTINUATION.0, CONTINUATION.1));
    let time = whole_millis(landmark.at + continuation).max(economy::min_length(base)).min(base.time);
    (time, writer.branch(seed, failover, time, landmark, has_disk_faults))
}

/// The length of a branch, and the faults of `other`, moved behind those that are `kept`. The two parts never overlap, so
/// the branch keeps the limits of the plan.
fn planned(
    plan: &Plan,
    kept: &[TimedFault],
    at: Duration,
    other: &Scenario,
    longest: Duration,
) -> Option<(Duration, Vec<TimedFault>)> {
    let later = schedule(other);
    if kept.iter().chain(&later).any(|timed| timed.when.is_some()) {
        return None;
    }
    // A majority may be lost if the next fault comes before the cluster has recovered.
    let recovery = plan.interval.saturating_sub(plan.duration) / if plan.keep_majority { 1 } else { 8 };
    let start = kept.iter().map(|timed| whole_millis(timed.end() + recovery)).fold(at, Duration::max);
    let (first, time) = (later.iter().map(|timed| timed.at).min()?, whole_millis(start + other.time).min(longest));
    let shift = |timed: TimedFault| TimedFault {
        at: whole_millis(timed.at - first).saturating_add(start),
        lasts: whole_millis(timed.lasts),
        ..timed
    };
    Some((time, later.into_iter().map(shift).filter(|timed| timed.at < time && timed.end() <= time).collect()))
}
