//! Renders and stores the HTML report of a run.

use std::path::PathBuf;

use duress_checker_api::Verdict;
use duress_engine::{Engine, RunDir, RunResults, assemble, hunt, node_logs, program, scenario};
use duress_report::html::{Finding, HtmlReport};
use duress_report::text::shell_path;
use duress_report::{ci, logs};
use duress_scenario::Scenario;

use crate::counterexample::{steps_from_reports, window};
use crate::messages;

/// The HTML report in a run's directory, if there is one. A full disk leaves an empty file, which does not count.
pub fn stored_report(directory: &RunDir) -> Option<PathBuf> {
    Some(directory.report()).filter(|page| page.metadata().is_ok_and(|page| page.is_file() && page.len() > 0))
}

/// Writes the HTML report into the run's directory. A failure is printed and does not change the verdict.
pub fn page(
    engine: &Engine,
    checked: &RunResults,
    directory: &RunDir,
    scenario: &Scenario,
    rerun_command: String,
    diagram: String,
) {
    store_html(engine, &render_report(engine, checked, directory, scenario, rerun_command, diagram), directory);
}

/// The HTML report of a run.
pub fn render_report(
    engine: &Engine,
    checked: &RunResults,
    directory: &RunDir,
    scenario: &Scenario,
    rerun_command: String,
    diagram: String,
) -> String {
    let Some(run) = checked.run() else { return String::new() };
    let reports = &checked.results.reports;
    let facts = scenario.target.facts();
    let stored = shell_path(&directory.scenario());
    let mut commands = vec![("asks for the same", rerun_command)];
    let name = program::name();
    if checked.results.verdict == Verdict::Invalid && assemble::require_simulatable(engine, scenario).is_ok() {
        commands.push(("looks for it in the simulator, and makes it small", format!("{name} hunt {stored}")));
    }
    commands.push(("judges it again", format!("{name} check {}", shell_path(directory.path()))));
    let (from, to) = window(&run, reports);
    let started_ms = run.header.as_ref().map_or(0, |header| header.started_unix_ms);
    let tails = node_logs::tails(directory);
    let texts = tails.iter().map(|(node, log)| (node.as_str(), log.as_str()));
    let page = HtmlReport {
        name: &scenario.name,
        verdict: headline(checked),
        subject: scenario::describe(scenario),
        guarantees: [&facts.promises, &facts.assumes]
            .iter()
            .filter(|text| !text.is_empty())
            .map(|text| text.to_string())
            .collect(),
        counterexample: steps_from_reports(&run, reports),
        commands,
        facts: checked.facts.clone(),
        results: Some(&checked.results),
        run: Some(&run),
        diagram,
        logs: if started_ms > 0 { logs::merged(texts, started_ms, from, to) } else { Vec::new() },
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    };
    page.html()
}

/// The section of an HTML report for one finding of a hunt with `runs` runs.
pub fn html_finding(engine: &Engine, finding: &hunt::Finding, runs: u64) -> Finding {
    let shrunk = &finding.shrunk;
    let (from, to) = messages::window_around(&shrunk.run.events, &shrunk.violation.core);
    Finding {
        property: finding.property.to_string(),
        summary: finding.summary(),
        remarks: finding.remarks(runs),
        counterexample: finding.counterexample(),
        replay: finding.replay(engine),
        // Drawing simulates the case again, which would show a different run if the finding is not repeatable.
        diagram: if finding.repeatable { messages::draw(engine, &shrunk.case, from, to, false) } else { String::new() },
    }
}

/// Renders an HTML report into a run's directory.
pub fn store(engine: &Engine, page: &HtmlReport<'_>, directory: &RunDir) {
    store_html(engine, &page.html(), directory);
}

fn store_html(engine: &Engine, html: &str, directory: &RunDir) {
    if let Err(error) = std::fs::write(directory.report(), html) {
        engine.warn(&format!("{}: there is no report: {}: {error}", program::name(), directory.report().display()));
    }
}

/// The verdict, with the summary of the first report that led to it.
fn headline(checked: &RunResults) -> String {
    let results = &checked.results;
    let first = results.reports.iter().find(|report| report.verdict == results.verdict);
    match results.verdict {
        Verdict::Valid => "Valid: no promise was broken, and every fault was proven to have happened.".into(),
        Verdict::Invalid => format!("Invalid: {}", first.map_or("", |report| &report.summary)),
        Verdict::Unknown => format!(
            "Unknown ({}): {}",
            ci::outcome_name(results.class),
            first.map_or("nothing was judged", |report| &report.summary)
        ),
    }
}
