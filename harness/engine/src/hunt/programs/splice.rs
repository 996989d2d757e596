//! Branches from a run of programs, which cannot be snapshotted.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_fault::TimedFault;
use duress_hunt::guided::{Checkpoint, Recipe};
use duress_scenario::{Faults, Scenario};

use super::pin::{schedule, whole_millis};
use super::swarm::{Swarm, script, validated};

/// The faults of an earlier run up to a checkpoint, and then those of `seed`. The two parts never overlap, so a branch
/// keeps the limits of the plan. `None` if either part would be empty.
pub(super) fn branch(swarm: &Swarm, checkpoint: &Checkpoint, seed: u64, plugins: &PluginCatalog<'_>) -> Option<Recipe> {
    let (Faults::Planned(plan), at) = (&swarm.base.faults, checkpoint.moment.at) else { return None };
    let mut faults = checkpoint.recipe.schedule().to_vec();
    faults.retain(|timed| timed.at <= at);
    // A majority may be lost if the next fault comes before the cluster has recovered.
    let recovery = plan.interval.saturating_sub(plan.duration) / if plan.keep_majority { 1 } else { 8 };
    let start =
        whole_millis(faults.iter().map(|timed| timed.end() + recovery).max()?.max(at)) + Duration::from_millis(1);
    let (own, kept) = (swarm.draw(seed, plugins), faults.len());
    let later = schedule(&own);
    let first = later.iter().map(|timed| timed.at).min()?;
    let number = faults.iter().map(|timed| timed.number + 1).max()?;
    let shift = |timed: TimedFault| TimedFault {
        number: timed.number + number,
        at: whole_millis(timed.at - first).saturating_add(start),
        lasts: whole_millis(timed.lasts),
        ..timed
    };
    faults.extend(later.into_iter().map(shift).filter(|timed| timed.at < own.time && timed.end() <= own.time));
    let branch =
        (faults.len() > kept).then(|| validated(&Scenario { faults: script(faults), ..own }, plugins).ok())??;
    Some(Recipe::new(seed, branch.time, schedule(&branch)))
}
