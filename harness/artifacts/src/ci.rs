//! Describes a run for JUnit, SARIF and Markdown reports.

use std::path::Path;

use duress_engine::{Judged, RunDir, files};
use duress_report::ci::{Promise, Told};
use duress_scenario::Scenario;

use crate::counterexample::story;

/// Describes a checked run for CI reports. `source` is the scenario's file, and `rerun_command` repeats the run.
pub fn told(judged: &Judged, directory: &RunDir, scenario: &Scenario, asked: Option<&Path>, again: &str) -> Told {
    let stored = directory.scenario();
    let file = asked.unwrap_or(&stored);
    let promises = Promise::of(&judged.results);
    let worst = judged.results.reports.iter().find(|report| report.verdict == judged.results.verdict);
    let page = directory.report();
    Told {
        name: scenario.name.clone(),
        line: line_of(file),
        file: from_here(file),
        seed: scenario.seed,
        words: worst.map_or_else(String::new, |report| report.summary.clone()),
        promises,
        story: story(judged),
        replay: again.to_owned(),
        attachments: page.is_file().then(|| page.display().to_string()).into_iter().collect(),
        seconds: judged.stored.events.last().map_or(0.0, |event| event.time.seconds()),
    }
}

/// `path` relative to the GitHub workspace or the current directory, if it lies inside one of them.
pub fn from_here(path: &Path) -> String {
    // Code hosts expect paths relative to the repository root, regardless of the step's working directory.
    let within = std::env::var_os("GITHUB_WORKSPACE").filter(|folder| !folder.is_empty());
    if let (Some(folder), Ok(whole)) = (within, std::path::absolute(path))
        && let Ok(inside) = whole.strip_prefix(folder)
    {
        return inside.display().to_string();
    }
    let here = std::env::current_dir().unwrap_or_default();
    path.strip_prefix(&here).unwrap_or(path).display().to_string()
}

/// The line number of a scenario's `target:` key, or 1 if there is none.
pub fn line_of(file: &Path) -> usize {
    let text = files::read(file).unwrap_or_default();
    let lines = String::from_utf8_lossy(&text);
    lines.lines().position(|line| line.starts_with("target:")).map_or(1, |line| line + 1)
}
