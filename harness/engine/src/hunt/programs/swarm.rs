//! Derives the scenario of each seed.
//!
//! This is swarm testing (A. Groce et al., ISSTA 2012): each run uses a random subset of the fault kinds, actions and
//! victims, at its own pace. Real processes keep their duration and load, because a run takes wall-clock time anyway.
//! Simulated runs are [short and light](super::economy), and most of their faults are [aimed](ScriptWriter).

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::{Kind, Plan, Schedule, TimedFault, Trigger};
use duress_hunt::aiming::{EventModel, ScriptInput, ScriptWriter};
use duress_hunt::guided::Recipe;
use duress_hunt::{Origin, Tuning, subset};
use duress_scenario::{Faults, Override, Scenario};

use super::pin::{schedule, whole_millis};
use super::races::Races;
use super::{economy, races, settings, sizes};
use crate::Failure;

/// The range of the factor by which a plan's interval and duration are multiplied.
const PACE: (f64, f64) = (0.6, 2.5);

/// The scenarios that a hunt can draw.
pub(super) struct Swarm {
    /// The scenario as the user wrote it.
    pub(super) written: Scenario,
    /// The scenario, with additional kinds in its plan.
    pub(super) base: Scenario,
    /// The plan of the additional kinds, if the scenario's own faults are scripted.
    pub(super) extra: Option<Plan>,
    /// Whether `--also` has added faults to the plan. No run as written has those, so each varied run must verify its
    /// faults, which an aimed script with unfired triggers cannot do.
    pub(super) has_requested_faults: bool,
    /// Whether the plan has [implied](super::implied) faults, which no run needs to verify.
    pub(super) has_implied_faults: bool,
    pub(super) races: Races,
    pub(super) is_simulated: bool,
    /// Present if the runs are simulated, and the plan allows faults to be aimed.
    pub(super) writer: Option<ScriptWriter>,
    pub(super) tuning: Tuning,
    /// The swarms of the other numbers of nodes in `target.vary`.
    resized: BTreeMap<u16, Swarm>,
    /// The error in the first variation that was not a valid scenario.
    pub(super) rejected: OnceLock<String>,
}

/// A scenario as `duress run` would read it from a file. Fails if a change has made it invalid.
pub(super) fn validated(scenario: &Scenario, plugins: &PluginCatalog<'_>) -> Result<Scenario, Failure> {
    reparse(scenario, &[], plugins)
}

fn reparse(scenario: &Scenario, overrides: &[Override], plugins: &PluginCatalog<'_>) -> Result<Scenario, Failure> {
    let parsed = Scenario::parse(&scenario.to_yaml(), "the hunt's scenario", overrides, plugins);
    // The text does not carry the permission to run checker programs.
    let Scenario { target, faults, .. } = parsed.map_err(|error| Failure::Usage(error.to_string()))?;
    Ok(Scenario { target, faults, ..scenario.clone() })
}

/// The seed, the length and the faults of a scenario.
pub(super) fn recipe_of(scenario: &Scenario) -> Recipe {
    Recipe::new(scenario.seed.unwrap_or_default(), scenario.duration, schedule(scenario))
        .in_rounds(scenario.limits.round)
}

/// A script of these faults.
pub(super) fn script(faults: Vec<TimedFault>) -> Faults {
    if faults.is_empty() { Faults::None } else { Faults::Scripted(Schedule::new(faults).renumbered()) }
}

/// A script that numbers its faults in the given order. The number decides a fault's random choices.
pub(super) fn in_order(faults: Vec<TimedFault>) -> Faults {
    // Scenario files have microseconds.
    let truncate = |time: Duration| Duration::new(time.as_secs(), time.subsec_micros() * 1_000);
    let numbers: BTreeMap<u64, u64> = faults.iter().map(|timed| timed.number).zip(1..).collect();
    let renumber = |(mut timed, number): (TimedFault, u64)| {
        if let Some(awaited) = timed.when.as_mut().and_then(Trigger::awaited_mut) {
            *awaited = awaited.iter().filter_map(|number| numbers.get(number).copied()).collect();
        }
        TimedFault {
            when: timed.when,
            ..TimedFault::new(number, truncate(timed.at), truncate(timed.duration), timed.fault)
        }
    };
    if faults.is_empty() { Faults::None } else { Faults::Scripted(faults.into_iter().zip(1..).map(renumber).collect()) }
}

