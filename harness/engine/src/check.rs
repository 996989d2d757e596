//! Checks a run directory. `duress run` and `duress check` share this code.

mod blame;
mod explanation;
mod incidents;
mod masking;
#[cfg(feature = "check")]
mod recheck;
mod rounds;
pub(crate) mod workers;

use std::borrow::Cow;
use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;
use std::sync::OnceLock;

use duress_checker_api::Report;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::{Checker, Class, Decision, Obligation, Results, Run, RunView, Settings, decide, over_budget};
use duress_core::history::Event;
use duress_core::history::jsonl::{self, ReadError, StoredHistory};
use duress_core::history::packed::PackedRun;
use duress_core::migration;
use duress_explain::Explanation;
pub use duress_hunt::budget_of;
use duress_scenario::Scenario;
use duress_secrets::Mask;
use duress_stream::EventStream;
use serde::Deserialize;

#[cfg(feature = "run")]
pub(crate) use self::explanation::violation_time;
#[doc(hidden)]
pub use self::incidents::{failed_checks, known_finding_warnings};
#[doc(hidden)]
pub use self::masking::known_findings;
pub(crate) use self::masking::masked;
#[cfg(feature = "check")]
pub use self::recheck::{CheckedRun, check_run, check_trusted_run, find_run};
use crate::assemble::{self, Scope};
use crate::node_logs::{self, FileCheck, LogOffsets};
use crate::versioned::Versioned;
use crate::{Engine, Failure, RunDir, program_sim};

/// A run's history and its decision, whose fields it exposes.
pub struct RunResults {
    /// The verdict with its reports, violations and unmet obligations.
    pub decision: Decision,
    /// Labelled measurements of a real run, such as its deployment time.
    pub facts: Vec<(String, String)>,
    /// The history that was checked.
    pub history: PackedRun,
    /// Whether the run was interrupted.
    pub interrupted: bool,
    /// Has been applied to the decision, but not to the history.
    #[doc(hidden)]
    pub mask: Mask,
    events: OnceLock<Vec<Event>>,
    /// The run's directory. Holding a [`RunDir`] would keep the run marked as active.
    directory: PathBuf,
    stream: OnceLock<EventStream>,
    explanation: OnceLock<Option<Explanation>>,
}

impl std::ops::Deref for RunResults {
    type Target = Decision;

    fn deref(&self) -> &Decision {
        &self.decision
    }
}

/// The number of timings that start the facts of every real run.
const ROUTINE_FACTS: usize = 4;

impl RunResults {
    fn new(
        directory: &RunDir,
        mask: Mask,
        decision: Decision,
        facts: Vec<(String, String)>,
        history: PackedRun,
    ) -> RunResults {
        RunResults {
            decision: masked(decision, &mask),
            facts,
            history,
            interrupted: false,
            mask,
            events: OnceLock::new(),
            directory: directory.path().into(),
            stream: OnceLock::new(),
            explanation: OnceLock::new(),
        }
    }

    /// The facts other than routine timings, such as unplanned exits and early stops.
    pub fn notable_facts(&self) -> &[(String, String)] {
        self.facts.get(ROUTINE_FACTS..).unwrap_or_default()
    }

    /// Appends a sentence for each kind of exit or forced stop that was no violation.
    #[doc(hidden)]
    pub fn with_excused_exits(&self, summary: String) -> String {
        let excused = self.view().map(|run| duress_health::excused_exits::sentences(run.events));
        [vec![summary], excused.unwrap_or_default()].concat().join(" ")
    }

    /// The history in the form that checkers take. `None` if it is malformed.
    pub fn view(&self) -> Option<RunView<'_>> {
        RunView::packed(&self.history).ok()
    }

    /// Like [`view`](Self::view), but expanded, which takes ten times the memory.
    pub fn run(&self) -> Option<Run<'_>> {
        Some(Run { events: self.events(), ..self.view()?.expanded() })
    }

    /// All events, which the first call expands.
    pub fn events(&self) -> &[Event] {
        self.events.get_or_init(|| self.history.events().map(Cow::into_owned).collect())
    }
}

/// Checks a run that has just ended, and stores the results in its directory.
pub fn check_and_store(engine: &Engine, directory: &RunDir, scenario: &Scenario) -> Result<RunResults, Failure> {
    store_in_scope(engine, directory, scenario, Scope::AsWritten)
}

/// Like [`check_and_store`], for a run that is held to only a part of its scenario.
pub(crate) fn store_in_scope(
    engine: &Engine,
    directory: &RunDir,
    scenario: &Scenario,
    scope: Scope,
) -> Result<RunResults, Failure> {
    let checked = check_in_scope(engine, directory, (scenario, scope), &budget_of(scenario).into(), |_| Ok(()))?;
    store(engine, directory, &checked.decision);
    Ok(checked)
}

