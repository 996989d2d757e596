//! Aims faults at the events of programs and of state machines.
//!
//! There is one rule. Runs show which [classes of events](EventClass) follow the start-up, a calm period, and the start
//! or the end of each kind of fault. A new run is a chain of faults, in which each waits for an event that is likely to
//! follow an earlier one. Among those events, it takes the class that its kind of fault has tried least often.
//! Some faults take the kind that has least often overlapped their predecessor, so that a hunt goes through all pairs.
//! A class that is too rare to wait for gets a branch from a run that had it.
//! Some runs instead pass the work from one bare majority to the next, which such a chain would hardly ever do.

mod chain;
mod coverage;
mod events;
mod knowledge;
mod moves;
mod repertoire;
mod script;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Fault, Host, Kind, On, Plan, Selector, TimedFault};
use duress_scenario::{Faults, Scenario};

use self::chain::Chain;
pub use self::coverage::EventCoverage;
pub use self::events::EventClass;
pub use self::knowledge::{Course, Knowledge, Lesson, Span};
use self::moves::Moves;
pub use self::repertoire::Repertoire;
pub use self::script::opening;
pub(crate) use self::script::{Link, transition_time};
use crate::{ExtraFaults, Tuning, swarm};

/// The event of an earlier run at which a branch begins.
#[derive(Clone, Debug)]
pub struct Landmark {
    /// The time since the start of the main phase.
    pub at: Duration,
    /// The node's position among all nodes.
    pub node: usize,
    /// `None` if no trigger can wait for the event.
    pub class: Option<EventClass>,
}

/// The inputs that differ between the runs of a hunt.
#[derive(Clone, Copy)]
pub struct Frame {
    pub seed: Seed,
    /// The time that the target takes to replace a leader. It is the unit of all durations.
    pub failover: Duration,
    /// The length of the main phase.
    pub time: Duration,
}

/// Writes the scripts of one scenario. Their faults are numbered by position, starting at 1.
pub struct ScriptWriter {
    moves: Moves,
    /// Whether a fault may strike before the main phase. Commands that prepare a cluster cannot be repeated.
    pub may_disturb_startup: bool,
    /// The nodes that a kill may hit before the main phase nevertheless.
    pub interruptible: Vec<Host>,
}

impl ScriptWriter {
    /// `None` if the plan's faults must keep their distance. With `implies`, a plan that has partitions also gets delays,
    /// and one that has power losses gets slow disks: both only widen the windows in which the others strike.
    pub fn new(scenario: &Scenario, implies: bool, tuning: Tuning) -> Option<ScriptWriter> {
        let Faults::Planned(plan) = &scenario.faults else { return None };
        let slows_disks = implies && !plan.keep_majority && plan.kinds.contains(&Kind::PowerLoss);
        // Any additional kind permits overlapping faults, and `slow` is never part of a repertoire.
        let kinds = [Kind::Slow].into_iter().chain(slows_disks.then_some(Kind::SlowDisk)).collect();
        let free = Repertoire::new(scenario, &ExtraFaults { kinds, requested: !implies }).kinds;
        let options = scenario.target.options();
        let has_commands = ["prepare", "setup"].iter().any(|key| options.has(key) && !options.list(key).is_empty());
        let groups = if options.has("after") { options.groups("groups") } else { &[] };
        let mut programs = groups.iter().map(|(_, group)| group).chain([options]);
        let has_order = programs.any(|program| program.has("after") && !program.words("after").is_empty());
        // First commands initialize their data in steps that they do not expect to repeat.
        let has_commands = has_commands || scenario.workload.runs_commands();
        (!free.is_empty()).then(|| ScriptWriter {
            moves: Moves::new(scenario, plan, free, tuning),
            may_disturb_startup: !has_commands && !has_order,
            interruptible: interruptible(scenario, plan),
        })
    }

    /// The writer for one `case` of a hunt of state machines. `None` if the hunt may not aim any fault freely.
    ///
    /// It also aims the plan's link faults and membership changes; the scheduler never overlaps two of the latter. The
    /// plan's remaining faults need the spacing of a planned schedule.
    pub(crate) fn for_machines(
        (scenario, extras): (&Scenario, &ExtraFaults),
        case: &Scenario,
        tuning: Tuning,
    ) -> Option<ScriptWriter> {
        let mut plan = match &scenario.faults {
            Faults::Planned(plan) => plan.clone(),
            _ => Plan { kinds: Vec::new(), ..Plan::default() },
        };
        plan.kinds.retain(|kind| (kind.on() == On::Links || kind.changes_membership()) && !plan.keep_majority);
        let (drifts, free): (Vec<Kind>, _) =
            Repertoire::new(scenario, extras).kinds.into_iter().partition(|kind| *kind == Kind::ClockRate);
        let plan =
            Some(plan.fit(case.target.members().into(), case.target.has_leader())).filter(|_| !free.is_empty())?;
        let mut moves = Moves::new(case, &plan, free, tuning);
        moves.limits_admin = false;
        if !drifts.is_empty() {
            moves.max_drift = swarm::max_rate_error(&case.target, extras.requested) as i32;
        }
        Some(ScriptWriter { moves, may_disturb_startup: false, interruptible: Vec::new() })
    }