impl Swarm {
    /// `also` names the fault kinds and actions to add.
    pub(super) fn new(scenario: &Scenario, also: &[String], plugins: &PluginCatalog<'_>) -> Result<Swarm, Failure> {
        let mut names: Vec<&str> = also.iter().map(String::as_str).filter(|name| *name != "none").collect();
        let preempt = Kind::Preempt.name();
        let is_action = scenario.target.administration().actions.iter().any(|action| action.name == preempt);
        let seeks_races = names.contains(&preempt) && !is_action;
        names.retain(|name| *name != preempt || !seeks_races);
        let only_added = Override::option("--also", "faults", &format!("[{}]", names.join(",")));
        let mut base = scenario.clone();
        let mut extra = None;
        match (&mut base.faults, reparse(scenario, &[only_added], plugins)?.faults) {
            (_, Faults::None) => {}
            (_, Faults::Scripted(_)) => return Err(Failure::Usage("--also takes names of faults or actions".into())),
            (Faults::None, added) => base.faults = added,
            (Faults::Scripted(_), Faults::Planned(added)) => extra = Some(added),
            (Faults::Planned(plan), Faults::Planned(added)) => {
                add_missing(&mut plan.kinds, added.kinds);
                for (kind, effects) in added.effects {
                    add_missing(plan.effects.entry(kind).or_default(), effects);
                }
            }
        }
        let swarm = |varied: &Scenario, extra, resized| {
            Ok::<_, Failure>(Swarm {
                has_requested_faults: base.faults != scenario.faults,
                has_implied_faults: false,
                races: if seeks_races { Races::Requested } else { Races::Never },
                written: scenario.clone(),
                base: validated(varied, plugins)?,
                extra,
                is_simulated: false,
                writer: None,
                tuning: Tuning::PROGRAMS,
                resized,
                rejected: OnceLock::new(),
            })
        };
        let mut resized = BTreeMap::new();
        let rejected = OnceLock::new();
        for nodes in sizes::others(&base.target) {
            let other = sizes::resized(&base, nodes).map_err(Failure::Usage).and_then(|other| {
                let extra = extra.as_ref().and_then(|plan| sizes::fitted(plan, &other.target));
                swarm(&reparse(&other, &sizes::overrides(&other.target), plugins)?, extra, BTreeMap::new())
            });
            let refuse = |error| Failure::Usage(format!("target.vary.nodes: with `nodes: {nodes}`, {error}"));
            match other.map_err(refuse) {
                Ok(other) => _ = resized.insert(nodes, other),
                // A repro keeps `vary`, and its script may name nodes that a smaller cluster lacks.
                Err(error) if matches!(base.faults, Faults::Scripted(_)) => _ = rejected.set(error.to_string()),
                Err(error) => return Err(error),
            }
        }
        Ok(Swarm { rejected, ..swarm(&base, extra, resized)? })
    }

    /// Adds [implied](super::implied) kinds to the plan.
    pub(super) fn imply(&mut self, kinds: &[Kind]) {
        if let Faults::Planned(plan) = &mut self.base.faults {
            plan.kinds.extend(kinds);
            self.has_implied_faults = !kinds.is_empty();
        }
        self.resized.values_mut().for_each(|other| other.imply(kinds));
    }

    /// The swarm with the number of nodes that a seed draws.
    pub(super) fn sized(&self, seed: u64) -> &Swarm {
        settings::nodes(&self.base.target, seed).and_then(|nodes| self.resized.get(&nodes)).unwrap_or(self)
    }

    /// The scenario that has the hosts of all runs.
    pub(super) fn largest(&self) -> &Scenario {
        let is_larger = |other: &&Swarm| other.base.target.nodes() > self.base.target.nodes();
        &self.resized.values().next_back().filter(is_larger).unwrap_or(self).base
    }

    /// The swarm of the simulator. `also` is the option as the user gave it.
    pub(super) fn simulated(self, also: Option<&[String]>, tuning: Tuning) -> Swarm {
        let may_aim = also.is_none_or(|names| names.iter().any(|name| name != "none")) && !self.has_requested_faults;
        let writer = ScriptWriter::new(&self.base, also.is_none(), tuning).filter(|_| may_aim);
        let resized = self.resized.into_iter().map(|(nodes, other)| (nodes, other.simulated(also, tuning))).collect();
        Swarm { is_simulated: true, writer, tuning, resized, ..self }
    }

