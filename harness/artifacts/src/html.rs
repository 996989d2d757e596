//! Renders and stores the HTML report of a run.

use std::path::PathBuf;

use duress_checker_api::Verdict;
use duress_engine::{Engine, Judged, RunDir, assemble, hunt, node_logs, program, scenario};
use duress_report::html::{Finding, Page};
use duress_report::text::shell_path;
use duress_report::{ci, logs};
use duress_scenario::Scenario;

use crate::counterexample::{story_of, window};
use crate::messages;

/// The HTML report in a run's directory, if there is one. A full disk leaves an empty file, which does not count.
pub fn stored_page(directory: &RunDir) -> Option<PathBuf> {
    Some(directory.report()).filter(|page| page.metadata().is_ok_and(|page| page.is_file() && page.len() > 0))
}

/// Writes the HTML report into the run's directory. A failure is printed and does not change the verdict.
pub fn page(engine: &Engine, judged: &Judged, directory: &RunDir, scenario: &Scenario, again: String, diagram: String) {
    store_page(engine, &render_page(engine, judged, directory, scenario, again, diagram), directory);
}

/// The HTML report of a run.
pub fn render_page(
    engine: &Engine,
    judged: &Judged,
    directory: &RunDir,
    scenario: &Scenario,
    again: String,
    diagram: String,
) -> String {
    let Some(run) = judged.run() else { return String::new() };
    let reports = &judged.results.reports;
    let facts = scenario.target.facts();
    let stored = shell_path(&directory.scenario());
    let mut commands = vec![("asks for the same", again)];
    let name = program::name();
    if judged.results.verdict == Verdict::Invalid && assemble::can_be_simulated(engine, scenario).is_ok() {
        commands.push(("looks for it in the simulator, and makes it small", format!("{name} hunt {stored}")));
    }
    commands.push(("judges it again", format!("{name} check {}", shell_path(directory.path()))));
    let (from, to) = window(&run, reports);
    let began = run.header.as_ref().map_or(0, |header| header.started_unix_ms);
    let tails = node_logs::tails(directory);
    let texts = tails.iter().map(|(node, log)| (node.as_str(), log.as_str()));
    let page = Page {
        name: &scenario.name,
        verdict: headline(judged),
        subject: scenario::describe(scenario),
        promised: [&facts.promises, &facts.assumes]
            .iter()
            .filter(|words| !words.is_empty())
            .map(|words| words.to_string())
            .collect(),
        story: story_of(&run, reports),
        commands,
        facts: judged.facts.clone(),
        results: Some(&judged.results),
        run: Some(&run),
        diagram,
        logs: if began > 0 { logs::merged(texts, began, from, to) } else { Vec::new() },
        scenario: scenario.to_yaml(),
        ..Page::default()
    };
    page.html()
}

/// The section of an HTML report for one finding of a hunt with `runs` runs.
pub fn html_finding(engine: &Engine, finding: &hunt::Finding, runs: u64) -> Finding {
    let shrunk = &finding.shrunk;
    let (from, to) = messages::around(&shrunk.run.events, &shrunk.violation.core);
    Finding {
        property: finding.property.to_string(),
        summary: finding.summary(),
        remarks: finding.remarks(runs),
        story: finding.story(),
        replay: finding.replay(engine),
        // Drawing simulates the case again, which would show a different run if the finding is not repeatable.
        diagram: if finding.repeatable { messages::draw(engine, &shrunk.case, from, to, false) } else { String::new() },
    }
}

/// Renders an HTML report into a run's directory.
pub fn keep(engine: &Engine, page: &Page<'_>, directory: &RunDir) {
    store_page(engine, &page.html(), directory);
}

fn store_page(engine: &Engine, html: &str, directory: &RunDir) {
    if let Err(error) = std::fs::write(directory.report(), html) {
        engine.warn(&format!("{}: there is no report: {}: {error}", program::name(), directory.report().display()));
    }
}

/// The verdict, with the summary of the first report that led to it.
fn headline(judged: &Judged) -> String {
    let results = &judged.results;
    let first = results.reports.iter().find(|report| report.verdict == results.verdict);
    match results.verdict {
        Verdict::Valid => "Valid: no promise was broken, and every fault was proven to have happened.".into(),
        Verdict::Invalid => format!("Invalid: {}", first.map_or("", |report| &report.summary)),
        Verdict::Unknown => format!(
            "Unknown ({}): {}",
            ci::word(results.class),
            first.map_or("nothing was judged", |report| &report.summary)
        ),
    }
}
