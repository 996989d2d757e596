//! The cases of a guided search of processes. They suit the events and the costs that earlier runs have shown.

use duress_core::seed::Seed;
use duress_hunt::Control;
use duress_hunt::guided::Recipe;
use duress_scenario::Faults;

use super::executor::ProgramExecutor;
use super::swarm::Swarm;
use crate::real::pool::lock;

impl ProgramExecutor<'_> {
    /// A new case for the task's seed. `None` if it would be the case that the seed has anyway.
    pub(super) fn informed(&self, control: &Control<'_>) -> Option<Recipe> {
        let experience = lock(&self.experience);
        let mut model = lock(&self.opened().1.model);
        let swarm = self.swarm.sized(control.seed.0);
        if let Some(recipe) = self.race_case(swarm, control.seed) {
            return Some(recipe);
        }
        // A cluster starts only once in each run, so many rounds would leave few runs for faults during the start.
        let tests_startup = swarm.writer.as_ref().is_some_and(|writer| writer.has_untested_startup(&model))
            && experience.single_round_share() < swarm.tuning.startup_time_share;
        // The user who asks for a number of runs does not expect each to take ten times as long.
        let time_left = control.time_left().filter(|_| self.request.options.seeds.is_none() && !tests_startup);
        let count_rounds = |length| time_left.map_or(1, |left| experience.rounds(length, left));
        let failover = experience.failover(control.seed);
        let recipe = swarm.informed(control.seed.0, failover, &mut model, &count_rounds, tests_startup);
        tracing::debug!(seed = control.seed.0, ?failover, tests_startup, "drew an informed case");
        recipe
    }

    /// The case of a seed that looks for races. Without random faults, the hunt has nothing else to vary.
    fn race_case(&self, swarm: &Swarm, seed: Seed) -> Option<Recipe> {
        let mut races = lock(self.opened().1.races.as_ref()?);
        let tuning = &swarm.tuning;
        // The share is that of the whole hunt, so it must not follow a size that varies.
        let is_timed = self.request.options.seeds.is_none();
        let share = if self.swarm.largest().target.nodes() == 1 {
            tuning.single_node_race_share
        } else if is_timed && races.is_late() {
            tuning.late_race_share.min(tuning.race_share)
        } else {
            tuning.race_share
        };
        let is_due = match swarm.base.faults {
            Faults::Planned(_) => races.takes_turn(share, is_timed),
            _ => races.is_promising(),
        };
        is_due.then(|| races.draw(&swarm.contended(seed.0), seed.0))
    }

    /// A stored case, without the rounds for which the search has no time.
    pub(super) fn fitted(&self, recipe: &Recipe, control: &Control<'_>) -> Recipe {
        match recipe.round().zip(control.time_left()) {
            Some((length, left)) => recipe.first_rounds(lock(&self.experience).affordable_rounds(length, left)),
            None => recipe.clone(),
        }
    }
}