    /// Aims no fault at the first start of the nodes.
    pub(super) fn spare_startup(&mut self) {
        if let Some(writer) = &mut self.writer {
            writer.spare_startup();
        }
        self.resized.values_mut().for_each(Swarm::spare_startup);
    }

    /// The kinds of faults that a run can have.
    pub(super) fn kinds(&self) -> Vec<Kind> {
        let mut kinds = self.base.fault_kinds();
        kinds.extend(self.extra.iter().flat_map(|plan| &plan.kinds));
        add_missing(&mut kinds, Vec::from_iter((self.races == Races::Requested).then_some(Kind::Preempt)));
        add_missing(&mut kinds, self.writer.iter().flat_map(ScriptWriter::kinds).copied().collect());
        kinds
    }

    /// The scenario of a run. A derived case that is not a valid scenario is replaced by that of its seed.
    pub(super) fn scenario(&self, origin: &Origin, plugins: &PluginCatalog<'_>) -> Scenario {
        let seed = origin.seed();
        let swarm = self.sized(origin.seed());
        let recipe = match origin {
            Origin::Written(_) => return Scenario { seed: Some(seed), ..self.written.clone() },
            Origin::Seed(_) => return self.draw(seed, plugins),
            Origin::Derived(recipe) => recipe,
        };
        let mut faults = recipe.schedule().to_vec();
        faults.sort_by_key(|timed| timed.number);
        let lengths = (recipe.time(), recipe.round());
        if recipe.is_unvaried() {
            let own = Scenario { seed: Some(seed), ..self.base.clone() };
            let loaded = if self.is_simulated { economy::steady(&own, &self.tuning) } else { own };
            let unvaried = self.complete(loaded, in_order(faults), lengths, &[], plugins);
            return unvaried.unwrap_or_else(|| self.draw(seed, plugins));
        }
        let loaded = if races::only_preempts(&faults) { swarm.contended(seed) } else { swarm.with_load(seed) };
        let faults = match recipe.round() {
            Some(_) if faults.is_empty() => swarm.faults_of(seed).0,
            _ => in_order(faults),
        };
        let derived = swarm.complete(loaded, faults, lengths, &settings::draw(&swarm.base.target, seed), plugins);
        derived.unwrap_or_else(|| self.draw(seed, plugins))
    }

    /// The scenario of a seed. A variation that is not a valid scenario is replaced by the unchanged one.
    pub(super) fn draw(&self, seed: u64, plugins: &PluginCatalog<'_>) -> Scenario {
        let swarm = self.sized(seed);
        let (faults, time) = swarm.faults_of(seed);
        let settings = settings::draw(&swarm.base.target, seed);
        let varied = swarm.complete(swarm.with_load(seed), faults, (time, swarm.base.limits.round), &settings, plugins);
        varied.unwrap_or_else(|| Scenario { seed: Some(seed), ..swarm.base.clone() })
    }

    /// The faults and the length of a seed's run.
    fn faults_of(&self, seed: u64) -> (Faults, Duration) {
        let choices = Seed(seed).derive("swarm");
        let time = self.base.duration;
        let round = self.base.rounds().length;
        match (&self.base.faults, &self.extra) {
            (Faults::Planned(plan), _) if self.is_simulated => {
                let (plan, input) = self.script_input(plan, seed, None);
                match self.writer_for(&plan, input) {
                    Some(writer) => (in_order(writer.script(&mut EventModel::default(), input, 1).0), input.time),
                    None => {
                        // A shorter run would compress the plan further.
                        let kinds = plan.drawable_kinds().len().max(2) as u32;
                        let time = input.time.max(plan.interval * kinds).min(round);
                        (Faults::Planned(plan), time)
                    }
                }
            }
            (Faults::Planned(plan), _) => (Faults::Planned(pace(subset(plan, choices), choices, round)), time),
            (Faults::Scripted(own), Some(extra)) => {
                let added = pace(subset(extra, choices), choices, time).schedule(choices, time);
                let after_own =
                    |timed: &TimedFault| TimedFault { number: timed.number + own.len() as u64, ..timed.clone() };
                (script(own.iter().cloned().chain(added.faults().iter().map(after_own)).collect()), time)
            }
            (faults, _) => (faults.clone(), time),
        }
    }

