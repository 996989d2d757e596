//! Confirms a simulated run of programs by an isolated one.
//!
//! Programs share the simulator's state, so a wild write can corrupt it. An isolated run is slower and has no such
//! exposure, nor coverage breakpoints, which a program that reads its own code would notice. It has the same trace hash
//! unless one of these has changed the first run, and then it takes that run's place. A program that is not deterministic
//! differs in every run, so its violation stands. The isolated run also records the events that explain a violation.

use std::path::Path;
use std::{fs, io};

use duress_checker_api::{Class, Verdict};
use duress_deploy_api::view::Surroundings;

use crate::program_sim::{self, LISTINGS_FILE, LOOKUPS_FILE, READS_FILE, RunFingerprint, SimulationOptions};
use crate::{Engine, Failure, RunDir, RunResults, event_stream};

/// The protection of a run's result from a corrupted simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// The programs could reach the simulator's state.
    Missing,
    /// The run was real or isolated, or has the trace hash of an isolated one.
    Confirmed,
    /// An isolated run has replaced one that differed from it.
    Replaced,
    /// The run has a violation or an outage, and stands because two isolated runs differ from each other as well.
    Unrepeatable,
}

/// The result of [`repeat`].
pub(super) enum Repetition<T> {
    /// The first run stands.
    Kept(Confirmation),
    /// The isolated run has taken its place.
    Replaced(T),
}

impl Confirmation {
    /// The state of a run that has not been repeated.
    pub(super) fn of(directory: &RunDir) -> Confirmation {
        let options = program_sim::options(directory);
        let is_exposed = program_sim::executed(directory) && !options.is_isolated() && !options.stops;
        if is_exposed { Self::Missing } else { Self::Confirmed }
    }
}

/// The result of the run that is repeated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstResult {
    Valid,
    /// The target has shown a violation, or has stopped serving.
    Failed,
    Undecided,
}

impl FirstResult {
    pub(super) fn of(checked: &Result<RunResults, Failure>) -> FirstResult {
        let Ok(checked) = checked else { return FirstResult::Undecided };
        match checked.results.verdict {
            Verdict::Valid => FirstResult::Valid,
            Verdict::Invalid => FirstResult::Failed,
            _ if !checked.interrupted && checked.results.class == Some(Class::Unavailable) => FirstResult::Failed,
            _ => FirstResult::Undecided,
        }
    }
}

/// Whether a run has shown a violation.
pub(super) fn is_invalid(checked: &Result<RunResults, Failure>) -> bool {
    checked.as_ref().is_ok_and(|checked| checked.results.verdict == Verdict::Invalid)
}

/// Whether a run has ended in a way that a corrupted simulator could cause: with a violation, or aborted for any reason.
pub(super) fn is_suspect(directory: &RunDir, checked: &Result<RunResults, Failure>) -> bool {
    match checked {
        _ if is_invalid(checked) => true,
        Ok(RunResults { interrupted: true, .. }) | Err(Failure::Interrupted(_)) => false,
        _ => program_sim::record(directory).is_some_and(|record| record.aborted.is_some()),
    }
}

/// Repeats the run in `directory` with `run`. If the two differ, moves the files of the isolated run there, and returns
/// the result of `run`. An interrupted repetition confirms nothing, so it counts as different. If it `is_abandoned` for
/// lack of time, the first run stands, and so does its violation.
pub(super) fn repeat<T>(
    engine: &Engine,
    directory: &RunDir,
    first: FirstResult,
    surroundings: &Surroundings,
    is_abandoned: &dyn Fn() -> bool,
    run: impl Fn(&RunDir) -> Result<T, Failure>,
) -> Result<Repetition<T>, Failure> {
    let failed = |e| Failure::infrastructure("cannot repeat the run in isolation", e);
    // The events of an aborted run explain nothing, and a storm has many.
    let events = first != FirstResult::Valid && ending(directory).is_some_and(|(_, abort)| abort.is_none());
    let options = SimulationOptions { isolated: true, events, coverage: None, ..program_sim::options(directory) };
    let path = directory.path().join(program_sim::ISOLATED);
    let isolate = || {
        let repetition = prepare(directory, &path).map_err(failed)?;
        program_sim::configure(&repetition, &options)?;
        run(&repetition).map(|result| (result, ending(&repetition)))
    };
    let discard = || fs::remove_dir_all(&path).map_err(failed);
    let unconfirmed = || discard().map(|()| Repetition::Kept(Confirmation::Missing));
    let attempt = isolate();
    if is_abandoned() {
        return unconfirmed();
    }
    let (mut result, isolated) = attempt?;
    if isolated.is_some() {
        if ending(directory) == isolated {
            event_stream::take_over(&RunDir::open(&path).map_err(failed)?, directory);
            // Only an isolated run is sure to have seen which files the programs read.
            for name in [LOOKUPS_FILE, READS_FILE, LISTINGS_FILE] {
                fs::rename(path.join(name), directory.path().join(name)).map_err(failed)?;
            }
            if let Some(record) = program_sim::record(&RunDir::open(&path).map_err(failed)?) {
                RunFingerprint::store(directory, &record, surroundings)?;
            }
            return discard().map(|()| Repetition::Kept(Confirmation::Confirmed));
        }
        if first == FirstResult::Failed {
            discard()?;
            let attempt = isolate();
            if is_abandoned() {
                return unconfirmed();
            }
            let (second_result, second) = attempt?;
            if second.is_some() && second != isolated {
                engine.warn(
                    "note: the failure cannot be replayed exactly, because a program has an input that the simulator \
                     does not control",
                );
                return discard().map(|()| Repetition::Kept(Confirmation::Unrepeatable));
            }
            result = second_result;
        }
        engine.warn(
            "note: a run differed from its repetition in isolation, whose result replaces it. A program overwrites the \
             simulator's memory, notices a hunt's breakpoints, or has an input that the simulator does not control",
        );
    }
    replace(directory.path(), &path).map(|()| Repetition::Replaced(result)).map_err(failed)
}

/// A run's trace hash, and the reason if it was aborted. A supervisor that has crashed or was interrupted leaves no hash.
fn ending(run: &RunDir) -> Option<(String, Option<program_sim::Abort>)> {
    let record = program_sim::record(run).filter(|record| !record.trace_hash.is_empty())?;
    Some((record.trace_hash, record.aborted))
}

fn prepare(directory: &RunDir, path: &Path) -> io::Result<RunDir> {
    fs::create_dir(path)?;
    let repetition = RunDir::open(path)?;
    if directory.script().exists() {
        fs::copy(directory.script(), repetition.script())?;
    }
    Ok(repetition)
}

/// Replaces the contents of `directory` with those of its subdirectory `inner`.
fn replace(directory: &Path, inner: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()? {
        match entry.path() {
            path if path == inner => {}
            path if entry.file_type()?.is_dir() => fs::remove_dir_all(path)?,
            path => fs::remove_file(path)?,
        }
    }
    for entry in fs::read_dir(inner)?.collect::<io::Result<Vec<_>>>()? {
        fs::rename(entry.path(), directory.join(entry.file_name()))?;
    }
    fs::remove_dir(inner)
}
