//! Replays a simulated run of programs, and compares it with the recorded run.

use std::sync::Mutex;

use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Obligation, Report, Verdict, text};
use duress_hunt::{Anomaly, FailedCheck, Property, remove_known};
use duress_scenario::Scenario;

use super::cluster::ReplayTally;
use super::{Provenance, Situation};
use crate::program_sim::{RunFingerprint, SimulationOptions};
use crate::real::pool::lock;
use crate::real::{Batch, BatchRun};
use crate::{Failure, RunDir, RunResults, check};

/// A recorded run, from a repro, a bundle or a run directory.
pub struct ProgramRepro {
    /// The scenario, with its seed.
    pub scenario: Scenario,
    /// The checker that found the run invalid, if any did.
    pub checker: Option<String>,
    /// The kind of failure. Empty if it is not on record, or if the checker draws no distinction.
    pub signature: String,
    /// The hashes and the environment.
    pub recorded: RunFingerprint,
    /// The origin of the programs.
    pub provenance: Provenance,
}

/// The result of replaying a [`ProgramRepro`] one or more times.
pub struct ProgramReplay {
    /// The number of runs with each outcome.
    pub tally: ReplayTally,
    /// The number of runs with the recorded trace hash.
    pub exact: u32,
    /// The directory and a summary of each run.
    pub runs: Vec<(RunDir, String)>,
    /// The directory of the first run.
    pub directory: RunDir,
    /// The results of the first run.
    pub checked: RunResults,
    /// The fingerprint of the first run.
    pub fingerprint: RunFingerprint,
}

#[derive(Default)]
struct Progress {
    tally: ReplayTally,
    exact: u32,
    runs: Vec<(RunDir, String)>,
    first: Option<BatchRun>,
}

impl ProgramRepro {
    /// The recorded violation, if the run had one.
    pub fn anomaly(&self) -> Option<Anomaly> {
        Some(Anomaly { checker: self.checker.clone()?, signature: self.signature.clone() })
    }

    /// Whether another build of Duress made the recording, so that an unchanged program may run differently.
    pub fn is_from_another_build(&self) -> bool {
        self.recorded.version != crate::program::version()
    }

    /// Runs the scenario `times` times in isolation, one run per core. `options` apply to the first run. `finished` receives the
    /// number, the directory and a summary of each run.
    pub fn replay(
        &self,
        batch: &Batch<'_>,
        times: u32,
        options: &SimulationOptions,
        finished: &(dyn Fn(usize, &RunDir, &str) + Sync),
    ) -> Result<ProgramReplay, Failure> {
        let jobs = batch.validate(&self.scenario)?;
        let mut each = vec![SimulationOptions { isolated: true, ..options.clone() }];
        each.resize(times as usize, SimulationOptions { isolated: true, ..SimulationOptions::default() });
        let progress = Mutex::new(Progress::default());
        batch.repeat(
            &self.scenario,
            &format!("{}-replay", self.scenario.name),
            jobs,
            &each,
            &|| false,
            &|index, mut run| {
                self.require_triggers(batch, &mut run);
                let progress = &mut *lock(&progress);
                let summary = self.count(&run, progress);
                if let Some(directory) = &run.directory {
                    finished(progress.runs.len() + 1, directory, &summary);
                    // A reopened directory holds no lock, and so no descriptor.
                    progress.runs.extend(RunDir::open(directory.path()).map(|directory| (directory, summary)));
                }
                match index {
                    0 => progress.first = Some(run),
                    _ => batch.discard_node_data(&run),
                }
            },
        );
        let Progress { mut tally, exact, runs, first } = std::mem::take(&mut *lock(&progress));
        tally.interrupted = batch.is_stopped();
        let interrupted = || Failure::Interrupted("the replay was interrupted before its first run had ended".into());
        let first = first.ok_or_else(interrupted)?;
        let checked = first.outcome?;
        let directory = first.directory.filter(|_| !checked.interrupted).ok_or_else(interrupted)?;
        let fingerprint = RunFingerprint::read(&directory).unwrap_or_default();
        RunFingerprint::mark_needed(&directory, self.provenance.needed_variables.clone())?;
        if let Some(checkout) = &self.provenance.checkout {
            checkout.write(&directory)?;
        }
        Ok(ProgramReplay { tally, exact, runs, directory, checked, fingerprint })
    }