    /// The case of a seed after other runs. `count_rounds` gives the number of rounds of some length, and with
    /// `strikes_startup` a fault comes while the cluster starts. `None` if the case would be the seed's own.
    pub(super) fn informed(
        &self,
        seed: u64,
        failover: Option<Duration>,
        model: &mut EventModel,
        count_rounds: &dyn Fn(Duration) -> usize,
        strikes_startup: bool,
    ) -> Option<Recipe> {
        let Faults::Planned(plan) = &self.base.faults else { return None };
        let may_have_rounds = self.with_load(seed).obstacle_to_rounds().is_none();
        let count_rounds = |length: Duration| if may_have_rounds { count_rounds(length) } else { 1 };
        let (plan, input) = self.script_input(plan, seed, failover);
        if let Some(writer) = self.writer_for(&plan, input) {
            let (faults, rounds) =
                writer.script(model, ScriptInput { strikes_startup, ..input }, count_rounds(input.time));
            let Faults::Scripted(faults) = in_order(faults) else { return None };
            return Some(Recipe::new(seed, rounds.total, faults).in_rounds(Some(rounds.length)));
        }
        // A plan has safeguards that its script would lack, so the rounds repeat the seed's plan.
        let (_, length) = self.faults_of(seed);
        let rounds = if self.base.rounds().count() == 1 { count_rounds(length) } else { 1 };
        (rounds > 1).then(|| Recipe::new(seed, length * rounds as u32, Vec::new()).in_rounds(Some(length)))
    }

    /// The scenario with the load of a seed.
    fn with_load(&self, seed: u64) -> Scenario {
        let scenario = Scenario { seed: Some(seed), ..self.base.clone() };
        match scenario.faults {
            Faults::Planned(_) if self.is_simulated => {
                economy::lighten(&scenario, Seed(seed).derive("load"), &self.tuning)
            }
            _ => scenario,
        }
    }

    /// The scenario with the load and the CPUs that races need.
    pub(super) fn contended(&self, seed: u64) -> Scenario {
        races::contended(&Scenario { seed: Some(seed), ..self.base.clone() }, Seed(seed).derive("load"))
    }

    /// The scenario of a seed with these faults, this length, this length of its rounds and these settings.
    fn complete(
        &self,
        loaded: Scenario,
        faults: Faults,
        (time, round): (Duration, Option<Duration>),
        settings: &[Override],
        plugins: &PluginCatalog<'_>,
    ) -> Option<Scenario> {
        let mut scenario = Scenario { faults, duration: time, ..loaded };
        scenario.limits.round = round.filter(|round| *round < time);
        scenario.steps.retain(|step| step.at < time);
        // Healing only a quorum injects faults of its own.
        scenario.limits.heal.take_if(|_| scenario.faults == Faults::None && self.base.faults != Faults::None);
        reparse(&scenario, settings, plugins).inspect_err(|error| _ = self.rejected.set(error.to_string())).ok()
    }

    /// The plan of a simulated run, and the input of its script.
    fn script_input(&self, plan: &Plan, seed: u64, failover: Option<Duration>) -> (Plan, ScriptInput) {
        let choices = Seed(seed).derive("swarm");
        let longest = self.base.rounds().length;
        let failover = failover.unwrap_or_else(|| economy::guess_failover(plan, choices)).min(longest / 6);
        let time = economy::length(&self.base, failover, choices, &self.tuning).min(longest);
        let plan = economy::compress(subset(plan, choices), failover, choices);
        (plan, ScriptInput { seed: choices, failover, time, strikes_startup: false })
    }

    /// The writer of a run's script, unless the run follows its plan.
    fn writer_for(&self, plan: &Plan, input: ScriptInput) -> Option<&ScriptWriter> {
        self.writer.as_ref().filter(|writer| !writer.defers_to(plan, input.seed))
    }
}

fn add_missing<T: PartialEq>(items: &mut Vec<T>, mut added: Vec<T>) {
    added.retain(|item| !items.contains(item));
    items.append(&mut added);
}

/// The plan at another pace.
fn pace(mut plan: Plan, seed: Seed, time: Duration) -> Plan {
    // Whole slots fill the run, so that it does not end with a long idle period.
    let pace = seed.derive("pace").decide(&[0]).log_uniform(PACE.0, PACE.1);
    let interval = time.div_f64((time.div_duration_f64(plan.interval) / pace).round().max(plan.overlap.into()));
    plan.duration = whole_millis(plan.duration.mul_f64(interval.div_duration_f64(plan.interval)));
    plan.interval = Duration::from_millis(interval.as_millis() as u64);
    plan
}
