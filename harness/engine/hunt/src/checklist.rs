//! The obvious experiments for a scenario, with which every hunt of processes starts.
//!
//! A real stack gets only a few runs in a minute, so a search cannot be trusted to reach them by chance. Each kind of fault
//! in the plan hits each node alone and all nodes at once, for longer than the clients wait. No experiment has a victim that
//! the plan does not allow.

mod aimed_kills;
mod progress;
mod victims;

use std::time::Duration;

use duress_core::seed::Seed;
use duress_fault::{Effect, Fault, Grudge, Host, Kind, On, Plan, Selector, Sides, TimedFault};
use duress_scenario::{Faults, Scenario};
use smol_str::SmolStr;

pub use self::aimed_kills::Traffic;
pub use self::progress::{ChecklistProgress, ChecklistRun};
use self::victims::Victims;
use crate::recipe::root::MIN_TIME;

/// The kinds whose damage only shows when the second one follows on the same node.
const PAIRS: [(Kind, Kind); 3] =
    [(Kind::SyncFails, Kind::PowerLoss), (Kind::SyncLies, Kind::PowerLoss), (Kind::FullDisk, Kind::Kill)];
/// The timeout that is assumed for the user's own tests, whose clients are unknown.
const TIMEOUT_OF_TESTS: Duration = Duration::from_secs(5);
/// A fault outlasts the clients' timeout by this factor, so that it also meets their next attempt.
const TIMEOUTS_PER_FAULT: f64 = 1.5;
/// In a short scenario, the faults may take at most this share of the time.
const MAX_FAULT_SHARE: f64 = 0.7;
/// The range of the share of an experiment's rest that comes before its faults. It varies, or else every fault would meet a
/// periodic task in the same phase.
const LEAD: (f64, f64) = (0.6, 0.9);

/// The name of an experiment in output and in stored totals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExperimentName {
    /// The kind of fault, such as "kill".
    pub fault: SmolStr,
    /// The node, the service or the role.
    pub victim: SmolStr,
}

/// One entry of a checklist.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// Unique within the checklist.
    pub name: ExperimentName,
    /// The faults, and the moments at which they strike.
    pub steps: Steps,
}

/// The course of an experiment.
#[derive(Clone, Debug)]
pub enum Steps {
    /// Each fault starts when the one before has ended.
    InTurn(Vec<Fault>),
    /// The upgrade from the previous release. Its run starts with that release, so it has no other experiment.
    Rollout(Fault),
    /// These nodes are killed several times during their first start.
    KillsAtFirstStart(Vec<Host>),
    /// In each of several slots, this worker is killed at another step of a job.
    KillsDuringJobs(Host),
}

impl Experiment {
    /// The number of [slots](Checklist::slot) that it takes.
    pub fn slots(&self) -> u32 {
        if matches!(self.steps, Steps::KillsDuringJobs(_)) { aimed_kills::KILLS_PER_WORKER } else { 1 }
    }

    /// Whether its script depends on the [`Traffic`] of an earlier run.
    pub fn needs_traffic(&self) -> bool {
        matches!(self.steps, Steps::KillsAtFirstStart(_) | Steps::KillsDuringJobs(_))
    }

    /// Whether it can share a run with others.
    pub fn shares_run(&self) -> bool {
        !matches!(self.steps, Steps::Rollout(_))
    }
}

/// The experiments of a scenario, and their timing.
#[derive(Clone, Debug, Default)]
pub struct Checklist {
    /// In the order of their runs. Empty unless the faults are random.
    pub experiments: Vec<Experiment>,
    /// The time for which the faults of an experiment last, together.
    hold: Duration,
    /// The time of an experiment without faults.
    rest: Duration,
}

