//! Describes a run for JUnit, SARIF and Markdown reports.

use std::path::Path;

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
    let guarantees = CiCheck::from_results(&checked.results);
    let worst = checked.results.reports.iter().find(|report| report.verdict == checked.results.verdict);
    let page = directory.report();
    CiRun {
        name: scenario.name.clone(),
        line: target_line(file),
        file: relative_path(file),
        seed: scenario.seed,
        summary: worst.map_or_else(String::new, |report| report.summary.clone()),
        checks: guarantees,
        counterexample: steps(checked),
        replay: rerun_command.to_owned(),
        attachments: page.is_file().then(|| page.display().to_string()).into_iter().collect(),
        seconds: checked.stored.events.last().map_or(0.0, |event| event.time.seconds()),
    }
}

/// `path` relative to the GitHub workspace or the current directory, if it lies inside one of them.
pub fn relative_path(path: &Path) -> String {
    // Code hosts expect paths relative to the repository root, regardless of the step's working directory.
    let workspace = std::env::var_os("GITHUB_WORKSPACE").filter(|folder| !folder.is_empty());
    if let (Some(folder), Ok(absolute)) = (workspace, std::path::absolute(path))
        && let Ok(inside) = absolute.strip_prefix(folder)
    {
        return inside.display().to_string();
    }
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).unwrap_or(path).display().to_string()
}

/// The line number of a scenario's `target:` key, or 1 if there is none.
pub fn target_line(file: &Path) -> usize {
    let text = files::read(file).unwrap_or_default();
    let lines = String::from_utf8_lossy(&text);
    lines.lines().position(|line| line.starts_with("target:")).map_or(1, |line| line + 1)
}
