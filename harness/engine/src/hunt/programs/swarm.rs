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
use duress_hunt::aiming::{Frame, Knowledge, ScriptWriter};
use duress_hunt::{Origin, Tuning, subset};
use duress_scenario::{Faults, Override, Scenario};

use super::pin::whole_millis;
use super::{economy, settings, sizes};
use crate::Failure;

/// The range of the factor by which a plan's interval and duration are multiplied.
const PACE: (f64, f64) = (0.6, 2.5);

/// The lessons of earlier runs: the time that the target takes to replace a leader, and its events.
pub(super) type Hindsight<'a> = (Option<Duration>, &'a mut Knowledge);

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
            ..TimedFault::new(number, truncate(timed.at), truncate(timed.lasts), timed.fault)
        }
    };
    if faults.is_empty() { Faults::None } else { Faults::Scripted(faults.into_iter().zip(1..).map(renumber).collect()) }
}

impl Swarm {
    /// `also` names the fault kinds and actions to add.
    pub(super) fn new(scenario: &Scenario, also: &[String], plugins: &PluginCatalog<'_>) -> Result<Swarm, Failure> {
        let names: Vec<&str> = also.iter().map(String::as_str).filter(|name| *name != "none").collect();
        let only_added = Override::option("--also", "faults", &format!("[{}]", names.join(",")));
        let (mut base, mut extra) = (scenario.clone(), None);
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
        let (mut resized, rejected) = (BTreeMap::new(), OnceLock::new());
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
            writer.may_disturb_startup = false;
        }
        self.resized.values_mut().for_each(Swarm::spare_startup);
    }

    /// The kinds of faults that a run can have.
    pub(super) fn kinds(&self) -> Vec<Kind> {
        let mut kinds = self.base.fault_kinds();
        kinds.extend(self.extra.iter().flat_map(|plan| &plan.kinds));
        add_missing(&mut kinds, self.writer.iter().flat_map(ScriptWriter::kinds).copied().collect());
        kinds
    }

    /// The scenario of a run. A derived case that is not a valid scenario is replaced by that of its seed.
    pub(super) fn scenario(&self, origin: &Origin, plugins: &PluginCatalog<'_>) -> Scenario {
        let derived = origin.recipe().and_then(|recipe| {
            let mut faults = recipe.schedule().to_vec();
            faults.sort_by_key(|timed| timed.number);
            self.sized(origin.seed()).complete(origin.seed(), in_order(faults), recipe.time(), plugins)
        });
        match origin {
            Origin::Written(seed) => Scenario { seed: Some(*seed), ..self.written.clone() },
            _ => derived.unwrap_or_else(|| self.draw(origin.seed(), plugins)),
        }
    }

    /// The scenario of a seed. A variation that is not a valid scenario is replaced by the unchanged one.
    pub(super) fn draw(&self, seed: u64, plugins: &PluginCatalog<'_>) -> Scenario {
        self.draw_for(seed, (None, &mut Knowledge::default()), plugins)
    }

    /// Like [`draw`](Self::draw), but after other runs.
    pub(super) fn draw_for(&self, seed: u64, hindsight: Hindsight<'_>, plugins: &PluginCatalog<'_>) -> Scenario {
        self.sized(seed).vary(seed, hindsight, plugins)
    }

    /// The same, but with the nodes of this swarm.
    pub(super) fn vary(&self, seed: u64, hindsight: Hindsight<'_>, plugins: &PluginCatalog<'_>) -> Scenario {
        let (choices, time) = (Seed(seed).derive("swarm"), self.base.time);
        let (faults, time) = match (&self.base.faults, &self.extra) {
            (Faults::Planned(plan), _) if self.is_simulated => self.dense(plan, seed, hindsight),
            (Faults::Planned(plan), _) => (Faults::Planned(pace(subset(plan, choices), choices, time)), time),
            (Faults::Scripted(own), Some(extra)) => {
                let added = pace(subset(extra, choices), choices, time).schedule(choices, time);
                let after_own =
                    |timed: &TimedFault| TimedFault { number: timed.number + own.len() as u64, ..timed.clone() };
                (script(own.iter().cloned().chain(added.faults().iter().map(after_own)).collect()), time)
            }
            (faults, _) => (faults.clone(), time),
        };
        self.complete(seed, faults, time, plugins).unwrap_or_else(|| Scenario { seed: Some(seed), ..self.base.clone() })
    }

    /// The scenario with the load of a seed. A branch shares it with its parent.
    fn with_load(&self, seed: u64) -> Scenario {
        let scenario = Scenario { seed: Some(seed), ..self.base.clone() };
        match scenario.faults {
            Faults::Planned(_) if self.is_simulated => {
                economy::lighten(&scenario, Seed(seed).derive("load"), &self.tuning)
            }
            _ => scenario,
        }
    }

    fn complete(&self, seed: u64, faults: Faults, time: Duration, plugins: &PluginCatalog<'_>) -> Option<Scenario> {
        let mut scenario = Scenario { faults, time, ..self.with_load(seed) };
        scenario.steps.retain(|step| step.at < time);
        // Healing only a quorum injects faults of its own.
        scenario.limits.heal.take_if(|_| scenario.faults == Faults::None && self.base.faults != Faults::None);
        let settings = settings::draw(&scenario.target, seed);
        reparse(&scenario, &settings, plugins).inspect_err(|error| _ = self.rejected.set(error.to_string())).ok()
    }

    /// The faults and the length of a simulated run.
    fn dense(&self, plan: &Plan, seed: u64, (failover, knowledge): Hindsight<'_>) -> (Faults, Duration) {
        let choices = Seed(seed).derive("swarm");
        let failover = failover.unwrap_or_else(|| economy::guess_failover(plan, choices)).min(self.base.time / 6);
        let (plan, time) = (
            economy::compress(subset(plan, choices), failover, choices),
            economy::length(&self.base, economy::stretched(failover, knowledge, &self.tuning), choices, &self.tuning),
        );
        match self.writer.as_ref().filter(|writer| !writer.defers_to(&plan, choices)) {
            Some(writer) => (in_order(writer.start(knowledge, Frame { seed: choices, failover, time })), time),
            None => {
                // A shorter run would compress the plan further.
                let kinds = plan.drawable_kinds().len().max(2) as u32;
                let time = time.max(plan.interval * kinds).min(self.base.time);
                (Faults::Planned(plan), time)
            }
        }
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
