//! Confirms a simulated run of programs by an isolated one.
//!
//! Programs share the simulator's state, so a wild write can corrupt it. An isolated run is slower and has no such
//! exposure, nor coverage breakpoints, which a program that reads its own code would notice. It has the same trace hash
//! unless one of these has changed the first run, and then it takes that run's place.

use std::path::Path;
use std::{fs, io};

use duress_checker_api::Verdict;

use crate::program_sim::{self, SimulationOptions};
use crate::{Engine, Failure, RunDir, RunResults};

/// The subdirectory of a run that holds its repetition.
const DIRECTORY: &str = "isolated";

/// The protection of a run's result from a corrupted simulator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Confirmation {
    /// The programs could reach the simulator's state.
    Missing,
    /// The run was real or isolated, or has the trace hash of an isolated one.
    Confirmed,
    /// An isolated run has replaced one that differed from it.
    Replaced,
}

impl Confirmation {
    /// The state of a run that has not been repeated.
    pub(super) fn of(directory: &RunDir) -> Confirmation {
        let SimulationOptions { isolated, stops, .. } = program_sim::options(directory);
        if program_sim::executed(directory) && !isolated && !stops { Self::Missing } else { Self::Confirmed }
    }
}

/// Whether a run has ended in a way that a corrupted simulator could cause: with a violation, or aborted for any reason.
pub(super) fn is_suspect(directory: &RunDir, checked: &Result<RunResults, Failure>) -> bool {
    match checked {
        Ok(checked) if checked.results.verdict == Verdict::Invalid => true,
        Ok(RunResults { interrupted: true, .. }) | Err(Failure::Interrupted(_)) => false,
        _ => program_sim::record(directory).is_some_and(|record| record.aborted.is_some()),
    }
}

/// Repeats the run in `directory` with `run`. If the two differ, moves the files of the isolated run there, and returns
/// the result of `run`. An interrupted repetition confirms nothing, so it counts as different.
pub(super) fn repeat<T>(
    engine: &Engine,
    directory: &RunDir,
    run: impl FnOnce(&RunDir) -> Result<T, Failure>,
) -> Result<Option<T>, Failure> {
    let failed = |e| Failure::infrastructure("cannot repeat the run in isolation", e);
    let (repetition, options) = (prepare(directory).map_err(failed)?, program_sim::options(directory));
    program_sim::configure(&repetition, &SimulationOptions { isolated: true, coverage: None, ..options })?;
    let result = run(&repetition)?;
    // A supervisor that has crashed or was interrupted leaves no hash.
    let ending = |run| program_sim::record(run).map(|record| (record.trace_hash, record.aborted));
    if let Some(isolated) = ending(&repetition).filter(|(hash, _)| !hash.is_empty()) {
        if ending(directory) == Some(isolated) {
            return fs::remove_dir_all(repetition.path()).map(|()| None).map_err(failed);
        }
        engine.warn(
            "note: a run differed from its repetition in isolation, whose result replaces it. A program overwrites the \
             simulator's memory, notices a hunt's breakpoints, or has an input that the simulator does not control",
        );
    }
    replace(directory.path(), repetition.path()).map(|()| Some(result)).map_err(failed)
}

fn prepare(directory: &RunDir) -> io::Result<RunDir> {
    let path = directory.path().join(DIRECTORY);
    fs::create_dir(&path)?;
    let repetition = RunDir::open(&path)?;
    for input in [RunDir::scenario, RunDir::script].into_iter().filter(|input| input(directory).exists()) {
        fs::copy(input(directory), input(&repetition))?;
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
