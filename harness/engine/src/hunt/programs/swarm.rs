//! Derives the scenario of each seed.
//!
//! This is swarm testing (A. Groce et al., ISSTA 2012): each run uses a random subset of the fault kinds, actions and
//! victims, at its own pace. Unlike in the simulator, the duration and the load stay as they are, because the timeouts of
//! a real system are unknown.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::{Kind, Plan, Schedule, TimedFault};
use duress_hunt::Origin;
use duress_scenario::{Faults, Override, Scenario};

use super::pin::whole_millis;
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
}

/// A scenario as `duress run` would read it from a file. Fails if a change has made it invalid.
pub(super) fn validated(scenario: &Scenario, plugins: &PluginCatalog<'_>) -> Result<Scenario, Failure> {
    reparse(scenario, &[], plugins)
}

fn reparse(scenario: &Scenario, overrides: &[Override], plugins: &PluginCatalog<'_>) -> Result<Scenario, Failure> {
    let parsed = Scenario::parse(&scenario.to_yaml(), "the hunt's scenario", overrides, plugins);
    // The text does not carry the permission to run checker programs.
    Ok(Scenario { faults: parsed.map_err(|error| Failure::Usage(error.to_string()))?.faults, ..scenario.clone() })
}

/// A script of these faults.
pub(super) fn script(faults: Vec<TimedFault>) -> Faults {
    if faults.is_empty() { Faults::None } else { Faults::Scripted(Schedule::new(faults).renumbered()) }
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
        Ok(Swarm { written: scenario.clone(), base: validated(&base, plugins)?, extra })
    }

    /// The kinds of faults that a run can have.
    pub(super) fn kinds(&self) -> Vec<Kind> {
        [self.base.fault_kinds(), self.extra.iter().flat_map(|plan| plan.kinds.clone()).collect()].concat()
    }

    /// The scenario of a run. A derived case that is not a valid scenario is replaced by that of its seed.
    pub(super) fn scenario(&self, origin: &Origin, plugins: &PluginCatalog<'_>) -> Scenario {
        let seed = Some(origin.seed());
        let derived = origin.recipe().and_then(|recipe| {
            let (faults, time) = (script(recipe.schedule().to_vec()), recipe.time());
            validated(&Scenario { seed, faults, time, ..self.base.clone() }, plugins).ok()
        });
        match origin {
            Origin::Written(_) => Scenario { seed, ..self.written.clone() },
            _ => derived.unwrap_or_else(|| self.draw(origin.seed(), plugins)),
        }
    }

    /// The scenario of a seed. A variation that is not a valid scenario is replaced by the unchanged one.
    pub(super) fn draw(&self, seed: u64, plugins: &PluginCatalog<'_>) -> Scenario {
        let unchanged = Scenario { seed: Some(seed), ..self.base.clone() };
        let (seed, time) = (Seed(seed).derive("swarm"), self.base.time);
        let faults = match (&self.base.faults, &self.extra) {
            (Faults::Planned(plan), _) => Faults::Planned(vary(plan, seed, time)),
            (Faults::Scripted(own), Some(extra)) => {
                let added = vary(extra, seed, time).schedule(seed, time);
                let after_own =
                    |timed: &TimedFault| TimedFault { number: timed.number + own.len() as u64, ..timed.clone() };
                script(own.iter().cloned().chain(added.faults().iter().map(after_own)).collect())
            }
            _ => return unchanged,
        };
        validated(&Scenario { faults, ..unchanged.clone() }, plugins).unwrap_or(unchanged)
    }
}

fn add_missing<T: PartialEq>(items: &mut Vec<T>, mut added: Vec<T>) {
    added.retain(|item| !items.contains(item));
    items.append(&mut added);
}

fn vary(plan: &Plan, seed: Seed, time: Duration) -> Plan {
    let mut plan = plan.clone();
    thin(&mut plan.kinds, seed.derive("kinds"));
    thin(&mut plan.grudges, seed.derive("grudges"));
    thin(&mut plan.crash, seed.derive("kills"));
    thin(&mut plan.pause, seed.derive("pauses"));
    thin(&mut plan.selectors, seed.derive("selectors"));
    thin(&mut plan.admin_selectors, seed.derive("admin"));
    plan.effects.retain(|kind, _| plan.kinds.contains(kind));
    plan.effects.iter_mut().for_each(|(kind, effects)| thin(effects, seed.derive(kind.name())));
    // Whole slots fill the run, so that it does not end with a long idle period.
    let pace = seed.derive("pace").decide(&[0]).log_uniform(PACE.0, PACE.1);
    let interval = time.div_f64((time.div_duration_f64(plan.interval) / pace).round().max(plan.overlap.into()));
    plan.duration = whole_millis(plan.duration.mul_f64(interval.div_duration_f64(plan.interval)));
    plan.interval = Duration::from_millis(interval.as_millis() as u64);
    plan
}

/// Keeps one random item, and each other with probability one half. Equal items stay or go together, which preserves
/// weights.
fn thin<T: Clone + PartialEq>(items: &mut Vec<T>, seed: Seed) {
    let all = items.clone();
    let certain = seed.decide(&[0]).pick(&all);
    items.retain(|item| {
        let first = all.iter().position(|other| other == item).unwrap_or_default();
        certain == Some(item) || seed.decide(&[1, first as u64]).chance(0.5)
    });
}
