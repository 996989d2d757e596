//! Reports the results of `duress check`: on the terminal, as JSON, as an HTML page, and in the formats of CI systems.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_artifacts::ci;
use duress_artifacts::html::{render_report, rerun_command, stored_report};
use duress_check::{CheckedHistory, ModelCheck};
use duress_checker_api::Results;
use duress_engine::check::{self, CheckedRun};
use duress_report::checked::{HistoryReport, ModelSummary};
use duress_report::ci::{CiCheck, CiRun};
use duress_report::html;

use crate::args::ReportArgs;
use crate::frontend::engine;
use crate::json;
use crate::{console, report_files, reports};

// The options that only choose how results are reported.
#[derive(Debug, Args)]
pub(super) struct Output {
    /// Show the full counterexample and every metric
    #[arg(long)]
    explain: bool,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
    /// Also write the results as an HTML report
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    #[command(flatten)]
    pub(super) reports: ReportArgs,
}

impl Output {
    /// Writes the page of `--html`, if one was asked for. Returns `false` if that fails.
    fn write_page(&self, page: impl FnOnce() -> String) -> bool {
        self.html.as_ref().is_none_or(|file| report_files::succeeded(file, report_files::write(file, &page())))
    }

    /// Reports a checked history and returns the exit code.
    pub(super) fn history(&self, history: &CheckedHistory) -> ExitCode {
        let CheckedHistory { results, read, cited_indices: places, models, budget, .. } = history;
        let model_checks: Vec<_> = models
            .iter()
            .cloned()
            .map(|ModelCheck { model, guess, elapsed: took }| ModelSummary { model, guess, elapsed: took })
            .collect();
        let checked = HistoryReport {
            name: &read.name,
            bytes: read.bytes,
            whole: read.history.as_deref(),
            history: history.cited(),
            cited_indices: places,
            read: read.elapsed,
            model_summaries: &model_checks,
            anomalies: &history.anomalies,
            budget: *budget,
            results,
        };
        let written = self.write_page(|| html::page(&checked));
        if self.json {
            console::json(None, &json::CheckOutput::from(&checked));
        } else {
            print!("{}", checked.text(self.explain || console::options().verbose, console::options()));
        }
        let checking: Duration = checked.model_summaries.iter().map(|summary| summary.elapsed).sum();
        let ci_report = CiRun {
            name: checked.name.to_owned(),
            file: checked.name.to_owned(),
            summary: checked.verdict(),
            checks: CiCheck::from_results(checked.results),
            attachments: self.html.iter().map(|file| file.display().to_string()).collect(),
            seconds: (checked.read + checking).as_secs_f64(),
            ..CiRun::default()
        };
        let written = reports::publish(&self.reports, &[ci_report], self.json) && written;
        report_files::exit_code(history.results.verdict, written)
    }

    /// Reports a checked run and returns the exit code.
    ///
    /// A stored run is evidence, so none of its files is overwritten. If `as_recorded` is set, the check followed the
    /// scenario, and it adds the results and the page where the run lacks them.
    pub(super) fn run(&self, run: &CheckedRun, as_recorded: bool) -> ExitCode {
        let CheckedRun { directory, scenario, checked } = run;
        let rerun_command = rerun_command(engine(), directory, &directory.scenario());
        let page = || render_report(engine(), checked, directory, scenario, &rerun_command);
        let is_missing = |path: PathBuf| path.symlink_metadata().is_err();
        if as_recorded && is_missing(directory.results()) {
            check::store(engine(), directory, &checked.decision);
        }
        let agrees = check::stored(directory).is_some_and(|stored| same_verdicts(&stored, &checked.results));
        if as_recorded && agrees && !self.reports.no_report && is_missing(directory.report()) {
            report_files::succeeded(&directory.report(), report_files::write(&directory.report(), &page()));
        }
        let written = self.write_page(page);
        // The stored page is of no use if it shows another verdict.
        let stored_page = stored_report(directory).filter(|_| agrees);
        let page = self.html.clone().filter(|_| written).or(stored_page);
        reports::show_with(checked, directory, scenario, &rerun_command, self.json, page.as_deref(), self.explain);
        let attachments = page.iter().map(|file| file.display().to_string()).collect();
        let ci_report = CiRun { attachments, ..ci::summarize(checked, directory, scenario, None, &rerun_command) };
        let written = reports::publish(&self.reports, &[ci_report], self.json) && written;
        report_files::exit_code(checked.results.verdict, written)
    }
}

fn same_verdicts(one: &Results, other: &Results) -> bool {
    let verdicts = |results: &Results| -> std::collections::BTreeSet<_> {
        results.reports.iter().map(|report| (report.checker.clone(), report.verdict)).collect()
    };
    verdicts(one) == verdicts(other)
}
