//! For each class of events, a simulated run that reached it.
//!
//! A chain of faults waits only for likely events, and the corpus returns only to the rarest. The classes in between, such
//! as the steps of a snapshot, get their faults in branches from these runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use duress_core::seed::Seed;
use duress_hunt::Tuning;
use duress_hunt::aiming::{EventClass, Knowledge, Landmark, Span, needs_disk};
use duress_hunt::guided::{Checkpoint, Moment, Recipe};

use super::features::RunFeatures;
use super::splice::BranchPoint;

struct ParentRun {
    recipe: Arc<Recipe>,
    spans: BTreeMap<u64, Span>,
    /// Whether its branches may have faults of the disk.
    has_disk_faults: bool,
}

#[derive(Default)]
pub(super) struct Frontier(BTreeMap<EventClass, (Arc<ParentRun>, Landmark)>);

impl Frontier {
    /// Keeps a run for its events, in place of an earlier one that allows no more kinds of faults.
    pub(super) fn add(&mut self, recipe: &Arc<Recipe>, features: &RunFeatures, knowledge: &Knowledge) {
        let has_disk_faults = recipe.schedule().iter().any(|timed| needs_disk(&timed.fault));
        let parent = Arc::new(ParentRun { recipe: recipe.clone(), spans: features.spans.clone(), has_disk_faults });
        for (class, &(at, node)) in features.firsts.iter().filter(|(class, _)| knowledge.has(class)) {
            if has_disk_faults || self.0.get(class).is_none_or(|(other, _)| !other.has_disk_faults) {
                self.0.insert(class.clone(), (parent.clone(), Landmark { at, node, class: Some(class.clone()) }));
            }
        }
    }

    /// The start of a branch at a class that has had few faults.
    pub(super) fn choose(
        &self,
        knowledge: &Knowledge,
        tuning: &Tuning,
        seed: Seed,
    ) -> Option<(Checkpoint, BranchPoint)> {
        let (parent, landmark) = &self.0[knowledge.least_tried(self.0.keys(), tuning, seed)?];
        let checkpoint = Checkpoint { recipe: parent.recipe.clone(), moment: Moment { at: landmark.at, events: 0 } };
        Some((checkpoint, (landmark.clone(), parent.spans.clone())))
    }
}