    /// Takes the verdict `valid` from a run in which a trigger of the violation has not fired.
    fn require_triggers(&self, batch: &Batch<'_>, run: &mut BatchRun) {
        let (Ok(checked), Some(directory)) = (&mut run.outcome, &run.directory) else { return };
        if self.checker.is_none() || checked.results.verdict != Verdict::Valid {
            return;
        }
        let required = match &self.provenance.reproduction {
            Some(reproduction) => reproduction.situation.triggers.clone(),
            None => Situation::whole(&self.scenario).triggers,
        };
        let Some(fault) = (&required - &Situation::of(checked.events()).triggers).pop_first() else { return };
        let shortfall = format!("Fault {fault} came at its timeout, because the event of its trigger did not occur.");
        let evidence = Evidence::new(Obligation::TriggersFired, Some(shortfall));
        checked.decision = checked.decision.clone().with(Report::silent("triggers").with(evidence));
        check::store(batch.engine(), directory, &checked.decision);
    }

    /// Counts a run, and returns its summary.
    fn count(&self, run: &BatchRun, progress: &mut Progress) -> String {
        let results = match &run.outcome {
            Ok(checked) => &checked.results,
            Err(failure) => {
                progress.tally.failed += 1;
                return format!("failed to run: {failure}");
            }
        };
        let outcome = progress.tally.count(&Property::from_name(self.checker.as_deref().unwrap_or("")), results);
        let outcome = if self.checker.is_some() { outcome } else { results.verdict.to_string() };
        let is_exact = run.simulation.as_ref().is_some_and(|record| record.trace_hash == self.recorded.trace_hash);
        progress.exact += u32::from(is_exact);
        format!("{}, {outcome}", if is_exact { "exact" } else { "differs" })
    }
}

impl ProgramReplay {
    /// Whether every run had the recorded trace hash.
    pub fn is_exact(&self) -> bool {
        self.exact as usize == self.runs.len()
    }

    /// Whether a run showed the recorded kind of failure, and not only another one of its checker.
    pub fn shows(&self, anomaly: &Anomaly) -> bool {
        let mut own = self.checked.violations.iter().filter(|found| found.checker == anomaly.checker).peekable();
        self.tally.reproduced > 0 && (own.peek().is_none() || own.any(|found| FailedCheck::from(found).shows(anomaly)))
    }

    /// The overall verdict. A run that differs from the recorded one is never valid.
    pub fn verdict(&self, times: u32) -> Result<Verdict, Failure> {
        Ok(self.tally.verdict(times)?.merge(if self.is_exact() { Verdict::Valid } else { Verdict::Unknown }))
    }

    /// The counts in one line.
    pub fn summary(&self, repro: &ProgramRepro) -> String {
        let mut line = format!("{} of {} repeated exactly", self.exact, text::count(self.runs.len(), "run"));
        if let Some(checker) = &repro.checker {
            line += &format!("; {checker} violation reproduced in {}", self.tally.reproduced);
        }
        line + if self.tally.interrupted { "; interrupted" } else { "" }
    }

    /// Whether the first run has a violation that is no known finding.
    pub fn has_new_violation(&self, repro: &ProgramRepro) -> bool {
        let mut failed = check::failed_checks(&self.checked);
        remove_known(&check::known_findings(&repro.scenario), &mut failed);
        !failed.is_empty()
    }

    /// The likely cause, if a run differs from the recorded one.
    pub fn cause(&self, recorded: &RunFingerprint) -> Option<String> {
        if self.is_exact() || (self.tally.interrupted && self.exact > 0) {
            return None;
        }
        if self.exact > 0 {
            return Some(
                "Only some runs differ, so a program depends on an input that the simulator does not control.".into(),
            );
        }
        Some(match self.fingerprint.differences(recorded, true).first() {
            Some(difference) => format!("The likely cause is {difference}."),
            None => "The binaries, libraries, variables, CPU and kernel are as recorded. The scenario, a mounted directory \
                     or a file that a program reads has changed, or a program depends on an input that the simulator does not control."
                .into(),
        })
    }

    /// The first place at which the history, and each log, of the first run differs from the recorded one.
    pub fn first_differences(&self, recorded: &RunFingerprint) -> Vec<String> {
        if self.fingerprint.trace_hash == recorded.trace_hash {
            return Vec::new();
        }
        recorded.first_differences(&self.directory)
    }
}
