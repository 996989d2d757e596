//! Corpus files, which carry the cases of a guided search to other shards and to later hunts.
//!
//! A file is untrusted, and holds no scenario: each case is a seed, a duration, a list of faults and the length of its rounds.

use std::collections::BTreeSet;
use std::sync::Arc;

use duress_core::migration;
use duress_core::seed::Seed;
use duress_fault::{AdminFault, Effect, Fault, Host, Kind};
use duress_scenario::{Faults, Scenario};
use serde::{Deserialize, Serialize};

use super::Repertoire;
use crate::ExtraFaults;
use crate::machine_repro::{self, Span, TimedRow};
use crate::recipe::Recipe;
use crate::recipe::root::{MIN_TIME, Root};

const FORMAT: u32 = 2;
const MAX_ROUNDS: usize = 1_000;

/// One line of a corpus file.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Line {
    format: u32,
    /// A hash of the fault model and the hosts for which the case is valid.
    fault_model: String,
    seed: u64,
    /// The variation of the seed's case for the explorer. Absent for a case of a random search.
    genes: Option<u64>,
    duration: Span,
    /// The length of a round. Absent if there is only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    round: Option<Span>,
    /// Whether the seed leaves the scenario's size, settings and workloads alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    unvaried: bool,
    schedule: Vec<TimedRow>,
}

/// A line of a file of cases is malformed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {problem}")]
pub struct CaseError {
    line: usize,
    problem: String,
}

/// Writes and reads the cases of one hunt.
#[derive(Clone)]
pub struct CaseFormat<'a> {
    scenario: &'a Scenario,
    /// The additional faults of a hunt of state machines. `None` for processes, whose scenario includes them.
    extras: Option<&'a ExtraFaults>,
    /// Identifies everything that limits the faults of a case. The target's other options, its code and the workload may
    /// change between hunts.
    fault_model: String,
    /// The same in format 1.
    first_fault_model: String,
    /// The kinds of faults that a hunt of programs adds to the scenario's.
    implied: Vec<Kind>,
    /// Whether a case of another fault model is read too, provided that its faults and hosts fit.
    is_lenient: bool,
}

