//! Renders hunts and service levels, and writes the final output of every kind of validation.

use std::process::ExitCode;

use duress_artifacts::html;
use duress_engine::Failure;
use duress_hunt::{Property, statistics};
use duress_report::html::HtmlReport;
use duress_scenario::Scenario;
use duress_validate::output::ValidateOutput;
use duress_validate::service_levels::LevelMeasurement;
use duress_validate::{PropertyResult, Trial, TrialRunner};

use super::ValidateArgs;
use super::real::{counterexample_text, unknown_runs_text};
use crate::frontend::engine;
use crate::{console, reports};

/// Finishes any kind of validation: writes the HTML report, prints the summary, and publishes the CI reports.
pub(super) fn finish(
    args: &ValidateArgs,
    scenario: &Scenario,
    runner: &TrialRunner,
    mut output: ValidateOutput,
    page: HtmlReport<'_>,
    trials: &[Trial],
) -> Result<ExitCode, Failure> {
    let directory = &runner.directory;
    if !args.reports.no_report {
        html::store(engine(), &page, directory);
    }
    let report = html::stored_report(directory);
    output.report = report.as_ref().map(|path| path.to_string_lossy().into_owned());
    if args.scenario_args.json {
        console::json(Some(scenario), &output);
    } else {
        println!("{}", output.summary);
        if let Some(report) = &report {
            console::print_path("\nReport", report);
        }
    }
    let ci_report = output.ci_report(scenario, args.scenario_args.scenario.as_deref(), runner, trials);
    output.store(runner)?;
    Ok(reports::publish_with_exit_code(&args.reports, &[ci_report], output.verdict, args.scenario_args.json))
}

fn result_label(passed: Option<bool>) -> &'static str {
    passed.map_or("unknown", |passed| if passed { "passed" } else { "FAILED" })
}

/// Maximum number of counterexample steps without `--verbose`. The last steps contain the violation.
const MAX_STEPS: usize = 12;

fn steps_text(steps: &[String], verbose: bool) -> String {
    let omitted = if verbose { 0 } else { steps.len().saturating_sub(MAX_STEPS) };
    let note = (omitted > 0).then(|| format!("(last {MAX_STEPS} of {} steps; -v shows all)", steps.len()));
    note.iter().chain(&steps[omitted..]).map(|line| format!("    {line}\n")).collect()
}

pub(super) fn trial_text(trial: &Trial) -> String {
    let mut text = String::new();
    for PropertyResult { name, held, summary } in trial.properties() {
        // This property is named after its failure, and "passed unavailable" would mislead.
        let is_liveness = name == Property::Unavailable.name();
        let summary = match held == Some(true) && !console::options().verbose {
            true if is_liveness => "the cluster always recovered",
            true => "no violation",
            false => &summary,
        };
        let title = if is_liveness { "liveness" } else { &name };
        text.push_str(&format!("  {:<7}  {title:<16}  {summary}\n", result_label(held)));
        if let Some((report, run)) = trial.worst_report(&name).filter(|_| held == Some(false)) {
            text += &counterexample_text(report, run);
        }
        for violation in trial.findings.iter().filter(|violation| violation.property.name() == name) {
            text += &steps_text(&violation.counterexample, console::options().verbose);
            text.push_str(&format!("    Replay: {}\n", violation.replay));
        }
    }
    text += &unknown_runs_text(&trial.real_runs);
    let hunt = &trial.totals;
    text += &caveats_text(trial);
    // The varied runs bound nothing about a scenario that has no verdict as written.
    if trial.doubt.is_none() {
        text += &format!("  {}\n", statistics::describe(hunt.failed, hunt.failed + hunt.clean()));
    }
    text
}

/// How the runs of a hunt differ from the scenario, and why some have no verdict.
pub(super) fn caveats_text(trial: &Trial) -> String {
    trial.caveats.iter().map(|(label, text)| format!("  {label}: {text}\n")).collect()
}

pub(super) fn level_text(level: &LevelMeasurement) -> String {
    format!("  {:<7}  {:<21}  {}\n", result_label(level.met), level.level, level.summary)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_counterexamples_are_shortened_unless_verbose() {
        let steps: Vec<String> = (1..=30).map(|step| step.to_string()).collect();
        let short = steps_text(&steps, false);
        assert!(short.starts_with("    (last 12 of 30 steps; -v shows all)\n    19\n") && short.ends_with("30\n"));
        assert_eq!(steps_text(&steps, true).lines().count(), 30);
        assert_eq!(steps_text(&steps[..2], false), "    1\n    2\n");
    }
}