/// Runs the scenario's checkers on a run's history and logs, and writes nothing. `accept` sees the checkers first and
/// can refuse them.
pub fn check(
    engine: &Engine,
    directory: &RunDir,
    scenario: &Scenario,
    settings: &Settings,
    accept: impl FnOnce(&[Box<dyn Checker>]) -> Result<(), Failure>,
) -> Result<RunResults, Failure> {
    check_in_scope(engine, directory, (scenario, Scope::AsWritten), settings, accept)
}

fn check_in_scope(
    engine: &Engine,
    directory: &RunDir,
    (scenario, scope): (&Scenario, Scope),
    settings: &Settings,
    accept: impl FnOnce(&[Box<dyn Checker>]) -> Result<(), Failure>,
) -> Result<RunResults, Failure> {
    // Unlike the stored scenario, this one may have secrets of the command line.
    let mask = Mask::for_run(&scenario.to_yaml(), directory.path());
    let Some(history) = packed_history(directory, settings.budget.history_bytes())? else {
        let decision = decide(&[], vec![over_budget(&settings.budget)]);
        return Ok(RunResults::new(directory, mask, decision, facts(directory), PackedRun::default()));
    };
    let run = RunView::packed(&history);
    let early_end = program_sim::early_end(directory);
    // A storm after healing is the target's own doing, so the history until then counts.
    let is_storm = |run: &RunView<'_>| {
        program_sim::record(directory)
            .is_some_and(|record| program_sim::storm(&record, &run.without_operations()).is_some())
    };
    if let Some(report) = early_end.clone().filter(|_| !run.as_ref().is_ok_and(is_storm)) {
        let evidence = Evidence::new(Obligation::Complete, Some(report.summary.clone()));
        let decision = decide(&[Obligation::Complete], vec![report.with(evidence)]);
        return Ok(RunResults::new(directory, mask, decision, Vec::new(), history));
    }
    let run = run.map_err(|e| unreadable(directory, &e))?;
    let manual_run = directory.manual_log().exists().then_some(&run);
    accept(&assemble::checkers(engine, scenario, manual_run))?;
    let examiner = match manual_run {
        Some(run) => assemble::manual_examiner(engine, scenario, run),
        None => assemble::examiner(engine, scenario, scope),
    };
    let events = run.without_operations();
    let time = settings.budget.time;
    let mut files = node_logs::examine(directory, scenario, &events, time, &mut LogOffsets::new());
    drop(events);
    files.extend(workers::examine(directory, &run));
    files.extend(early_end.map(|report| {
        let evidence = Evidence::new(Obligation::Recovery, Some(report.summary.clone())).with_class(Class::Unavailable);
        FileCheck::new(program_sim::CHECKER, Report::silent(program_sim::CHECKER).with(evidence))
    }));
    let examiner = files.into_iter().fold(examiner, |examiner, check| examiner.with(Box::new(check)));
    let decision = blame::assign(examiner.decide(&run, settings), &run);
    let decision = rounds::require_all(decision, &run, scenario);
    drop(run);
    Ok(RunResults::new(directory, mask, decision, facts(directory), history))
}

/// Whether the history and the logs of a run in progress have a violation already. A known one does not count, or it would
/// keep a hunt from all later rounds.
///
/// This reads no other file, so that it does not make a simulated run depend on the length of its script. `searched` has the
/// parts of the logs that earlier calls have found clean.
#[cfg(feature = "run")]
pub(crate) fn has_violation(
    engine: &Engine,
    directory: &RunDir,
    scenario: &Scenario,
    searched: &mut LogOffsets,
) -> bool {
    let settings = Settings::from(budget_of(scenario));
    let Ok(Some(history)) = packed_history(directory, settings.budget.history_bytes()) else { return false };
    let Ok(run) = RunView::packed(&history) else { return false };
    let is_violated = |searched: &mut LogOffsets| {
        let mut examiner = assemble::examiner(engine, scenario, Scope::Varied);
        for check in node_logs::examine(directory, scenario, &run.without_operations(), settings.budget.time, searched)
        {
            examiner = examiner.with(Box::new(check));
        }
        rounds::has_new_violation(&examiner.decide(&run, &settings), scenario)
    };
    // The lines before a cut can excuse those after it.
    is_violated(searched) && is_violated(&mut LogOffsets::new())
}

/// Reads all events of a run's history.
pub fn history(directory: &RunDir) -> Result<StoredHistory, Failure> {
    read_history(
        directory,
        |file| jsonl::read(BufReader::with_capacity(128 << 10, file)),
        StoredHistory { events: Vec::new(), truncated: true },
    )
}

/// `None` if the history needs more than `max_bytes` of memory even without its operations.
fn packed_history(directory: &RunDir, max_bytes: usize) -> Result<Option<PackedRun>, Failure> {
    read_history(directory, |mut file| PackedRun::read(&mut file, max_bytes), Some(PackedRun::default()))
}

