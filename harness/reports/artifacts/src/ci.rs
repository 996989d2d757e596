//! Describes a run for JUnit, SARIF and Markdown reports.

use std::path::{Path, PathBuf};

use duress_core::history::fault_details::StackFrame;
use duress_engine::{RunDir, RunResults, files};
use duress_report::ci::{CiCheck, CiRun};
use duress_scenario::Scenario;

use crate::counterexample::steps;

/// Describes a checked run for CI reports. `source` is the scenario's file, and `rerun_command` repeats the run.
pub fn summarize(
    checked: &RunResults,
    directory: &RunDir,
    scenario: &Scenario,
    source: Option<&Path>,
    rerun_command: &str,
) -> CiRun {
    let stored = directory.scenario();
    let file = source.unwrap_or(&stored);
    let mut checks = CiCheck::from_results(&checked.results);
    if let (Some(report), Some(explanation)) = (checked.explained_report(), checked.explanation())
        && let Some(check) = checks.iter_mut().find(|check| check.name == report.checker)
    {
        (check.opening, check.source) = (explanation.lines.clone(), source_line(&explanation.stack));
    }
    let worst = checked.results.reports.iter().find(|report| report.verdict == checked.results.verdict);
    let page = directory.report();
    CiRun {
        name: scenario.name.clone(),
        line: target_line(file),
        file: relative_path(file),
        seed: scenario.seed,
        summary: checked.with_excused_exits(worst.map_or_else(String::new, |report| report.summary.clone())),
        checks,
        counterexample: steps(checked),
        replay: checked.mask.command(rerun_command),
        attachments: page.is_file().then(|| page.display().to_string()).into_iter().collect(),
        seconds: checked.history.end().seconds(),
    }
}

/// Renders JUnit XML. GitLab resolves attachments against the project's directory, and Jenkins needs absolute paths.
pub fn junit(runs: &[CiRun]) -> String {
    let mut runs = runs.to_vec();
    for file in runs.iter_mut().flat_map(|run| &mut run.attachments) {
        if let Some(relative) = inside("CI_PROJECT_DIR", Path::new(file)) {
            *file = relative;
        }
    }
    duress_report::ci::junit(&runs)
}

/// `path` relative to the directory that an environment variable names, if it lies inside.
fn inside(variable: &str, path: &Path) -> Option<String> {
    let folder = PathBuf::from(std::env::var_os(variable).filter(|folder| !folder.is_empty())?);
    let relative = |path: PathBuf, folder: &Path| Some(path.strip_prefix(folder).ok()?.display().to_string());
    relative(std::path::absolute(path).ok()?, &folder)
        .or_else(|| relative(path.canonicalize().ok()?, &folder.canonicalize().ok()?))
}

/// `path` relative to the CI job's checkout or the current directory, if it lies inside one of them.
pub fn relative_path(path: &Path) -> String {
    // Code hosts expect paths relative to the repository root, regardless of the step's working directory.
    if let Some(relative) = inside("GITHUB_WORKSPACE", path).or_else(|| inside("CI_PROJECT_DIR", path)) {
        return relative;
    }
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).unwrap_or(path).display().to_string()
}

/// The file and the line of the innermost frame whose source is in the checkout.
pub fn source_line(stack: &[StackFrame]) -> Option<(String, usize)> {
    for frame in stack {
        let Some((file, line)) = frame.source.as_ref().and_then(|source| source.rsplit_once(':')) else { continue };
        let relative = relative_path(Path::new(file));
        if Path::new(file).is_file() && Path::new(&relative).is_relative() {
            return Some((relative, line.parse().ok()?));
        }
    }
    None
}

/// The line number of a scenario's `target:` key, or 1 if there is none.
pub fn target_line(file: &Path) -> usize {
    let text = files::read(file).unwrap_or_default();
    let lines = String::from_utf8_lossy(&text);
    lines.lines().position(|line| line.starts_with("target:")).map_or(1, |line| line + 1)
}
