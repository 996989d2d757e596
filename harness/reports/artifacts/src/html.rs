//! Renders and stores the HTML report of a run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use duress_checker_api::Report;
use duress_checker_api::{Run, RunView, Verdict, text};
use duress_core::plugin::TargetFacts;
use duress_engine::simulation::simulator;
use duress_engine::{Engine, Failure, RunDir, RunResults, SIM, assemble, check, program, program_sim, scenario};
use duress_hunt::{Finding, Shrunk, Violation};
use duress_report::ci::CiRun;
use duress_report::html::{EventList, FindingSection, HtmlReport, counterexample_diagrams};
use duress_report::terminal;
use duress_report::text::{shell_path, shell_word};
use duress_scenario::Scenario;
use duress_secrets::Mask;

use crate::counterexample::steps_from_reports;
use crate::{ci, messages};

/// The HTML report in a run's directory, if there is one. A full disk leaves an empty file, which does not count.
pub fn stored_report(directory: &RunDir) -> Option<PathBuf> {
    Some(directory.report()).filter(|page| page.metadata().is_ok_and(|page| page.is_file() && page.len() > 0))
}

/// The command that repeats a stored run on its backend. `scenario` is the spelling of the run's scenario file.
pub fn rerun_command(engine: &Engine, directory: &RunDir, scenario: &Path) -> String {
    let backend = if directory.has_virtual_time() { Some(SIM.into()) } else { directory.backend() };
    let backend = backend.filter(|name| !["", engine.default_backend()].contains(&name.as_str()));
    let option = backend.map(|name| format!(" --backend {}", shell_word(&name))).unwrap_or_default();
    format!("{} run {}{option}", program::name(), shell_path(scenario))
}

/// Writes the HTML report into the run's directory. A failure is printed and does not change the verdict.
pub fn page(engine: &Engine, checked: &RunResults, directory: &RunDir, scenario: &Scenario, rerun_command: &str) {
    store_html(engine, &render_report(engine, checked, directory, scenario, rerun_command), directory);
}

/// The HTML report of a run.
pub fn render_report(
    engine: &Engine,
    checked: &RunResults,
    directory: &RunDir,
    scenario: &Scenario,
    rerun_command: &str,
) -> String {
    let Some(run) = checked.view() else { return String::new() };
    let reports = &checked.results.reports;
    let facts = scenario.target.facts();
    let stored = shell_path(&directory.scenario());
    let is_drill = directory.manual_log().exists();
    let mut commands = vec![("Rerun", rerun_command.to_owned())];
    let name = program::name();
    if !is_drill
        && checked.results.verdict == Verdict::Invalid
        && assemble::require_simulatable(engine, scenario).is_ok()
    {
        commands.push(("Find and shrink", format!("{name} hunt {stored}")));
    } else if checked.results.verdict == Verdict::Invalid && directory.has_virtual_time() {
        commands.push(("Find and shrink", format!("{name} hunt {stored} --backend sim")));
    }
    commands.push(("Check again", format!("{name} check {}", shell_path(directory.path()))));
    let mut debuggable = Vec::new();
    if program_sim::executed(directory) {
        debuggable = scenario.node_names();
        commands.insert(0, ("Replay", format!("{name} replay {} --allow-programs", shell_path(directory.path()))));
    }
    let stream = checked.stream();
    let explanation = checked.explanation();
    let cursor = explanation.map_or(run.end, |explanation| explanation.time);
    let unmet = checked.unmet.iter().map(|one| ("unmet obligation".into(), format!("{}. {}", one.name, one.remedy)));
    let page = HtmlReport {
        name: &scenario.name,
        verdict: terminal::headline(&checked.results),
        subject: if is_drill { describe_drill(scenario, &run) } else { scenario::describe(scenario) },
        guarantees: guarantees(facts),
        explanation: checked.opening().to_vec(),
        counterexample: steps_from_reports(&run, reports),
        commands,
        facts: unmet.chain(checked.facts.clone()).collect(),
        results: Some(&checked.results),
        run: Some(run.clone()),
        diagram: if directory.is_simulated() {
            messages::violation_diagram(engine, checked, scenario)
        } else {
            String::new()
        },
        events: (!stream.events().is_empty()).then_some(EventList { stream, cursor, debuggable: &debuggable }),
        has_virtual_time: directory.has_virtual_time(),
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    };
    checked.mask.html(&page.html(), None).0
}

/// Renders a page, without the credentials of the scenario that it shows.
pub fn render(page: &HtmlReport<'_>) -> String {
    Mask::for_scenario(&page.scenario).html(&page.html(), None).0
}

