//! Writes scripts whose faults are aimed at the events of programs and of state machines.
//!
//! A script is a chain of faults. Each waits for an earlier one, and then for an event that is likely to follow. At first,
//! that is only the election after the loss of a leader.
//!
//! For programs, an [`EventModel`] learns from earlier runs which [classes of events](EventClass) follow the start-up, a calm
//! period, and the start or the end of each kind of fault. A fault takes the class that its kind has tried least often,
//! which for calls on files is crash-point testing (Pillai et al., OSDI 2014). State machines need no model, because a
//! search can [branch](crate::guided) at any of their steps.

mod chain;
mod coverage;
mod events;
mod fault_space;
mod model;
mod observed;
mod repertoire;
mod script;
#[cfg(test)]
mod tests;

use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Host, Kind, On, Plan, Rounds, Selector, TimedFault, Trigger};
use duress_scenario::{Faults, Scenario};
use tracing::debug;

use self::chain::Chain;
pub use self::coverage::EventCoverage;
pub use self::events::EventClass;
use self::fault_space::{FaultSpace, loses_data};
pub use self::model::EventModel;
pub use self::observed::{ObservedRound, Span};
pub use self::repertoire::Repertoire;
pub use self::script::opening;
pub(crate) use self::script::{ChainedFault, transition_time};
use crate::{ExtraFaults, Tuning, swarm};

/// A script gets no further round once it has this many faults, which keeps it within the size limit of a scenario file.
const MAX_FAULTS: usize = 600;

/// The inputs of a script that differ between the runs of a hunt.
#[derive(Clone, Copy, Debug)]
pub struct ScriptInput {
    pub seed: Seed,
    /// The time that the target takes to replace a leader. It is the unit of all durations.
    pub failover: Duration,
    /// The length of a round.
    pub time: Duration,
    /// Whether the script must have a fault during the start-up, if the scenario allows one.
    pub strikes_startup: bool,
}

/// The faults that may strike before the main phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartupFaults {
    /// Any that may hit any node.
    Any,
    /// Only kills of these nodes, if there are any. The others run commands that cannot be repeated.
    KillsOf(Vec<Host>),
}

/// Writes the scripts of one scenario. Their faults are numbered by position, starting at 1.
pub struct ScriptWriter {
    space: FaultSpace,
    startup: StartupFaults,
    /// The nodes that a kill may hit during the start-up, even if no other fault may strike then.
    interruptible: Vec<Host>,
}

impl ScriptWriter {
    /// The writer for programs. `None` if the plan's faults must keep their distance. With `implies`, a plan that has
    /// partitions also gets delays, and one that has power losses gets slow disks: both only widen the windows in which the
    /// others strike.
    pub fn new(scenario: &Scenario, implies: bool, tuning: Tuning) -> Option<ScriptWriter> {
        let Faults::Planned(plan) = &scenario.faults else { return None };
        // Any additional kind permits overlapping faults, and `slow` is never part of a repertoire.
        let mut kinds = vec![Kind::Slow];
        if implies && !plan.keep_majority && plan.kinds.contains(&Kind::PowerLoss) {
            kinds.push(Kind::SlowDisk);
        }
        let free = Repertoire::new(scenario, &ExtraFaults { kinds, requested: !implies }).kinds;
        if free.is_empty() {
            return None;
        }
        let space = FaultSpace::new(scenario, plan, free, tuning);
        let interruptible = interruptible(scenario, plan);
        let mut writer = ScriptWriter { space, startup: StartupFaults::Any, interruptible };
        if initializes_once(scenario) {
            writer.spare_startup();
        }
        Some(writer)
    }

    /// The writer for one `case` of a hunt of state machines. `None` if the hunt may not aim any fault freely.
    ///
    /// It also aims the plan's link faults and membership changes; the scheduler never overlaps two of the latter. The
    /// plan's remaining faults need the spacing of a planned schedule.
    pub(crate) fn for_machines(
        scenario: &Scenario,
        extras: &ExtraFaults,
        case: &Scenario,
        tuning: Tuning,
    ) -> Option<ScriptWriter> {
        let mut free = Repertoire::new(scenario, extras).kinds;
        let may_drift = free.contains(&Kind::ClockRate);
        free.retain(|kind| *kind != Kind::ClockRate);
        if free.is_empty() {
            return None;
        }
        let mut plan = match &scenario.faults {
            Faults::Planned(plan) => plan.clone(),
            _ => Plan { kinds: Vec::new(), ..Plan::default() },
        };
        plan.kinds.retain(|kind| (kind.on() == On::Links || kind.changes_membership()) && !plan.keep_majority);
        let plan = plan.fit(case.target.members().into(), case.target.has_leader());
        let mut space = FaultSpace::new(case, &plan, free, tuning);
        space.limits_admin = false;
        if may_drift {
            space.max_drift = swarm::max_rate_error(&case.target, extras.requested) as i32;
        }
        Some(ScriptWriter { space, startup: StartupFaults::KillsOf(Vec::new()), interruptible: Vec::new() })
    }

    /// The kinds of faults that the scripts have.
    pub fn kinds(&self) -> &[Kind] {
        &self.space.kinds
    }

    /// The faults that may strike before the main phase.
    pub fn startup(&self) -> &StartupFaults {
        &self.startup
    }

    /// Aims no fault at the first start of nodes that initialize their data.
    pub fn spare_startup(&mut self) {
        self.startup = StartupFaults::KillsOf(self.interruptible.clone());
    }