impl Checklist {
    /// The checklist for a scenario's plan. Only a simulated kill can strike at a message.
    pub fn new(scenario: &Scenario, is_simulated: bool) -> Checklist {
        let plan = match &scenario.faults {
            // The faults of a single test last for all of it.
            Faults::Planned(plan) if !scenario.workload.runs_single_test() => plan,
            _ => return Checklist::default(),
        };
        let longest = scenario.rounds().length;
        let hold = whole_millis(hold(scenario, plan).min(longest.mul_f64(MAX_FAULT_SHARE)));
        let rest = plan.interval.saturating_sub(plan.duration).max(MIN_TIME).min(longest - hold);
        Checklist { experiments: experiments(scenario, plan, is_simulated), hold, rest: whole_millis(rest) }
    }

    /// The length of a usual experiment. It is at most that of the scenario's rounds.
    pub fn slot(&self) -> Duration {
        self.hold + self.rest
    }

    /// The faults of each of these experiments, one slot after the other. They are numbered in order, starting at 1.
    pub fn script(&self, experiments: &[Experiment], seed: Seed, traffic: &Traffic) -> Vec<Vec<TimedFault>> {
        let mut script: Vec<Vec<TimedFault>> = Vec::new();
        let mut slot = 0;
        for experiment in experiments {
            let first = 1 + script.iter().map(Vec::len).sum::<usize>() as u64;
            script.push(match &experiment.steps {
                Steps::InTurn(faults) => self.in_turn(faults, first, self.start(slot, seed)),
                Steps::Rollout(fault) => self.in_turn(std::slice::from_ref(fault), first, self.start(slot, seed)),
                Steps::KillsAtFirstStart(nodes) => traffic.kills_at_first_start(nodes, first),
                Steps::KillsDuringJobs(node) => {
                    let starts = (slot..slot + experiment.slots()).map(|slot| self.start(slot, seed));
                    traffic.kills_during_jobs(node, first, starts, self.hold / 2)
                }
            });
            slot += experiment.slots();
        }
        script
    }

    /// The time of the first fault in a slot.
    fn start(&self, slot: u32, seed: Seed) -> Duration {
        let earliest = self.rest.mul_f64(LEAD.0);
        let latest = self.rest.mul_f64(LEAD.1);
        self.slot() * slot + whole_millis(seed.derive("checklist").decide(&[slot.into()]).between(earliest, latest))
    }

    fn in_turn(&self, faults: &[Fault], first_number: u64, start: Duration) -> Vec<TimedFault> {
        let duration = whole_millis(self.hold / faults.len() as u32);
        let timed = |(fault, index): (&Fault, u32)| {
            TimedFault::fitted(first_number + u64::from(index), start + duration * index, duration, fault.clone())
        };
        faults.iter().zip(0..).map(timed).collect()
    }
}

fn whole_millis(time: Duration) -> Duration {
    Duration::new(time.as_secs(), time.subsec_millis() * 1_000_000)
}

/// The duration of a fault that outlasts the clients' timeout.
fn hold(scenario: &Scenario, plan: &Plan) -> Duration {
    // A longer fault could exceed the bounds on which such a target relies.
    if scenario.target.facts().synchronous {
        return plan.duration;
    }
    let timeout = if scenario.workload.runs_commands() { TIMEOUT_OF_TESTS } else { scenario.target.attempt_timeout() };
    plan.duration.max(timeout.mul_f64(TIMEOUTS_PER_FAULT))
}

fn experiments(scenario: &Scenario, plan: &Plan, is_simulated: bool) -> Vec<Experiment> {
    let victims = Victims::new(scenario, plan);
    let kinds = plan.drawable_kinds();
    let mut all = Vec::new();
    for kind in kinds.iter().filter(|kind| !kind.is_admin()) {
        all.extend(on_each_victim(*kind, plan, &victims));
    }
    // Kills find the most, and a run ends at its first finding.
    let is_kill = |experiment: &Experiment| experiment.name.fault == Kind::Kill.name();
    all.sort_by_key(|experiment| (experiment.name.victim != victims::ALL_NODES, !is_kill(experiment)));
    if is_simulated {
        all.splice(..0, aimed_kills::experiments(scenario, plan));
    }
    for (first, second) in PAIRS.into_iter().filter(|(first, second)| kinds.contains(first) && kinds.contains(second)) {
        all.extend(pair([first, second], plan, &victims));
    }
    // These may change the cluster for good, so they come last.
    for kind in kinds.iter().filter(|kind| kind.is_admin()) {
        all.extend(administrative(*kind, plan, &victims));
    }
    // The user has named the previous release for the sake of its upgrade.
    all.sort_by_key(Experiment::shares_run);
    let mut unique: Vec<Experiment> = Vec::new();
    for experiment in all {
        if unique.iter().all(|other| other.name != experiment.name) {
            unique.push(experiment);
        }
    }
    unique
}