/// The HTML and CI reports of a run's stored results. Nothing is checked again, and nothing is written.
pub fn recorded_run(engine: &Engine, directory: &RunDir) -> Result<(String, CiRun), Failure> {
    let scenario = scenario::stored(engine, directory)?;
    let checked = check::recorded(directory)?.ok_or_else(|| Failure::Usage("results.json is unreadable".into()))?;
    let rerun_command = rerun_command(engine, directory, &directory.scenario());
    let page = render_report(engine, &checked, directory, &scenario, &rerun_command);
    if page.is_empty() {
        return Err(Failure::Usage("history.jsonl is malformed".into()));
    }
    Ok((page, ci::summarize(&checked, directory, &scenario, None, &rerun_command)))
}

/// A target's guarantees and assumptions, as labelled lines.
pub fn guarantees(facts: &TargetFacts) -> Vec<String> {
    let stated = [("Guarantees", &facts.promises), ("Assumptions", &facts.assumes)];
    stated.iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| format!("{label}: {text}")).collect()
}

/// The section of an HTML report for one finding of a hunt with `runs` runs. It has diagrams if this process has simulated
/// the finding's run.
pub fn html_finding(engine: &Engine, finding: &Finding, runs: u64) -> FindingSection {
    let mut section = FindingSection {
        property: finding.anomaly().to_string(),
        summary: finding.summary.clone(),
        remarks: remarks(finding, runs),
        excerpt: finding.excerpt.clone(),
        counterexample: finding.counterexample.clone(),
        replay: finding.replay.clone(),
        ..FindingSection::default()
    };
    let Some(shrunk) = finding.shrunk() else { return section };
    section.operations = finding_diagrams(engine, shrunk);
    // Drawing simulates the case again, which would show a different run if the finding is not repeatable.
    if finding.repeatable {
        let (from, to) = messages::window_around(&shrunk.run.events, &shrunk.violation.core);
        section.diagram = messages::draw(engine, &shrunk.case, from, to, false);
    }
    section
}

/// Sentences about a finding's frequency, its shrinking and its faults.
pub(crate) fn remarks(finding: &Finding, runs: u64) -> Vec<String> {
    let faults = finding.schedule.iter().map(|fault| format!("Fault {fault}."));
    finding.all_remarks(runs).into_iter().chain(faults).collect()
}

/// The violation of a shrunk run as a checker's report. It has a core only for that `run` itself.
pub fn violation_report(shrunk: &Shrunk, run: Option<&Run<'_>>) -> Report {
    let Violation { property, summary, explanation, core } = &shrunk.violation;
    let mut report =
        Report::invalid(property.name(), summary).with_class(property.class()).with_explanation(explanation.clone());
    if let Some(run) = run.filter(|run| std::ptr::eq(run.events, &shrunk.run.events[..])) {
        let index_of = |invoked: &usize| run.spans.iter().position(|span| span.invoked == *invoked);
        report.core = core.iter().filter_map(index_of).collect();
    }
    report
}

/// Renders an HTML report into a run's directory.
pub fn store(engine: &Engine, page: &HtmlReport<'_>, directory: &RunDir) {
    store_html(engine, &render(page), directory);
}

/// Replaces a report without following links, because a resumed hunt's directory may come from elsewhere.
fn store_html(engine: &Engine, html: &str, directory: &RunDir) {
    if let Err(error) = duress_engine::files::replace(&directory.report(), html.as_bytes()) {
        engine.warn(&format!("{}: cannot write {}: {error}", program::name(), directory.report().display()));
    }
}

/// Describes a long-running cluster from its history. Its scenario has no faults, and only a maximum duration.
fn describe_drill(scenario: &Scenario, run: &RunView<'_>) -> String {
    let injected: Vec<_> = run.faults.iter().filter(|fault| fault.start.is_some()).collect();
    let kinds: BTreeSet<&str> = injected.iter().map(|fault| fault.kind.as_str()).collect();
    let faults = match injected.len() {
        0 => "no faults".into(),
        count => format!("{} ({})", text::count(count, "manual fault"), Vec::from_iter(kinds).join(", ")),
    };
    let mut actual = scenario.clone();
    actual.duration = Duration::from_secs(run.end.seconds().ceil() as u64);
    scenario::describe_with(&actual, &faults)
}

/// The diagrams of a finding. A hunt keeps only the text of a violation, so the shrunk history is checked again.
fn finding_diagrams(engine: &Engine, shrunk: &Shrunk) -> String {
    let Ok(run) = Run::new(&shrunk.run.events, false) else { return String::new() };
    let examiner = simulator(engine).checkers_for(&shrunk.case.scenario, &shrunk.violation.property);
    let budget = duress_hunt::budget_of(&shrunk.case.scenario);
    let mut reports = examiner.decide(&run, &budget.into()).results.reports.into_iter();
    let report = reports.find(|report| {
        report.verdict == duress_checker_api::Verdict::Invalid && report.checker == shrunk.violation.property.name()
    });
    counterexample_diagrams(&report.unwrap_or_else(|| violation_report(shrunk, Some(&run))), &run)
}
