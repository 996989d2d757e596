//! The part of a checklist that a hunt has done, as it is stored and as it is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_checker_api::text;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::victims::ALL_NODES;
use super::{Experiment, ExperimentName};

/// The number of kinds or victims that a line names.
const MAX_LISTED: usize = 12;
const TRIED: &str = "Tried";
const IDLE: &str = "Met no calls or traffic";
const NOT_TRIED: &str = "Not tried";

/// The contribution of one run to a checklist.
#[derive(Clone, Debug, Default)]
pub struct ChecklistRun {
    /// The experiments whose faults were injected, if the run has a verdict.
    pub done: Vec<ExperimentName>,
    /// Those of them with a fault that met none of the target's calls or connections.
    pub idle: Vec<ExperimentName>,
    /// The wall-clock time of the run.
    pub elapsed: Duration,
    /// The reason why the hunt has given up an experiment after this run, as a sentence.
    pub obstacle: Option<String>,
}

/// The state of a hunt's checklist. The default is that of a hunt without one.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct ChecklistProgress {
    /// Whether each experiment is done, by fault and victim.
    pub experiments: BTreeMap<SmolStr, BTreeMap<SmolStr, bool>>,
    /// The victims on which a fault was idle, by fault. Their experiments are done, but have tested nothing.
    #[serde(default)]
    idle: BTreeMap<SmolStr, BTreeSet<SmolStr>>,
    /// The number of runs.
    pub runs: u64,
    elapsed: Duration,
    obstacle: Option<String>,
}

impl ChecklistProgress {
    /// Whether the hunt has no checklist.
    pub fn is_empty(&self) -> bool {
        self.experiments.is_empty()
    }

    /// Adds the experiments that are missing. A resumed hunt tries those again that it has given up.
    pub(crate) fn declare(&mut self, experiments: &[Experiment]) {
        experiments.iter().for_each(|experiment| _ = self.state_mut(&experiment.name));
        self.obstacle = None;
    }

    /// Whether this experiment was declared, and is not done.
    pub(crate) fn lacks(&self, ExperimentName { fault, victim }: &ExperimentName) -> bool {
        self.experiments.get(fault).and_then(|victims| victims.get(victim)) == Some(&false)
    }

    fn state_mut(&mut self, ExperimentName { fault, victim }: &ExperimentName) -> &mut bool {
        self.experiments.entry(fault.clone()).or_default().entry(victim.clone()).or_default()
    }

    pub(crate) fn count(&mut self, run: ChecklistRun) {
        run.done.iter().for_each(|name| *self.state_mut(name) = true);
        for ExperimentName { fault, victim } in run.idle {
            self.idle.entry(fault).or_default().insert(victim);
        }
        self.runs = self.runs.saturating_add(1);
        self.elapsed = self.elapsed.saturating_add(run.elapsed);
        self.obstacle = self.obstacle.take().or(run.obstacle);
    }

    /// Adds the progress of another shard.
    pub(crate) fn add(&mut self, other: ChecklistProgress) {
        for (fault, victims) in other.experiments {
            for (victim, is_done) in victims {
                *self.state_mut(&ExperimentName { fault: fault.clone(), victim }) |= is_done;
            }
        }
        for (fault, victims) in other.idle {
            self.idle.entry(fault).or_default().extend(victims);
        }
        self.runs = self.runs.saturating_add(other.runs);
        self.elapsed = self.elapsed.saturating_add(other.elapsed);
        self.obstacle = self.obstacle.take().max(other.obstacle);
    }

    /// The number of experiments that are done, or that are not.
    fn number(&self, is_done: bool) -> usize {
        self.experiments.values().flat_map(BTreeMap::values).filter(|state| **state == is_done).count()
    }

    pub(crate) fn is_done(&self) -> bool {
        self.number(false) == 0 && self.idle_kind().is_none()
    }

    /// A kind of fault that was idle on every victim. A single victim may simply have nothing for it to hit.
    fn idle_kind(&self) -> Option<&SmolStr> {
        let count = |fault: &SmolStr| self.experiments.get(fault).map_or(0, BTreeMap::len);
        self.idle.iter().find(|(fault, victims)| victims.len() >= count(fault)).map(|(fault, _)| fault)
    }

    /// The reason why an unfinished checklist rules out `valid`. Until an experiment is done, each is expected to take
    /// the time of a `typical_run`.
    pub(crate) fn doubt(&self, typical_run: Duration) -> String {
        if let Some(fault) = self.idle_kind() {
            let fault = fault.replace(char::is_control, " ");
            return format!(
                "no experiment with {fault} met any of the target's calls or traffic. Check the options of that fault, or \
                 leave it out"
            );
        }
        let done = self.number(true);
        let left = self.number(false);
        let total = text::count(done + left, "experiment");
        let state = format!("the checklist has {left} of {total} left");
        if let Some(obstacle) = &self.obstacle {
            return format!("{state}. {}", obstacle.replace(char::is_control, " "));
        }
        let each = self.elapsed.checked_div(done as u32).unwrap_or(typical_run);
        let time = text::span(each.saturating_mul(left as u32));
        format!("{state}, which would take about {time}. Raise --time-limit, or continue with --resume")
    }

    /// The experiments in plain words, each line with its label.
    pub(crate) fn lines(&self) -> Vec<(&'static str, String)> {
        if self.is_empty() {
            return Vec::new();
        }
        let done = self.number(true);
        let total = text::count(done + self.number(false), "experiment");
        let mut lines =
            vec![("Checklist", format!("{done} of {total} done in {}", text::count(self.runs as usize, "run")))];
        for label in [TRIED, IDLE, NOT_TRIED] {
            lines.extend(self.describe(label).map(|line| (label, line)));
        }
        lines
    }

    fn label(&self, fault: &str, victim: &str, is_done: bool) -> &'static str {
        match is_done {
            true if self.idle.get(fault).is_some_and(|victims| victims.contains(victim)) => IDLE,
            true => TRIED,
            false => NOT_TRIED,
        }
    }

    /// One line for all faults that have the same victims with this label.
    fn describe(&self, label: &str) -> impl Iterator<Item = String> {
        let mut faults_by_victims = BTreeMap::<Vec<&str>, Vec<&str>>::new();
        for (fault, states) in &self.experiments {
            let victims = states.iter().filter(|(victim, is_done)| self.label(fault, victim, **is_done) == label);
            faults_by_victims.entry(victims.map(|(victim, _)| victim.as_str()).collect()).or_default().push(fault);
        }
        faults_by_victims.into_iter().filter(|(victims, _)| !victims.is_empty()).map(|(victims, faults)| {
            // The names may come from a shard's file.
            format!("{} {}", text::list(&faults, MAX_LISTED), places(victims)).replace(char::is_control, " ")
        })
    }
}

/// A phrase such as "on each of n1 and n2, and on all nodes at once".
fn places(mut victims: Vec<&str>) -> String {
    let hits_all = victims.extract_if(.., |victim| *victim == ALL_NODES).count() > 0;
    let mut places = match victims[..] {
        [] => Vec::new(),
        [victim] => vec![format!("on {victim}")],
        _ => vec![format!("on each of {}", text::list(&victims, MAX_LISTED))],
    };
    places.extend(hits_all.then(|| format!("on {ALL_NODES}")));
    places.join(", and ")
}
