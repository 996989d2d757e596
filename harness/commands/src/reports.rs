//! Prints a run's results and publishes its CI reports and trace.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::Path;
use std::process::ExitCode;

use duress_artifacts::caveats::caveat;
use duress_artifacts::counterexample::steps;
use duress_artifacts::html::stored_report;
use duress_checker_api::Verdict;
use duress_engine::{RunDir, RunResults, output, program_sim};
use duress_report::ci::CiRun;
use duress_report::{ci, order, perfetto, terminal};
use duress_scenario::Scenario;

use crate::args::ReportArgs;
use crate::frontend::engine;
use crate::json;
use crate::{console, report_files};

/// Writes the CI reports and returns the exit code of the verdict.
pub(crate) fn publish_with_exit_code(args: &ReportArgs, reports: &[CiRun], verdict: Verdict, json: bool) -> ExitCode {
    report_files::exit_code(verdict, publish(args, reports, json))
}

/// Writes the CI reports that were asked for, and annotations under GitHub Actions. Returns whether all were written.
pub(crate) fn publish(args: &ReportArgs, reports: &[CiRun], json: bool) -> bool {
    let mut written = report_files::publish(args, reports);
    if std::env::var_os("GITHUB_ACTIONS").is_some_and(|set| set == "true") {
        for line in ci::annotations(reports) {
            console::annotate(&line, json);
        }
        if let Some(summary) = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty()) {
            let summary = Path::new(&summary);
            let file = File::options().create(true).append(true).open(summary);
            let appended = file.and_then(|mut file| file.write_all(ci::markdown(reports).as_bytes()));
            written &= report_files::succeeded(summary, appended);
        }
    }
    written
}

/// The counterexample and every checker's metrics, for `check --explain`.
fn explanation(checked: &RunResults) -> String {
    let mut lines = steps(checked);
    for report in checked.results.reports.iter().filter(|report| !order::metrics(report).is_empty()) {
        lines.push(format!("Metrics ({})", report.checker));
        lines.extend(order::metrics(report).iter().map(|(name, value)| format!("  {name:<28} {value}")));
    }
    lines.join("\n")
}

/// Prints the results of a run. `rerun_command` is the command that repeats it.
pub(crate) fn show(checked: &RunResults, directory: &RunDir, scenario: &Scenario, rerun_command: &str, json: bool) {
    show_with(checked, directory, scenario, rerun_command, json, stored_report(directory).as_deref(), false);
}

/// Like [`show`], with the HTML report at `page`. `explain` implies verbose output, and adds the metrics.
pub(crate) fn show_with(
    checked: &RunResults,
    directory: &RunDir,
    scenario: &Scenario,
    rerun_command: &str,
    json: bool,
    page: Option<&Path>,
    explain: bool,
) {
    let caveat = caveat(engine(), checked, directory, scenario);
    let record = program_sim::record(directory);
    if json {
        let output = json::RunOutput {
            run: directory.path().to_string_lossy().into_owned(),
            results: checked.results.clone(),
            violations: checked.violations.clone(),
            unmet: checked.unmet.clone(),
            caveat: caveat.as_ref().map(ToString::to_string),
            counterexample: steps(checked),
            excerpt: checked.opening().to_vec(),
            rerun: rerun_command.to_string(),
            report: page.map(Path::to_string_lossy).map(String::from),
            anomalies: checked.anomalies.clone(),
            simulation: record.as_ref().map(Into::into),
        };
        return console::json(Some(scenario), &output);
    }
    let options = terminal::Options { verbose: explain || console::options().verbose, ..console::options() };
    let facts = if options.verbose { &checked.facts[..] } else { checked.notable_facts() };
    print!("{}", terminal::explained_summary(&checked.decision, checked.opening(), facts, caveat.as_deref(), options));
    if explain {
        println!("\n{}", explanation(checked));
    }
    match page {
        Some(page) => println!("\nReport: {}", page.display()),
        None => println!("\nRun directory: {}", directory.path().display()),
    }
    // A supervisor that was killed has reported no hash.
    if let Some(record) = record.filter(|record| !record.trace_hash.is_empty()) {
        println!("Simulated {}", program_sim::describe(&record));
    }
}

/// Writes every operation and fault of a run as a Perfetto trace, if `file` is given. Returns `false` if that fails.
pub(crate) fn trace(checked: &RunResults, file: Option<&Path>) -> bool {
    let Some((file, run)) = file.and_then(|file| Some((file, checked.run()?))) else { return true };
    let written = output::create(file).map(BufWriter::new).and_then(|mut to| {
        perfetto::write(&run, &mut to)?;
        to.flush()
    });
    report_files::succeeded(file, written)
}
