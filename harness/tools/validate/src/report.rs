//! The HTML and CI reports of validations.

use std::path::Path;

use duress_artifacts::ci::{relative_path, target_line};
use duress_artifacts::html::{self, guarantees, html_finding};
use duress_checker_api::{Results, Verdict};
use duress_core::plugin::Rule;
use duress_engine::{Engine, RunDir, program, scenario};
use duress_report::ci::{CiCheck, CiRun, outcome_name};
use duress_report::html::{HtmlReport, ListedRun};
use duress_report::text::{shell_path, total};
use duress_scenario::Scenario;

use crate::assessment::Assessment;
use crate::boundary::Boundary;
use crate::matrix::{Cell, Matrix, name_at};
use crate::output::ValidateOutput;
use crate::{RealRun, SafetyVerdict, Trial, TrialRunner};

/// The command that repeats a stored run on its backend.
pub fn rerun_command(engine: &Engine, directory: &RunDir) -> String {
    html::rerun_command(engine, directory, relative_path(&directory.scenario()).as_ref())
}

/// `unsafe` or `warning`.
pub fn rule_label(rule: &Rule) -> &'static str {
    if rule.breaks { "unsafe" } else { "warning" }
}

/// The parts of a page that every kind of validation has.
fn page<'a>(
    engine: &Engine,
    scenario: &'a Scenario,
    safety: SafetyVerdict,
    summary: String,
    trials: &[&Trial],
) -> HtmlReport<'a> {
    let mut findings = Vec::new();
    for trial in trials {
        findings.extend(trial.findings.iter().map(|finding| html_finding(engine, finding, trial.totals.runs)));
    }
    HtmlReport {
        name: &scenario.name,
        verdict: summary,
        outcome: Some(safety.verdict()),
        subject: scenario::describe(scenario),
        findings,
        scenario: scenario.to_yaml(),
        ..HtmlReport::default()
    }
}

impl Assessment {
    /// The HTML report, with the rules, the properties and the findings.
    pub fn page<'a>(
        &self,
        scenario: &'a Scenario,
        TrialRunner { engine, directory, .. }: &TrialRunner,
    ) -> HtmlReport<'a> {
        let rule = |rule: &Rule| (rule_label(rule).to_owned(), format!("{}. Reason: {}.", rule.what, rule.why));
        let mut facts: Vec<_> = self.rules.iter().map(rule).collect();
        for trial in &self.trials {
            facts.extend(
                trial.properties().into_iter().map(|one| (format!("{}, {}", trial.name, one.name), one.summary)),
            );
        }
        facts.extend(self.trials.iter().flat_map(|trial| trial.caveats.clone()));
        let longer = format!("{} hunt {} --time-limit 10m", program::name(), shell_path(&directory.scenario()));
        HtmlReport {
            guarantees: guarantees(scenario.target.facts()),
            listed: self.trials.iter().flat_map(|trial| &trial.real_runs).map(|run| run.listed(directory)).collect(),
            facts,
            commands: vec![("Search longer", longer)],
            ..page(engine, scenario, self.safety, self.summary.clone(), &Vec::from_iter(&self.trials))
        }
    }
}

impl Boundary {
    /// The HTML report, with each value's verdict and the violation next to the boundary.
    pub fn page(&self, engine: &Engine) -> HtmlReport<'_> {
        let shown = self.counterexample.map(|index| &self.tried[index].1);
        HtmlReport {
            facts: self.tried.iter().map(|(value, trial)| (value.clone(), trial.safety().label().to_owned())).collect(),
            ..page(engine, &self.scenario, self.safety, self.summary.clone(), shown.as_slice())
        }
    }
}

impl Matrix {
    /// The HTML report, with a row for each combination.
    pub fn page<'a>(
        &self,
        scenario: &'a Scenario,
        TrialRunner { engine, directory, .. }: &TrialRunner,
    ) -> HtmlReport<'a> {
        let listed = |(position, cell): (usize, &Cell)| ListedRun {
            name: name_at(&self.axes, position),
            verdict: cell.trial().map_or(Verdict::Unknown, |trial| trial.safety().verdict()),
            outcome: cell.label().into(),
            summary: cell.summary(),
            seconds: cell.trial().map_or(0.0, |trial| trial.totals.elapsed.as_secs_f64()),
            page: cell.trial().and_then(Trial::worst_run).map(|run| run.listed(directory).page).unwrap_or_default(),
        };
        let trials: Vec<_> = self.cells.iter().filter_map(Cell::trial).collect();
        HtmlReport {
            listed: self.cells.iter().enumerate().map(listed).collect(),
            ..page(engine, scenario, self.safety(), self.summary(), &trials)
        }
    }
}

impl RealRun {
    /// The run's row in the HTML report of `parent`.
    pub fn listed(&self, parent: &RunDir) -> ListedRun {
        let report = self.directory.as_ref().and_then(html::stored_report).unwrap_or_default();
        ListedRun {
            name: format!("{}, seed {}", self.name, self.seed),
            verdict: self.verdict(),
            outcome: self.results.as_ref().map_or("failed".into(), |results| outcome_name(results.class)),
            summary: self.summary(),
            seconds: self.elapsed.as_secs_f64(),
            page: report.strip_prefix(parent.path()).unwrap_or(&report).display().to_string(),
        }
    }
}

impl ValidateOutput {
    /// Describes a validation for CI reports, with a test case for each violation of `trials`. `source` is the
    /// scenario's file.
    pub fn ci_report(
        &self,
        scenario: &Scenario,
        source: Option<&Path>,
        runner: &TrialRunner,
        trials: &[Trial],
    ) -> CiRun {
        let stored = runner.directory.scenario();
        let file = source.unwrap_or(&stored);
        let found = || trials.iter().flat_map(|trial| &trial.findings);
        let mut checks = found()
            .filter_map(|finding| finding.shrunk())
            .flat_map(|run| CiCheck::from_results(&Results::from_reports(vec![html::violation_report(run, None)])))
            .collect::<Vec<_>>();
        let failed_run =
            trials.iter().filter(|trial| trial.safety() == SafetyVerdict::Unsafe).find_map(Trial::worst_run);
        checks.extend(failed_run.iter().flat_map(|run| &run.results).flat_map(CiCheck::from_results));
        if checks.is_empty() {
            checks.push(CiCheck::new("safe", self.verdict, None, &self.summary));
        }
        let rerun = failed_run.and_then(|run| run.directory.as_ref()).map(|run| rerun_command(&runner.engine, run));
        CiRun {
            name: scenario.name.clone(),
            line: target_line(file),
            file: relative_path(file),
            seed: scenario.seed,
            summary: self.summary.clone(),
            checks,
            counterexample: found().next().map(|finding| finding.counterexample.clone()).unwrap_or_default(),
            replay: found().next().map(|finding| finding.replay.clone()).or(rerun).unwrap_or_default(),
            attachments: Vec::from_iter(self.report.clone()),
            seconds: total(trials.iter().map(|trial| trial.totals.elapsed.as_secs_f64())),
        }
    }
}
