//! Checks histories and stored runs.

use std::path::Path;

use duress_check::{Input, Options};
use duress_engine::{Engine, Failure};

use crate::CheckReport;

/// Checks a history: a `&Path`, the bytes of a file in any supported format, or a `Vec` of operations.
///
/// If `options` names no model, the model is inferred from the operations.
///
/// # Errors
/// If the history is unreadable or malformed, or an option does not apply to it. A run directory needs either a model or
/// [`check_run`].
pub fn check(history: impl Into<Input>, options: &Options) -> Result<CheckReport, Failure> {
    let input = history.into();
    if let Some(directory) = input.run_directory().filter(|_| options.models.is_empty()) {
        let directory = directory.display();
        return Err(Failure::Usage(format!("{directory} is a stored run: call `check_run`, or name a model")));
    }
    Ok(CheckReport::new(duress_check::check(input, options)?, None))
}

/// Checks a run directory with the checkers of its scenario, or with the models in `options` if there are any.
///
/// # Errors
/// If `path` is not a readable run, its scenario needs a plugin that is not in `plugins`, or an option does not apply.
pub fn check_run(
    plugins: impl Into<Engine>,
    path: impl AsRef<Path>,
    options: &Options,
) -> Result<CheckReport, Failure> {
    let path = path.as_ref();
    let Some(directory) = duress_engine::check::find_run(path)? else {
        return Err(Failure::Usage(format!("{} is not a run directory: call `check`", path.display())));
    };
    let results = match options.models.is_empty() {
        true => duress_engine::check::check_run(&plugins.into(), directory.path(), options)?.checked.decision.results,
        false => duress_check::check(directory.path(), options)?,
    };
    Ok(CheckReport::new(results, Some(directory.path().to_owned())))
}
