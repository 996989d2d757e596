//! The nodes' directories after their `prepare` steps, from copies of which simulated runs start.
//!
//! The steps run in a simulation of their own, which depends only on the target. Every run of a target that allows this
//! takes that path, so it does not matter to a run whether the result was at hand. The programs do not change during a
//! command, so it asks the simulator only once for each target. The simulator may answer from its cache.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use duress_fault::Trigger;
use duress_program_sim_api::CACHE_NOTE_FILE;
use duress_scenario::{Faults, Override, Scenario};
use tempfile::TempDir;

use super::pool::lock;
use crate::program_sim::{self, SimulationOptions};
use crate::{Engine, Failure, RunDir};

/// A hunt with `target.vary` has many targets, and a database has tens of megabytes.
const MAX_KEPT: usize = 8;
/// No run is likely to have this seed, and so to repeat the random numbers of its preparation.
const SEED: u64 = 0x7072_6570_6172_6564;

/// The result of one preparation.
#[derive(Default)]
enum State {
    #[default]
    Missing,
    /// The run directory of the preparation.
    Ready(Arc<TempDir>),
    /// The steps have failed, or have effects that a copy would lack. Each run has to repeat them.
    Unusable,
}

/// The result of a request for prepared directories.
pub(super) enum Prepared<T> {
    /// The run directory of the preparation, which exists as long as this value.
    Ready(Arc<TempDir>),
    /// The run has to prepare its nodes itself.
    InPlace,
    /// The preparation was interrupted, and ended in this way.
    Interrupted(T),
}

/// The preparations of one command.
pub(super) struct PreparedDisks {
    /// The directory that holds them.
    parent: PathBuf,
    /// By the text of their scenarios, the most recently used first.
    kept: Mutex<VecDeque<(String, Arc<Mutex<State>>)>>,
}

impl PreparedDisks {
    pub(super) fn new(parent: &Path) -> PreparedDisks {
        PreparedDisks { parent: parent.into(), kept: Mutex::default() }
    }

    /// The preparation for a run of `scenario` with these `options`. If it is missing, `simulate` carries it out in a run
    /// directory, and returns whether it succeeded or how it was interrupted.
    pub(super) fn get<T>(
        &self,
        engine: &Engine,
        (scenario, options): (&Scenario, &SimulationOptions),
        simulate: impl FnOnce(&RunDir) -> Result<Result<bool, T>, Failure>,
    ) -> Result<Prepared<T>, Failure> {
        let Some(text) = preparation(engine, scenario) else { return Ok(Prepared::InPlace) };
        // Other runs of this target wait here.
        let entry = self.entry(&text);
        let mut state = lock(&entry);
        if let State::Missing = *state {
            let failed = |e| Failure::infrastructure("cannot create a directory for the `prepare` steps", e);
            let temporary = tempfile::Builder::new().prefix(".prepared-").tempdir_in(&self.parent).map_err(failed)?;
            let directory = RunDir::open(temporary.path()).map_err(failed)?;
            directory.hand_over(&text)?;
            let options = SimulationOptions { is_preparation: true, isolated: options.isolated, ..Default::default() };
            program_sim::configure(&directory, &options)?;
            *state = match simulate(&directory)? {
                Ok(true) if is_usable(&directory) => State::Ready(Arc::new(temporary)),
                Ok(_) => State::Unusable,
                Err(interrupted) => return Ok(Prepared::Interrupted(interrupted)),
            };
        }
        match &*state {
            State::Ready(directory) => Ok(Prepared::Ready(directory.clone())),
            State::Missing | State::Unusable => Ok(Prepared::InPlace),
        }
    }

    fn entry(&self, text: &str) -> Arc<Mutex<State>> {
        let mut kept = lock(&self.kept);
        let known = kept.iter().position(|(own, _)| own == text).and_then(|index| kept.remove(index));
        let (text, entry) = known.unwrap_or_else(|| (text.into(), Arc::default()));
        kept.push_front((text, entry.clone()));
        kept.truncate(MAX_KEPT);
        entry
    }
}

fn is_usable(directory: &RunDir) -> bool {
    let Some(record) = program_sim::record(directory) else { return false };
    if let Ok(note) = std::fs::read_to_string(directory.path().join(CACHE_NOTE_FILE)) {
        tracing::debug!("the results of the `prepare` steps: {note}");
    }
    if let Some(effect) = &record.side_effect {
        tracing::info!("each run repeats the `prepare` steps, because one of them {effect}");
    }
    record.aborted.is_none() && record.side_effect.is_none()
}

/// The text of the scenario that prepares the nodes of `scenario`. `None` if its runs have to do that themselves.
fn preparation(engine: &Engine, scenario: &Scenario) -> Option<String> {
    let programs = engine.target_of(scenario).ok()?.programs()?;
    if !programs.has_preparation(scenario.target.options()) {
        return None;
    }
    // Such a trigger counts the events of the steps too.
    if let Faults::Scripted(faults) = &scenario.faults
        && faults.iter().any(|timed| matches!(timed.when, Some(Trigger::Logs { .. } | Trigger::Program { .. })))
    {
        return None;
    }
    let mut bare = Scenario { faults: Faults::None, steps: Vec::new(), checkers: None, ..scenario.clone() };
    (bare.limits, bare.log_patterns) = Default::default();
    let settings = [("workload", "idle"), ("clients", "1"), ("duration", "1s"), ("name", "prepare")];
    let overrides = settings.map(|(key, value)| Override::option("--set", key, value));
    let bare = Scenario::parse(&bare.to_yaml(), "the preparation", &overrides, &engine.definitions()).ok()?;
    Some(Scenario { seed: Some(SEED), ..bare }.to_yaml())
}
