//! The HTML and CI reports of a hunt.

pub mod coverage;

use duress_checker_api::{Report, Results, Run, Table};
use duress_engine::hunt::CoverageRow;
use duress_engine::hunt::{FinishedHunt, Search};
use duress_engine::scenario::describe;
use duress_engine::{Engine, RunDir, check, program};
use duress_hunt::{Finding, ProgressSample};
use duress_report::ci::{CiCheck, CiRun};
use duress_report::html::{Curve, HtmlReport, counterexample_diagrams};
use duress_report::text::{shell_path, shell_word};
use duress_scenario::format_duration;

use crate::ci::{relative_path, source_line, target_line};
use crate::html;

/// The shell command that repeats a hunt's search.
pub fn rerun_command(hunt: &FinishedHunt) -> String {
    let options = &hunt.request.options;
    let is_guided = hunt.search == Search::Guided;
    // The limit on runs shapes a guided search, so it stays as it was.
    let runs = options.seeds.or((!is_guided).then_some(hunt.totals().runs.max(1)));
    let given = [
        ("backend", hunt.request.backend.as_deref().map(shell_word)),
        ("seed", hunt.scenario.seed.map(|seed| seed.to_string())),
        ("search", is_guided.then(|| hunt.search.to_string())),
        ("runs", runs.map(|runs| runs.to_string())),
        ("time-limit", options.time.filter(|_| is_guided).map(format_duration)),
        ("also", options.also.as_ref().map(|kinds| shell_word(&kinds.join(",")))),
        ("corpus", options.corpus.as_deref().map(shell_path)),
    ];
    let flags: String = given.into_iter().filter_map(|(name, value)| Some(format!(" --{name} {}", value?))).collect();
    let file = hunt.directory.as_ref().map(|directory| shell_path(&directory.scenario())).unwrap_or_default();
    format!("{} hunt {file}{flags}{}", program::name(), if options.keep_going { " --keep-going" } else { "" })
}

/// Writes the HTML report of a hunt that has a directory, and that of each finding's run of processes.
pub fn store_pages(engine: &Engine, hunt: &FinishedHunt) {
    let (Some(directory), totals, scenario) = (&hunt.directory, hunt.totals(), &hunt.scenario) else { return };
    let finding = |record: &Finding| {
        let mut page = html::html_finding(engine, record, totals.runs);
        if let Some(operations) = finding_in_processes(engine, record) {
            page.operations = operations;
        }
        let run = record.run.as_ref().and_then(|run| html::stored_report(&RunDir::open(run).ok()?));
        let relative = run.as_ref().and_then(|report| report.strip_prefix(directory.path()).ok());
        page.page = relative.map(|path| path.display().to_string()).unwrap_or_default();
        page
    };
    // The timeline shows the first finding's run.
    let simulated = || totals.findings.iter().filter_map(Finding::shrunk);
    let run = simulated().next().and_then(|first| Run::new(&first.run.events, false).ok());
    let reports = simulated().map(|shrunk| html::violation_report(shrunk, run.as_ref()));
    let results = Results::from_reports(reports.chain(coverage_report(&CoverageRow::all(totals))).collect());
    let page = HtmlReport {
        name: &format!("{} (hunt)", scenario.name),
        verdict: totals.findings.first().map_or_else(|| hunt.headline(), |first| format!("INVALID: {}", first.summary)),
        outcome: Some(hunt.conclusion().verdict),
        subject: format!("{}; {}", describe(scenario), totals.statistics()),
        guarantees: html::guarantees(scenario.target.facts()),
        commands: vec![("Rerun the hunt", rerun_command(hunt))],
        findings: totals.findings.iter().map(finding).collect(),
        curves: curves(hunt),
        results: Some(&results).filter(|results| !results.reports.is_empty()),
        run: run.as_ref().map(Into::into),
        has_virtual_time: true,
        facts: [totals.overview(), totals.caveats()].concat(),
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    };
    html::store(engine, &page, directory);
}