fn read_history<T>(
    directory: &RunDir,
    read: impl FnOnce(File) -> Result<T, ReadError>,
    empty: T,
) -> Result<T, Failure> {
    let file = File::open(directory.history()).map_err(|e| unreadable(directory, &e));
    match file.and_then(|file| read(file).map_err(|e| unreadable(directory, &e))) {
        // A simulation can end before its first event.
        Err(_) if program_sim::early_end(directory).is_some() => Ok(empty),
        read => read,
    }
}

fn unreadable(directory: &RunDir, error: &dyn std::fmt::Display) -> Failure {
    Failure::Infrastructure(format!("{}: {error}", directory.history().display()))
}

/// A run with the results that it stored, without checking it again. `None` if it has no readable results.
pub fn recorded(directory: &RunDir) -> Result<Option<RunResults>, Failure> {
    let Some(decision) = stored_decision(directory) else { return Ok(None) };
    Ok(Some(RunResults::new(
        directory,
        directory.mask(),
        decision,
        facts(directory),
        packed_history(directory, usize::MAX)?.unwrap_or_default(),
    )))
}

/// Writes `results.json`. A full disk or a read-only directory does not change the verdict, so failure is a warning.
pub fn store(engine: &Engine, directory: &RunDir, decision: &Decision) {
    let text = serde_json::to_string_pretty(&Versioned::new(decision)).map_err(std::io::Error::from);
    if let Err(e) = text.and_then(|text| std::fs::write(directory.results(), text + "\n")) {
        engine.warn(&format!("warning: cannot store the results in {}: {e}", directory.results().display()));
    }
}

/// The results that were stored with a run, if it has readable ones.
pub fn stored(directory: &RunDir) -> Option<Results> {
    stored_decision(directory).map(|decision| decision.results)
}

/// The decision that was stored with a run. Other releases may store only results, or obligations that this one lacks.
pub fn stored_decision(directory: &RunDir) -> Option<Decision> {
    let bytes = std::fs::read(Some(directory.results()).filter(|file| file.is_file())?).ok()?;
    parse_results(&bytes).ok()
}

/// Parses a `results.json`.
pub fn parse_results(json: &[u8]) -> serde_json::Result<Decision> {
    let document: serde_json::Value = crate::files::parse_upgraded(json, migration::results::upgrade)?;
    Decision::deserialize(&document).or_else(|_| Results::deserialize(&document).map(Decision::from))
}

/// The measurements of a real run. Empty if the run was killed.
#[cfg(feature = "run")]
fn facts(directory: &RunDir) -> Vec<(String, String)> {
    let Ok(json) = std::fs::read(directory.run_summary()) else { return Vec::new() };
    let summary = crate::files::parse_upgraded(&json, migration::results::upgrade_run_summary);
    let Ok::<duress_real_run::RealRunSummary, _>(ended) = summary else { return Vec::new() };
    let seconds = |d: std::time::Duration| format!("{:.2} s", d.as_secs_f64());
    let cores = |d: std::time::Duration| d.as_secs_f64() / ended.main.as_secs_f64().max(0.001);
    let routine: [_; ROUTINE_FACTS] = [
        ("deployed in".to_string(), seconds(ended.deployed)),
        ("ready after".to_string(), seconds(ended.serving)),
        match program_sim::record(directory) {
            Some(record) => ("simulated".to_string(), program_sim::describe(&record)),
            None => (
                "harness CPU".to_string(),
                format!("{:.2} cores, and {:.2} for the clients", cores(ended.harness_cpu), cores(ended.clients_cpu)),
            ),
        },
        (
            "all nodes recovered".to_string(),
            match ended.recovery {
                Some(recovery) => format!("{} after all faults were healed", seconds(recovery)),
                None if ended.interrupted => "not measured: the run was interrupted".to_string(),
                None if !ended.away.is_empty() => {
                    format!(
                        "not within `limits.recovery` without {}, although the other nodes form a quorum",
                        ended.away.join(", ")
                    )
                }
                None => "not within `limits.recovery` after all faults were healed".to_string(),
            },
        ),
    ];
    let mut facts = Vec::from(routine);
    if let Some((frames, missed)) = ended.captured {
        let left_out = if missed > 0 { format!(", {missed} dropped") } else { String::new() };
        facts.push(("frames captured".to_string(), format!("{frames}{left_out}")));
    }
    facts.extend(ended.incidents.iter().map(|description| ("unplanned event".to_string(), description.clone())));
    if ended.interrupted {
        facts.push(("interrupted after".to_string(), seconds(ended.main)));
    }
    if ended.history_full {
        let reason = format!("{}, because the history reached `limits.history_events`", seconds(ended.main));
        facts.push(("stopped after".to_string(), reason));
    }
    if ended.seen_enough {
        facts.push(("stopped after".to_string(), format!("{}, because of a violation", seconds(ended.main))));
    }
    facts
}

/// Only real runs have measurements.
#[cfg(not(feature = "run"))]
fn facts(_directory: &RunDir) -> Vec<(String, String)> {
    Vec::new()
}
