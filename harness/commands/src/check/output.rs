//! Reports the results of `duress check`: on the terminal, as JSON, as an HTML page, and in the formats of CI systems.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_artifacts::ci;
use duress_artifacts::html::{render_page, stored_page};
use duress_artifacts::messages::violation_diagram;
use duress_check::{CheckedHistory, ModelCheck};
use duress_checker_api::Results;
use duress_engine::check::CheckedRun;
use duress_engine::{check, program};
use duress_hunt::Case;
use duress_report::checked::{Checked, Judgement};
use duress_report::ci::{Promise, Told};
use duress_report::html;
use duress_report::text::shell_path;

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
    /// Also write the results as an HTML page
    #[arg(long, value_name = "FILE")]
    pub(super) html: Option<PathBuf>,
    #[command(flatten)]
    pub(super) reports: ReportArgs,
}

impl Output {
    /// Writes the page of `--html`, if one was asked for. Returns `false` if that fails.
    fn write_page(&self, page: impl FnOnce() -> String) -> bool {
        self.html.as_ref().is_none_or(|file| report_files::succeeded(file, report_files::write(file, &page(), false)))
    }

    /// Reports a checked history and returns the exit code.
    pub(super) fn history(&self, history: &CheckedHistory) -> ExitCode {
        let CheckedHistory { results, read, places, models, budget, .. } = history;
        let judgements: Vec<_> =
            models.iter().cloned().map(|ModelCheck { model, guess, took }| Judgement { model, guess, took }).collect();
        let checked = Checked {
            name: &read.name,
            bytes: read.bytes,
            whole: read.history.as_deref(),
            history: history.cited(),
            places,
            read: read.took,
            judgements: &judgements,
            budget: *budget,
            results,
        };
        let written = self.write_page(|| html::page(&checked));
        if self.json {
            console::json(None, &json::CheckOutput::from(&checked));
        } else {
            print!("{}", checked.text(self.explain, console::options()));
        }
        let checking: Duration = checked.judgements.iter().map(|judgement| judgement.took).sum();
        let told = Told {
            name: checked.name.to_owned(),
            file: checked.name.to_owned(),
            words: checked.verdict(),
            promises: Promise::of(checked.results),
            attachments: self.html.iter().map(|file| file.display().to_string()).collect(),
            seconds: (checked.read + checking).as_secs_f64(),
            ..Told::default()
        };
        let written = reports::publish(&self.reports, &[told], self.json) && written;
        report_files::exit_code(history.results.verdict, written)
    }

    /// Reports a checked run and returns the exit code.
    ///
    /// A stored run is evidence, so none of its files is overwritten. If `as_recorded` is set, the check followed the
    /// scenario, and it adds the results and the page where the run lacks them.
    pub(super) fn run(&self, run: &CheckedRun, as_recorded: bool) -> ExitCode {
        let CheckedRun { directory, scenario, judged } = run;
        let world = if directory.is_simulated() { " --world sim" } else { "" };
        let again = format!("{} run {}{world}", program::name(), shell_path(&directory.scenario()));
        let page = || {
            let diagram = directory.is_simulated().then(|| violation_diagram(engine(), judged, &Case::of(scenario)));
            render_page(engine(), judged, directory, scenario, again.clone(), diagram.unwrap_or_default())
        };
        let is_missing = |path: PathBuf| path.symlink_metadata().is_err();
        if as_recorded && is_missing(directory.results()) {
            check::store(engine(), directory, &judged.results);
        }
        let agrees = check::stored(directory).is_some_and(|stored| same_verdicts(&stored, &judged.results));
        if as_recorded && agrees && !self.reports.no_report && is_missing(directory.report()) {
            report_files::succeeded(&directory.report(), report_files::write(&directory.report(), &page(), false));
        }
        let written = self.write_page(page);
        // The stored page is of no use if it shows another verdict.
        let stored_page = stored_page(directory).filter(|_| agrees);
        let page = self.html.clone().filter(|_| written).or(stored_page);
        if self.explain && !self.json {
            print!("{}", reports::explanation(judged));
        }
        reports::show_with(judged, directory, scenario, &again, self.json, page.as_deref());
        let attachments = page.iter().map(|file| file.display().to_string()).collect();
        let told = Told { attachments, ..ci::told(judged, directory, scenario, None, &again) };
        let written = reports::publish(&self.reports, &[told], self.json) && written;
        report_files::exit_code(judged.results.verdict, written)
    }
}

fn same_verdicts(one: &Results, other: &Results) -> bool {
    let verdicts = |results: &Results| -> Vec<_> {
        results.reports.iter().map(|report| (report.checker.clone(), report.verdict)).collect()
    };
    verdicts(one) == verdicts(other)
}