/// Writes the report of a finding's stored run, and draws its operations.
fn finding_in_processes(engine: &Engine, record: &Finding) -> Option<String> {
    let directory = RunDir::open(record.run.as_ref()?).ok()?;
    let checked = check::recorded(&directory).ok()??;
    let scenario = duress_engine::scenario::stored(engine, &directory).ok()?;
    html::page(engine, &checked, &directory, &scenario, &record.replay);
    let report = checked.results.reports.iter().find(|report| report.checker == record.property.name())?;
    Some(counterexample_diagrams(report, &checked.run()?))
}

fn coverage_report(situations: &[CoverageRow]) -> Option<Report> {
    let tested = situations.iter().filter(|row| row.count > 0).count();
    let mut report = Report::valid("coverage", format!("{tested} of {} situations were tested.", situations.len()));
    for mut rows in coverage::matrices(situations) {
        report.tables.push(Table { title: "Faults by role and cluster state".into(), columns: rows.remove(0), rows });
    }
    (!situations.is_empty()).then_some(report)
}

fn curves(hunt: &FinishedHunt) -> Vec<Curve> {
    let curve = |name, value: fn(&ProgressSample) -> f64| Curve {
        name,
        points: hunt.samples().iter().map(|sample| (sample.after.as_secs_f64(), value(sample))).collect(),
    };
    let blocks: Vec<_> = hunt.block_samples().iter().map(|(at, blocks)| (at.as_secs_f64(), *blocks as f64)).collect();
    let curves = [
        Some(curve("runs", |sample| sample.runs as f64)),
        Some(curve("runs with a violation", |sample| sample.failed as f64)),
        hunt.request.backend.is_none().then(|| curve("situations tested", |sample| sample.situations as f64)),
        hunt.totals().guided.then(|| curve("features reached", |sample| sample.features as f64)),
        (!blocks.is_empty()).then_some(Curve { name: "basic blocks reached", points: blocks }),
    ];
    curves.into_iter().flatten().collect()
}

/// Describes a hunt for CI reports: one test case per finding, or a single one if there are none.
pub fn ci_report(hunt: &FinishedHunt) -> CiRun {
    let totals = hunt.totals();
    let conclusion = hunt.conclusion();
    let first = hunt.totals().findings.first();
    let check = |record: &Finding| CiCheck {
        name: record.property.to_string(),
        verdict: conclusion.verdict,
        class: Some(record.class),
        summary: record.summary.clone(),
        explanation: [html::remarks(record, totals.runs), record.explanation.clone()].concat(),
        opening: record.excerpt.clone(),
        source: source_line(&record.stack),
    };
    let mut checks: Vec<CiCheck> = totals.findings.iter().map(check).collect();
    if checks.is_empty() {
        let summary = if conclusion.class.is_some() { hunt.headline() } else { totals.statistics() };
        checks.push(CiCheck {
            explanation: totals.caveats().into_iter().map(|(label, value)| format!("{label}: {value}")).collect(),
            ..CiCheck::new("hunt", conclusion.verdict, conclusion.class, &summary)
        });
    }
    let stored = hunt.directory.as_ref().map(RunDir::scenario).unwrap_or_default();
    let file = hunt.request.source.as_ref().unwrap_or(&stored);
    let files = totals.findings.iter().flat_map(|record| {
        let history = record.history_path.clone().filter(|_| record.history_text.is_some());
        record.path.clone().into_iter().chain(history)
    });
    let files = files.chain(hunt.directory.as_ref().and_then(html::stored_report));
    let mut sentences = vec![checks[0].summary.clone()];
    if let Some(first) = first.filter(|first| !first.options.is_empty()) {
        sentences.push(format!("With {}.", first.options.join(", ")));
    }
    sentences.extend(totals.excused_sentences());
    CiRun {
        name: hunt.scenario.name.clone(),
        line: target_line(file),
        file: relative_path(file),
        seed: hunt.scenario.seed,
        summary: sentences.join(" "),
        checks,
        counterexample: first.map(|first| first.counterexample.clone()).unwrap_or_default(),
        replay: first.map_or_else(|| rerun_command(hunt), |first| first.replay.clone()),
        attachments: files.map(|file| file.display().to_string()).collect(),
        seconds: hunt.elapsed.as_secs_f64(),
    }
}