impl<'a> CaseFormat<'a> {
    /// The format for a hunt of state machines with `extras`, or of processes without.
    pub fn new(scenario: &'a Scenario, extras: Option<&'a ExtraFaults>) -> CaseFormat<'a> {
        let target = &scenario.target;
        let facts = scenario.target.facts();
        let limits = (
            target.kind(),
            scenario.host_names(),
            facts.notice,
            facts.clock_drift_ppm,
            facts.synchronous,
            facts.quorum,
        );
        let executor = extras.map_or_else(|| "processes".to_owned(), |extras| format!("{extras:?}"));
        let text = format!("{limits:?} {:?} {:?} {executor}", scenario.duration, scenario.faults);
        let hash = |text: &str| format!("{:016x}", Seed(0).derive(text).0);
        CaseFormat {
            scenario,
            extras,
            fault_model: hash(&text),
            first_fault_model: hash(&migration::corpus::fault_model_text(&text)),
            implied: Vec::new(),
            is_lenient: false,
        }
    }

    /// The format that also accepts these kinds of faults.
    pub fn implying(self, implied: Vec<Kind>) -> CaseFormat<'a> {
        CaseFormat { implied, ..self }
    }

    /// The format for regressions, which must outlast an edit of the scenario.
    pub fn lenient(&self) -> CaseFormat<'a> {
        CaseFormat { is_lenient: true, ..self.clone() }
    }

    /// Serializes cases as JSON Lines.
    pub fn write(&self, recipes: &[Arc<Recipe>]) -> String {
        recipes.iter().map(|recipe| self.write_line(recipe) + "\n").collect()
    }

    pub(crate) fn write_line(&self, recipe: &Recipe) -> String {
        let line = Line {
            format: FORMAT,
            fault_model: self.fault_model.clone(),
            seed: recipe.root.seed(),
            genes: if let Root::Blank { genes, .. } = recipe.root { Some(genes) } else { None },
            duration: Span(recipe.time),
            round: recipe.round.map(Span),
            unvaried: recipe.is_unvaried,
            schedule: recipe.schedule.iter().map(machine_repro::write_timed).collect(),
        };
        serde_json::to_string(&line).expect("a schedule can be written as JSON")
    }

    /// Parses a file of cases, and stops after `max` that fit. Returns them, and the number of cases that belong to
    /// another fault model.
    ///
    /// # Errors
    /// The line number and the problem, if a line is malformed.
    pub fn read(&self, text: &str, max: usize) -> Result<(Vec<Arc<Recipe>>, usize), CaseError> {
        let mut recipes = Vec::new();
        let mut foreign = 0;
        for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
            match self.read_line(line).map_err(|problem| CaseError { line: number, problem })? {
                Some(_) if recipes.len() == max => break,
                Some(recipe) => recipes.push(recipe),
                None => foreign += 1,
            }
        }
        Ok((recipes, foreign))
    }

    /// Returns `None` for a case of another fault model.
    pub(crate) fn read_line(&self, line: &str) -> Result<Option<Arc<Recipe>>, String> {
        let read = || {
            let mut json =
                serde_json::from_str(line).map_err(|e| e.to_string().replace(" at line 1 column ", " at column "))?;
            migration::corpus::upgrade(&mut json);
            let line: Line = serde_json::from_value(json).map_err(|e| e.to_string())?;
            let fault_model = match line.format {
                1 => &self.first_fault_model,
                FORMAT => &self.fault_model,
                other => {
                    return Err(format!(
                        "unsupported corpus format {other}; this version of Duress reads format {FORMAT}"
                    ));
                }
            };
            if line.fault_model == *fault_model {
                return Ok(Some(Arc::new(self.recipe(&line)?)));
            }
            // The seed of a state machine's case also draws its settings, which depend on the faults.
            let may_differ = self.is_lenient && self.extras.is_none();
            Ok(if may_differ { self.recipe(&line).ok().map(Arc::new) } else { None })
        };
        read().map_err(|problem| crate::repro::truncate(&problem))
    }

    fn recipe(&self, line: &Line) -> Result<Recipe, String> {
        let scenario = self.scenario;
        let root = line.genes.map_or(Root::Swarm(line.seed), |genes| Root::Blank { seed: line.seed, genes });
        let time = line.duration.0;
        let round = line.round.as_ref().map(|round| round.0);
        if !(MIN_TIME.min(scenario.duration)..=scenario.duration).contains(&round.unwrap_or(time)) {
            let field = if round.is_some() { "round" } else { "duration" };
            return Err(format!("{field} must be from 1s to the scenario's {:?}", scenario.duration));
        }
        if round.is_some() && self.extras.is_some() {
            return Err("a case of state machines has one round".into());
        }
        if !(1..=MAX_ROUNDS).contains(&(time.div_duration_f64(round.unwrap_or(time)).ceil() as usize)) {
            return Err(format!("a case must have 1 to {MAX_ROUNDS} rounds"));
        }
        let drawn = self.extras.map(|extras| root.case(scenario, extras).scenario);
        let drawn = drawn.as_ref().unwrap_or(scenario);
        let hosts: BTreeSet<Host> = drawn.host_names().into_iter().collect();
        let schedule = machine_repro::read_schedule(&line.schedule, &hosts, drawn, self.extras.is_some())?;
        if schedule.iter().any(|timed| timed.number > u32::MAX.into()) {
            return Err(format!("a fault's number must be at most {}", u32::MAX));
        }
        let mut kinds = [scenario.fault_kinds(), self.implied.clone()].concat();
        if let Some(extras) = self.extras {
            kinds.extend(Repertoire::new(scenario, extras).kinds.iter().chain(&extras.kinds));
        }
        match schedule.iter().find(|timed| !self.allows(&timed.fault, &kinds)) {
            Some(timed) => {
                Err(format!("the schedule has a {} fault, which is not among the hunt's faults", timed.fault.kind()))
            }
            None => Ok(Recipe { root, time, schedule, round, is_unvaried: line.unvaried }),
        }
    }

    /// A file must not introduce a command of its own.
    fn allows(&self, fault: &Fault, kinds: &[Kind]) -> bool {
        match (fault, &self.scenario.faults) {
            (Fault::Admin { effect: effect @ AdminFault::Run(_), .. }, Faults::Planned(plan)) => {
                kinds.contains(&fault.kind()) && plan.effects(fault.kind()).contains(&Effect::Admin(effect.clone()))
            }
            (Fault::Admin { effect: AdminFault::Run(_), .. }, _) => false,
            _ => kinds.contains(&fault.kind()),
        }
    }
}
