//! Branches from a run of programs, which cannot be snapshotted.
//!
//! A branch has its parent's seed and earlier faults. The simulator then repeats the parent's run exactly up to the
//! branch point; real processes only repeat its schedule.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::{Plan, TimedFault};
use duress_hunt::aiming::{Frame, Knowledge, Landmark, Span, needs_disk};
use duress_hunt::guided::{Checkpoint, Recipe};
use duress_scenario::{Faults, Scenario};

use super::economy;
use super::pin::{schedule, whole_millis};
use super::swarm::{Hindsight, Swarm, in_order, validated};

/// The event at a branch point, and the times of the faults in that run.
pub(super) type BranchPoint = (Landmark, BTreeMap<u64, Span>);

/// The faults of an earlier run up to a checkpoint, and then others that `seed` draws. `None` if there is no room for any.
pub(super) fn branch(
    swarm: &Swarm,
    (checkpoint, point): (&Checkpoint, Option<BranchPoint>),
    seed: u64,
    (failover, knowledge): Hindsight<'_>,
    plugins: &PluginCatalog<'_>,
) -> Option<Recipe> {
    let (Faults::Planned(plan), Checkpoint { recipe: parent, .. }) = (&swarm.base.faults, checkpoint) else {
        return None;
    };
    let mut earlier = parent.schedule().to_vec();
    earlier.sort_by_key(|timed| timed.number);
    let aimed = swarm.writer.as_ref().zip(point).and_then(|(writer, (landmark, spans))| {
        let failover = failover.unwrap_or_else(|| economy::guess_failover(plan, Seed(parent.seed())));
        let [min, max] = [swarm.tuning.min_continuation, swarm.tuning.max_continuation].map(|bound| bound.max(1.0));
        let continuation = economy::stretched(failover, knowledge, &swarm.tuning)
            .mul_f64(Seed(seed).decide(&[0]).log_uniform(min, max));
        let time = whole_millis(landmark.at + continuation).max(economy::min_length(&swarm.base)).min(swarm.base.time);
        let frame = Frame { seed: Seed(seed), failover, time };
        Some((time, writer.branch(knowledge, frame, (&earlier, &spans), &landmark)?))
    });
    let (time, faults) = aimed.or_else(|| {
        spliced(swarm, plan, (checkpoint, earlier), &swarm.vary(seed, (None, &mut Knowledge::default()), plugins))
    })?;
    let branch = validated(&Scenario { faults: in_order(faults), time, ..swarm.base.clone() }, plugins).ok()?;
    Some(Recipe::new(parent.seed(), time, schedule(&branch)))
}

/// The length of a branch that continues the `earlier` faults with those of `other`, and all of its faults.
fn spliced(
    swarm: &Swarm,
    plan: &Plan,
    (Checkpoint { recipe: parent, moment }, earlier): (&Checkpoint, Vec<TimedFault>),
    other: &Scenario,
) -> Option<(Duration, Vec<TimedFault>)> {
    let needs_disk = |timed: &TimedFault| needs_disk(&timed.fault);
    let has_disk_faults = earlier.iter().any(needs_disk);
    let (mut kept, dropped): (Vec<_>, Vec<_>) =
        earlier.into_iter().partition(|timed| timed.when.is_some() || timed.at <= moment.at);
    let (time, mut added) = planned(plan, &kept, moment.at, other, swarm.base.time)?;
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
        timed.lasts = if timed.end() == parent.time() { room } else { timed.lasts.min(room) };
    }
    kept.retain(|timed| timed.at < time);
    added.sort_by_key(|timed| timed.at);
    (!added.is_empty()).then(|| (time, [kept, added].concat()))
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