/// The experiments of a kind. They take turns with its effects.
fn on_each_victim(kind: Kind, plan: &Plan, victims: &Victims<'_>) -> Vec<Experiment> {
    let effects = plan.effects(kind);
    let experiment = |victim: SmolStr, fault: Option<Fault>| {
        let name = ExperimentName { fault: kind.name().into(), victim };
        Some(Experiment { name, steps: Steps::InTurn(vec![fault?]) })
    };
    match kind.on() {
        On::Links => (victims.grudges().into_iter().zip(effects.iter().cycle()))
            .filter_map(|((name, grudge), effect)| experiment(name, on_links(grudge, effect, plan)))
            .collect(),
        On::Hosts => (victims.selectors(kind).into_iter().zip(effects.iter().cycle()))
            .filter_map(|(selector, effect)| experiment(victims.name(&selector), on_hosts(selector, effect)))
            .collect(),
    }
}

/// Two kinds on the first node that the plan allows for both.
fn pair(kinds: [Kind; 2], plan: &Plan, victims: &Victims<'_>) -> Option<Experiment> {
    let [first, second] = kinds.map(|kind| victims.selectors(kind));
    let is_one_node = |selector: &Selector| matches!(selector, Selector::Names(names) if names.len() == 1);
    let selector = first.into_iter().find(|selector| is_one_node(selector) && second.contains(selector))?;
    let faults = kinds.iter().map(|kind| on_hosts(selector.clone(), plan.effects(*kind).first()?));
    let fault = format!("{} before {}", kinds[0], kinds[1]).into();
    let name = ExperimentName { fault, victim: victims.name(&selector) };
    Some(Experiment { name, steps: Steps::InTurn(faults.collect::<Option<_>>()?) })
}

/// Each action and each upgrade once, and one fault of any other kind. Wiping every node in turn would test only how fast
/// the target copies its data.
fn administrative(kind: Kind, plan: &Plan, victims: &Victims<'_>) -> Vec<Experiment> {
    let allowed = plan.victims(kind);
    let upgrades_all = kind == Kind::Upgrade && allowed.contains(&Selector::All);
    let Some(selector) = (if upgrades_all { Some(&Selector::All) } else { allowed.first() }) else { return Vec::new() };
    let mut effects = plan.effects(kind);
    if !matches!(kind, Kind::Action | Kind::Upgrade) {
        effects.truncate(1);
    }
    let mut experiments = Vec::new();
    for effect in effects {
        let Effect::Admin(effect) = effect else { continue };
        let mut name = ExperimentName { fault: effect.to_string().into(), victim: victims.name(selector) };
        let fault = Fault::Admin { selector: selector.clone(), effect };
        let steps = if kind == Kind::Upgrade && plan.has_rollout {
            name.victim = "the previous release".into();
            Steps::Rollout(fault)
        } else {
            Steps::InTurn(vec![fault])
        };
        experiments.push(Experiment { name, steps });
    }
    experiments
}

fn on_hosts(selector: Selector, effect: &Effect) -> Option<Fault> {
    let Effect::Hosts(effect) = *effect else { return None };
    Some(Fault::Hosts { selector, effect })
}

fn on_links(grudge: Grudge, effect: &Effect, plan: &Plan) -> Option<Fault> {
    let Effect::Links(effect) = *effect else { return None };
    let clients = if grudge.has_sides() { plan.clients } else { Sides::Stay };
    Some(Fault::Links { grudge, clients, effect, port: plan.port })
}