    /// The kinds of faults that the scripts have.
    pub fn kinds(&self) -> &[Kind] {
        &self.moves.kinds
    }

    /// Whether a run with these choices follows the plan instead. Only a plan can restore old data, or overlap the loss of
    /// data with other faults.
    pub fn defers_to(&self, plan: &Plan, seed: Seed) -> bool {
        plan.kinds.contains(&Kind::Restore)
            || (plan.kinds.iter().any(|kind| moves::loses_data(*kind))
                && seed.derive("planned").decide(&[0]).chance(self.moves.tuning.planned_share))
    }

    /// The script of a whole run.
    pub fn start(&self, knowledge: &mut Knowledge, frame: Frame) -> Vec<TimedFault> {
        let mut chain = Chain::new(&self.moves, knowledge, frame, &|_| true);
        chain.add_background();
        if !self.may_disturb_startup && !self.interruptible.is_empty() {
            chain.interrupt_startup();
        }
        if !chain.hand_over() {
            if self.may_disturb_startup {
                chain.disturb_startup();
            }
            chain.extend();
        }
        chain.links.into_iter().map(Link::into_fault).collect()
    }

    /// The rest of a run that is paused at `origin`. It begins with a link for each of the `active` faults, and may then
    /// have a fault that strikes a node at once.
    pub(crate) fn resume(
        &self,
        knowledge: &mut Knowledge,
        frame: Frame,
        (origin, active): (Duration, &[&TimedFault]),
        struck: Option<usize>,
    ) -> Vec<Link> {
        let mut chain = Chain::new(&self.moves, knowledge, frame, &|_| true);
        chain.origin = origin;
        active.iter().for_each(|timed| chain.adopt(timed));
        chain.add_background();
        struck.and_then(|node| chain.strike(&Landmark { at: origin, node, class: None }));
        if !chain.hand_over() {
            chain.extend();
        }
        chain.links
    }

    /// The faults of `parent` up to a landmark, a fault at that event, and a chain from there. `spans` are the times of the
    /// parent's faults. `None` if one of the earlier faults must not overlap with others.
    pub fn branch(
        &self,
        knowledge: &mut Knowledge,
        frame: Frame,
        (parent, spans): (&[TimedFault], &BTreeMap<u64, Span>),
        landmark: &Landmark,
    ) -> Option<Vec<TimedFault>> {
        // Disk faults change the file system from the start, so a branch has some exactly if its parent has.
        let has_disk_faults = parent.iter().any(|timed| needs_disk(&timed.fault));
        let allows = |kind: Kind| {
            !self.moves.is_exclusive(kind) && kind != Kind::AddNode && (has_disk_faults || !self.moves.needs_disk(kind))
        };
        let attempt = |number: u64| {
            let frame = Frame { seed: Seed(frame.seed.decide(&[number]).bits()), ..frame };
            let mut chain = Chain::new(&self.moves, knowledge, frame, &allows);
            chain.inherit(parent, spans, landmark.at)?;
            chain.strike(landmark)?;
            chain.extend();
            let faults: Vec<TimedFault> = chain.links.into_iter().map(Link::into_fault).collect();
            Some(faults).filter(|faults| faults.iter().any(|one| needs_disk(&one.fault)) == has_disk_faults)
        };
        (0..8).find_map(attempt)
    }
}

/// The services of a project that wait for others. They run its migrations, which any deployment can interrupt. The others
/// are mostly databases, whose entrypoints create their data only once. Servers that the plan spares are left out.
fn interruptible(scenario: &Scenario, plan: &Plan) -> Vec<Host> {
    if !scenario.workload.runs_project_tests() || !plan.kinds.contains(&Kind::Crash) {
        return Vec::new();
    }
    let mut all = Vec::new();
    for service in scenario.target.services().into_iter().filter(|service| service.starts_after_others) {
        for node in service.nodes {
            let is_spared =
                plan.crash.iter().all(|victims| matches!(victims, Selector::Names(names) if !names.contains(&node)));
            if service.is_job || !is_spared {
                all.push(node);
            }
        }
    }
    all
}

/// Whether a fault needs the modelled disk.
pub fn needs_disk(fault: &Fault) -> bool {
    matches!(fault, Fault::Hosts { effect, .. } if effect.needs_disk())
}
