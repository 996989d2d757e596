//! Checks a stored run again, with the options of `duress check`.

use std::path::Path;

use duress_check::Location;
use duress_checker_api::Checker;
use duress_scenario::Scenario;

use super::{RunResults, budget_of, check};
use crate::{Engine, Failure, RunDir};

/// A stored run and the results of checking it again.
pub struct CheckedRun {
    pub directory: RunDir,
    /// The stored scenario.
    pub scenario: Scenario,
    /// The history and the new results.
    pub checked: RunResults,
}

/// Checks a stored run with the checkers of its scenario, and writes nothing. Options that those checkers would ignore
/// are refused. Checker programs are not executed, and report `unknown`.
pub fn check_run(engine: &Engine, path: &Path, options: &duress_check::Options) -> Result<CheckedRun, Failure> {
    recheck(engine, path, options, |_| ())
}

/// Like [`check_run`], but executes the checker programs that the run's scenario names.
pub fn check_trusted_run(engine: &Engine, path: &Path, options: &duress_check::Options) -> Result<CheckedRun, Failure> {
    recheck(engine, path, options, crate::assemble::allow_programs)
}

fn recheck(
    engine: &Engine,
    path: &Path,
    options: &duress_check::Options,
    prepare: fn(&mut Scenario),
) -> Result<CheckedRun, Failure> {
    let directory = open(path)?;
    options.require_whole_run(&directory.history())?;
    let mut scenario = crate::scenario::stored(engine, &directory)?;
    // A checker program may take a secret. Any other run can be checked on a machine that lacks its secrets.
    if scenario.checkers.iter().flatten().any(|checker| checker.is_program()) {
        scenario = crate::scenario::with_secrets(engine, &directory)?;
    }
    prepare(&mut scenario);
    let checked = check(engine, &directory, &scenario, &options.settings(budget_of(&scenario)), |checkers| {
        let checkers: Vec<&dyn Checker> = checkers.iter().map(Box::as_ref).collect();
        Ok(options.require_obeyed_by(&checkers)?)
    })?;
    Ok(CheckedRun { directory, scenario, checked })
}

/// The run that a path refers to, directly or through a `latest` link. `None` for a plain history.
pub fn find_run(path: &Path) -> Result<Option<RunDir>, Failure> {
    match duress_check::locate(path)? {
        Location::Run(directory) => open(&directory).map(Some),
        Location::File(_) => Ok(None),
    }
}

fn open(path: &Path) -> Result<RunDir, Failure> {
    RunDir::open(path).map_err(|e| Failure::Usage(format!("cannot read {}: {e}", path.display())))
}
