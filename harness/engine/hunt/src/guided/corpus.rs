//! The corpus: for each feature, a case that reaches it and the moment at which it does.
//!
//! The search returns to rarely seen features and explores from there, as in Go-Explore (Ecoffet et al., "First return,
//! then explore", Nature 2021).

use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Arc;
use std::time::Duration;

use super::features::{Family, Feature};
use crate::recipe::Recipe;
use crate::recipe::random::Random;
use crate::recipe::root::Root;

/// The maximum number of features of one family. Further ones are not tracked.
const MAX_FEATURES: usize = 100_000;
/// A checkpoint within this many events of the start is cheap to return to.
const CHEAP_EVENTS: u64 = 3_000;

/// A point of the main phase to which the search can return.
#[derive(Clone, Debug)]
pub struct Checkpoint {
    /// The case.
    pub recipe: Arc<Recipe>,
    /// The point.
    pub moment: Moment,
}

/// The position of an event in a run.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// The time since the start of the main phase.
    pub at: Duration,
    /// The number of events until then, which is the cost of returning.
    pub events: u64,
}

struct Cell {
    feature: Feature,
    checkpoint: Checkpoint,
    /// Whether the search has returned to this checkpoint.
    is_used: bool,
    /// Approximates the number of roots that reached the feature. Counting runs would make a feature look common as
    /// soon as the search works near it.
    discoveries: u32,
    last_root: u64,
    /// The number of times that the search returned to the feature.
    visits: u32,
}

impl Cell {
    fn weight(&self) -> f64 {
        let count = f64::from(self.discoveries) + f64::from(self.visits);
        1.0 / (count * count.sqrt())
    }

    /// Counts another run that reached the feature, and decides whether it replaces the checkpoint. Replacements keep
    /// one configuration from dominating the corpus.
    fn rediscover(&mut self, root: Root, moment: Moment, random: &mut Random) -> bool {
        let is_new_root = std::mem::replace(&mut self.last_root, root.seed()) != root.seed();
        self.discoveries = self.discoveries.saturating_add(is_new_root.into());
        let is_sooner = moment.events < self.checkpoint.moment.events;
        (is_sooner && (self.is_used || root == self.checkpoint.recipe.root))
            || (is_new_root && self.is_used && moment.events < CHEAP_EVENTS)
            || (is_new_root && random.chance(1.0 / f64::from(self.discoveries)))
    }
}

/// Features are hashes already.
#[derive(Default)]
pub(super) struct Prehashed(u64);

impl Hasher for Prehashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.0 = self.0.rotate_left(8) ^ u64::from(*byte));
    }

    fn write_u64(&mut self, feature: u64) {
        self.0 = feature >> Family::BITS ^ feature << 32;
    }
}

/// A map that is used only for lookups, so that its order cannot affect the search.
pub(super) type FeatureMap<T> = HashMap<Feature, T, BuildHasherDefault<Prehashed>>;

#[derive(Default)]
pub(crate) struct Corpus {
    /// The cells of each [`Family`], in the order of their discovery.
    cells: [Vec<Cell>; Family::COUNT],
    index: FeatureMap<usize>,
}

impl Corpus {
    pub(crate) fn features(&self) -> usize {
        self.index.len()
    }

    /// Counts the features of a run, and keeps the run for some of them.
    pub(crate) fn add(&mut self, recipe: &Arc<Recipe>, features: &[(Feature, Moment)], random: &mut Random) {
        for &(feature, moment) in features {
            let cells = &mut self.cells[feature.family()];
            let checkpoint = || Checkpoint { recipe: recipe.clone(), moment };
            if let Some(&index) = self.index.get(&feature) {
                let cell = &mut cells[index];
                if cell.rediscover(recipe.root, moment, random) {
                    (cell.checkpoint, cell.is_used) = (checkpoint(), false);
                }
            } else if cells.len() < MAX_FEATURES {
                self.index.insert(feature, cells.len());
                let last_root = recipe.root.seed();
                let checkpoint = checkpoint();
                cells.push(Cell { feature, checkpoint, is_used: false, discoveries: 1, last_root, visits: 0 });
            }
        }
    }

    /// Chooses `count` checkpoints, preferring features that are rare and little explored.
    pub(crate) fn choose(&mut self, count: usize, random: &mut Random) -> Vec<Checkpoint> {
        let running_sums = self.cells.each_ref().map(|cells| {
            let add = |sum: &mut f64, cell: &Cell| {
                *sum += cell.weight();
                Some(*sum)
            };
            cells.iter().scan(0.0, add).collect::<Vec<f64>>()
        });
        // A family whose features are all well explored gives up some of its share.
        let shares = running_sums.each_ref().map(|sums| sums.last().map_or(0.0, |sum| sum.min(1.0).powf(0.25)));
        let choose = |_| {
            let family = random.weighted(&shares)?;
            let point = random.next().unit() * running_sums[family].last()?;
            let cell = self.cells[family].get_mut(running_sums[family].partition_point(|sum| *sum <= point))?;
            (cell.visits, cell.is_used) = (cell.visits.saturating_add(1), true);
            Some(cell.checkpoint.clone())
        };
        (0..count).filter_map(choose).collect()
    }

    /// At most `count` cases, taken in turn from the rarest features of each family, each with that feature.
    pub(crate) fn rarest(&self, count: usize) -> Vec<(Arc<Recipe>, (Feature, Moment))> {
        let mut ranked: Vec<(usize, &Cell)> = Vec::new();
        for cells in &self.cells {
            let mut cells: Vec<&Cell> = cells.iter().collect();
            cells.sort_by_key(|cell| cell.discoveries);
            ranked.extend(cells.into_iter().take(count).enumerate());
        }
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut seen = BTreeSet::new();
        let cells =
            ranked.into_iter().filter(|(_, cell)| seen.insert(Arc::as_ptr(&cell.checkpoint.recipe))).take(count);
        cells.map(|(_, cell)| (cell.checkpoint.recipe.clone(), (cell.feature, cell.checkpoint.moment))).collect()
    }
}