    /// Whether the start-up has a class of events at which no fault has been aimed, although one may be.
    pub fn has_untested_startup(&self, model: &EventModel) -> bool {
        self.startup != StartupFaults::KillsOf(Vec::new()) && model.has_untried_startup_event()
    }

    /// Whether a run with these choices follows the plan instead. Only a plan can restore old data, or overlap the loss of
    /// data with other faults.
    pub fn defers_to(&self, plan: &Plan, seed: Seed) -> bool {
        if plan.kinds.contains(&Kind::Restore) {
            return true;
        }
        let may_lose_data = plan.kinds.iter().copied().any(loses_data);
        may_lose_data && seed.derive("planned").decide(&[0]).chance(self.space.tuning.planned_share)
    }

    /// The script of a run of programs with up to `max_rounds` rounds, and those rounds.
    pub fn script(&self, model: &mut EventModel, input: ScriptInput, max_rounds: usize) -> (Vec<TimedFault>, Rounds) {
        assert!(max_rounds > 0, "a run has at least one round");
        let mut rounds = Vec::new();
        let mut count = 0;
        let mut spare_nodes = self.space.plan.spare_nodes;
        while rounds.len() < max_rounds && count < MAX_FAULTS {
            let mut faults = self.round(model, input, rounds.len(), spare_nodes);
            for timed in &mut faults {
                add_to_numbers(timed, count as u64);
                spare_nodes -= usize::from(timed.fault.kind() == Kind::AddNode);
            }
            count += faults.len();
            rounds.push(faults);
        }
        debug!(?input, rounds = rounds.len(), faults = count, "wrote a script");
        let all = Rounds::new(Some(input.time), input.time * rounds.len() as u32);
        (all.join(rounds), all)
    }

    fn round(
        &self,
        model: &mut EventModel,
        mut input: ScriptInput,
        round: usize,
        spare_nodes: usize,
    ) -> Vec<TimedFault> {
        if round > 0 {
            input.seed = Seed(input.seed.derive("round").decide(&[round as u64]).bits());
        }
        let mut chain = Chain::new(&self.space, model, input, spare_nodes);
        chain.add_background();
        let may_disturb_startup = round == 0 && self.startup == StartupFaults::Any;
        if round == 0 && matches!(&self.startup, StartupFaults::KillsOf(nodes) if !nodes.is_empty()) {
            chain.interrupt_startup();
        }
        let mut rare = chain.choose_rare_class();
        if may_disturb_startup && input.strikes_startup {
            chain.disturb_startup();
            chain.extend();
        } else if let Some(class) = rare.take_if(|class| chain.needs_calm(class)) {
            chain.begin_at(class);
            chain.extend();
        } else if !chain.rotate_quorums() {
            // A rotation needs a whole cluster at fixed times, which a fault in the start-up would upset.
            if may_disturb_startup {
                chain.disturb_startup();
            }
            chain.extend();
        }
        if let Some(class) = rare {
            chain.await_rare_event(class);
        }
        chain.faults.into_iter().map(ChainedFault::into_program_fault).collect()
    }

    /// The rest of a run of state machines that is paused at `origin`. It begins with the `active` faults, and then
    /// strikes the `victim` at once, if there is one.
    pub(crate) fn resume(
        &self,
        input: ScriptInput,
        origin: Duration,
        active: &[&TimedFault],
        victim: Option<usize>,
    ) -> Vec<ChainedFault> {
        let mut model = EventModel::default();
        let mut chain = Chain::new(&self.space, &mut model, input, self.space.plan.spare_nodes);
        chain.resume_at(origin, active);
        chain.add_background();
        if let Some(node) = victim {
            chain.strike_now(node);
        }
        if !chain.rotate_quorums() {
            chain.extend();
        }
        chain.faults
    }
}

/// Shifts the number of a fault, and those of the faults that it waits for.
fn add_to_numbers(timed: &mut TimedFault, offset: u64) {
    timed.number += offset;
    if let Some(awaited) = timed.when.as_mut().and_then(Trigger::awaited_mut) {
        *awaited = awaited.iter().map(|number| number + offset).collect();
    }
}

/// Whether the start-up has steps that do not expect to be repeated: commands, or nodes that start in order.
fn initializes_once(scenario: &Scenario) -> bool {
    let options = scenario.target.options();
    let has_commands = ["prepare", "setup"].iter().any(|key| options.has(key) && !options.list(key).is_empty());
    let groups = if options.has("after") { options.groups("groups") } else { &[] };
    let mut programs = groups.iter().map(|(_, group)| group).chain([options]);
    let has_order = programs.any(|program| program.has("after") && !program.words("after").is_empty());
    has_commands || has_order || scenario.workload.runs_commands()
}

/// The services of a project that wait for others. They run its migrations, which any deployment can interrupt. The others
/// are mostly databases, whose entrypoints create their data only once. Servers that the plan spares are left out.
pub(crate) fn interruptible(scenario: &Scenario, plan: &Plan) -> Vec<Host> {
    if !scenario.workload.runs_project_tests() || !plan.kinds.contains(&Kind::Kill) {
        return Vec::new();
    }
    let mut all = Vec::new();
    for service in scenario.target.services().into_iter().filter(|service| service.starts_after_others) {
        for node in service.nodes {
            if service.is_job || may_kill(plan, &node) {
                all.push(node);
            }
        }
    }
    all
}

/// Whether a plan has kills that may hit a node.
pub(crate) fn may_kill(plan: &Plan, node: &Host) -> bool {
    let spares = |victims: &Selector| matches!(victims, Selector::Names(names) if !names.contains(node));
    plan.kinds.contains(&Kind::Kill) && !plan.kill.iter().all(spares)
}
