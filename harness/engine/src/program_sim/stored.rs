//! Reads and writes the files of a run that the supervisor shares with the engine.

use std::path::Path;

use duress_checker_api::{Class, Report, Run};
use duress_core::history::Time;
use duress_core::migration;
use duress_health::liveness::{self, Diagnosis, Storm};
use duress_program_sim_api::{AbortCause, OPTIONS_FILE, RECORD_FILE, SimulationOptions, SimulationRecord};

use crate::{Failure, RunDir, SIM, files};

/// The name of the report that explains why a simulation ended early.
pub const CHECKER: &str = "simulation";

/// Whether the program simulator executed this run.
pub fn executed(directory: &RunDir) -> bool {
    directory.backend().is_some_and(|name| name == SIM) || directory.path().join(RECORD_FILE).exists()
}

/// Stores the options of a run that is about to start.
pub fn configure(directory: &RunDir, options: &SimulationOptions) -> Result<(), Failure> {
    files::write_json(&directory.path().join(OPTIONS_FILE), options)
}

/// The options with which a run was started.
#[cfg(feature = "run")]
pub(crate) fn options(directory: &RunDir) -> SimulationOptions {
    files::read_json(&directory.path().join(OPTIONS_FILE)).unwrap_or_default()
}

/// The supervisor's record, if the run has a readable one.
pub fn record(directory: &RunDir) -> Option<SimulationRecord> {
    let mut record = files::read_json(&directory.path().join(RECORD_FILE))?;
    migration::simulation::upgrade(&mut record);
    serde_json::from_value(record).ok()
}

/// A function that replaces the simulation's paths in a text with those of this machine. Those in the project become
/// relative to it.
pub(crate) fn user_paths(directory: &RunDir) -> impl Fn(&str) -> String + use<> {
    let mut paths: Vec<(String, String)> = Vec::new();
    if let Some(record) = record(directory) {
        let projects = record.projects.iter().filter(|project| project.parent().is_some());
        paths.extend(projects.map(|project| (format!("{}/", project.display()), String::new())));
        let is_in_project = |seen: &str| record.projects.iter().any(|project| Path::new(seen).starts_with(project));
        let others = record.files.iter().filter(|(seen, _)| !is_in_project(seen));
        paths.extend(others.map(|(seen, real)| (seen.clone(), real.display().to_string())));
        paths.push((super::RUN_DIRECTORY.into(), directory.path().display().to_string()));
    }
    paths.retain(|(from, to)| from != to && !from.is_empty());
    // One path may be the start of another.
    paths.sort_by_key(|(from, _)| std::cmp::Reverse(from.len()));
    move |mut rest| {
        let next =
            |text: &str| paths.iter().filter_map(|path| Some((text.find(&path.0)?, path))).min_by_key(|(at, _)| *at);
        let mut result = String::new();
        while let Some((at, (from, to))) = next(rest) {
            result.extend([&rest[..at], to]);
            rest = &rest[at + from.len()..];
        }
        result + rest
    }
}

/// The only examination of a simulation that ended early. Its history is not checked, because the target may have been
/// misled by the call that the simulator could not handle.
pub(crate) fn early_end(directory: &RunDir) -> Option<Report> {
    let summary = match record(directory) {
        Some(SimulationRecord { aborted: Some(reason), .. }) => format!("The simulation could not continue: {reason}"),
        Some(SimulationRecord { stopped: true, .. }) => "The simulation was stopped by --until".into(),
        Some(SimulationRecord { refusals, .. }) if !refusals.needed.is_empty() => format!(
            "The programs need a call that the simulator does not support: {}. No simulated run has passed without it, \
             and a native run does not fail like this; use `--backend local`",
            Vec::from_iter(refusals.needed).join(", ")
        ),
        None if executed(directory) => format!("The simulation did not finish: {RECORD_FILE} is missing or unreadable"),
        _ => return None,
    };
    Some(Report::unknown(CHECKER, Class::Inconclusive, summary))
}

/// The storm that ended a simulation after all faults were healed, if one did.
pub(crate) fn storm(record: &SimulationRecord, run: &Run<'_>) -> Option<Diagnosis> {
    let abort = record.aborted.as_ref()?;
    let storm = match abort.cause {
        AbortCause::CallStorm => Storm::SystemCalls,
        AbortCause::LogStorm => Storm::LogLines,
        AbortCause::Debugger | AbortCause::Other => return None,
    };
    liveness::storm(run, storm, &abort.observation, Time(record.virtual_ns))
}

/// The duration, cost and hash of a run, in one line.
pub fn describe(record: &SimulationRecord) -> String {
    let [simulated, cpu] = [record.virtual_ns, record.cpu_ns].map(|nanos| nanos as f64 / 1e9);
    format!("{simulated:.2} s in {cpu:.2} s of CPU time; trace hash {}", record.trace_hash)
}
