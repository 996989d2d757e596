//! Replays a new bundle as its recipient would, and finds the variables that it needs.

use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use duress_engine::program_sim::{Course, RunFingerprint, SimulationOptions};
use duress_engine::real::{self, Batch, Keep};
use duress_engine::replay::{ReplayPlan, ReplayPlanner, VariableSearch};
use duress_engine::{Engine, Failure, RunDir, SIM};
use duress_secrets::Mask;

use crate::archive::Contents;
use crate::replay::plan_bundle;
use crate::restore::Recipient;

/// The result of replaying the bundle of a simulated finding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verification {
    /// The replay had the events and the output of the recorded run.
    Exact,
    /// The replay had the recorded violation in another run. The text gives the likely cause.
    Differs(String),
    /// The replay lacked the recorded violation. The text gives the likely cause.
    Missed(String),
    /// The bundle was not replayed, because it may hold the programs of someone else.
    NotAllowed,
}

/// The facts of the run that a bundle must repeat.
pub(crate) struct Verifier {
    /// The stored run, unless only its repro is at hand.
    pub(crate) run: Option<RunDir>,
    /// The fingerprint with the values of all variables.
    pub(crate) recorded: RunFingerprint,
    /// The checkout that has the dependencies and the images.
    pub(crate) checkout: PathBuf,
    /// Whether the bundle's programs may run.
    pub(crate) may_run: bool,
}

impl Verifier {
    /// Replays the bundle, and updates its fingerprint.
    pub(crate) fn verify(&self, engine: &Engine, contents: &mut Contents) -> Result<Verification, Failure> {
        if !self.may_run {
            return Ok(Verification::NotAllowed);
        }
        let failed = |error| Failure::infrastructure("cannot write the bundle for its replay", error);
        let out = tempfile::tempdir().map_err(failed)?;
        let file = out.path().join("bundle.zip");
        File::create(&file).and_then(|file| contents.write(BufWriter::new(file))).map_err(failed)?;
        match self.replay(engine, contents, &file, out.path()) {
            Ok(verification) => Ok(verification),
            Err(failure @ Failure::Interrupted(_)) => Err(failure),
            Err(failure) => Ok(Verification::Missed(format!("The replay failed: {failure}"))),
        }
    }

    fn replay(
        &self,
        engine: &Engine,
        contents: &mut Contents,
        file: &Path,
        out: &Path,
    ) -> Result<Verification, Failure> {
        let planner = ReplayPlanner { engine, backend: None, allow_programs: true, stretch: None, checks_fix: false };
        let environment = &|name: &str| contents.portable.as_ref()?.value_of(name).map(String::from);
        let recipient = Recipient { out, starts: vec![self.checkout.clone()], environment };
        let ReplayPlan::Programs(mut repro) = plan_bundle(&planner, file, &recipient)? else {
            unreachable!("a bundle with a fingerprint is simulated again")
        };
        // So far, the bundle has only the names of the variables that may be needless.
        let surroundings = &mut repro.provenance.surroundings;
        let mut variables = self.recorded.variables();
        variables.extend(surroundings.variables.as_mut().and_then(|own| own.remove_entry("PATH")));
        surroundings.variables = Some(variables);
        repro.recorded.take_variables(self.recorded.clone());

        let surroundings = &repro.provenance.surroundings;
        let batch = Batch::new(engine, real::backend(engine, SIM)?, out, None, Keep::Histories);
        let replay = repro.replay(
            &batch.clone().within(surroundings.clone()),
            1,
            &SimulationOptions::default(),
            &|_, _, _| {},
        )?;
        let cause = || {
            let places = replay.first_differences(&repro.recorded).into_iter().take(1);
            let lines = places.map(|place| format!("First difference in {place}")).chain(replay.cause(&repro.recorded));
            lines.collect::<Vec<_>>().join("\n")
        };
        // The bundle lacks the home directory and the unread files. That moves addresses, and so changes the trace hash.
        let is_same =
            replay.is_exact() || self.run.as_ref().is_some_and(|run| Course::of(run) == Course::of(&replay.directory));
        if !is_same && !repro.anomaly().is_some_and(|anomaly| replay.shows(&anomaly)) {
            return Ok(Verification::Missed(cause()));
        }

        let mut best = replay.directory.clone();
        if self.recorded.unproven_variables().next().is_some() {
            let time = VariableSearch::DEFAULT_TIME;
            let search = VariableSearch { batch: &batch, scenario: &repro.scenario, surroundings, time };
            best = search.run(&best).and_then(|run| run.directory).unwrap_or(best);
        }
        let mask = Mask::for_scenario(&repro.scenario.to_yaml());
        if let Some(mut own) = RunFingerprint::with_outline(&best).map(|own| own.for_sharing(&mask)) {
            own.directories.clear();
            match &mut contents.fingerprint {
                Some(packed) if !is_same => packed.take_variables(own),
                packed => *packed = Some(own),
            }
        }
        Ok(if is_same { Verification::Exact } else { Verification::Differs(cause()) })
    }
}
