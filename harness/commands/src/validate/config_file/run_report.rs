//! Renders the results of `validate --run` as text, JSON, HTML and CI reports.

use std::fmt::Write;
use std::path::Path;

use duress_artifacts::ci::relative_path;
use duress_checker_api::{Results, Tally, Verdict, text};
use duress_configs::patch::Patch;
use duress_configs::sandbox::{Deployment, Override};
use duress_configs::{Analysis, Finding, Impact};
use duress_engine::RunDir;
use duress_report::ci::{CiCheck, CiRun};
use duress_report::html::HtmlReport;
use duress_report::terminal;
use duress_validate::config_file::{printable, safety_name, sentence};
use duress_validate::guarantees::{CheckResult, Counterexample, Status, TestResults};
use duress_validate::patch;
use tabled::builder::Builder;

use crate::validate::real::{counterexample_text, replay_command, rerun_command, unknown_runs_text};
use crate::{console, json};

/// The limit on the overrides that the text lists. JSON has all of them.
const MAX_LISTED_OVERRIDES: usize = 200;
/// The width of the evidence column with which the table fits 80 columns.
const EVIDENCE_WIDTH: usize = 23;

/// The files, the cluster and every override.
pub(super) fn deployment_text(analysis: &Analysis, deployment: &Deployment) -> String {
    let files: Vec<_> = analysis.files.iter().map(|file| file.display().to_string()).collect();
    let mut lines = vec![
        format!("{}: {} ({})", files.join(", "), analysis.product.name(), deployment.program),
        deployment.description.clone(),
        String::new(),
        "Overrides (all other settings are used as written):".into(),
    ];
    let listed = || deployment.overrides.iter().take(MAX_LISTED_OVERRIDES);
    let width = listed().map(|one| origin(one).len()).max().unwrap_or_default();
    lines.extend(listed().map(|one| format!("  {:<width$}  {}", origin(one), change(one))));
    if deployment.overrides.len() > MAX_LISTED_OVERRIDES {
        lines.push("  and more (see --json)".into());
    }
    lines.iter().map(|line| printable(line) + "\n").collect()
}

fn origin(one: &Override) -> String {
    let Some(at) = &one.location else { return "added".into() };
    format!("{}:{}", at.file.file_name().unwrap_or_default().display(), at.line)
}

fn change(Override { setting, value, reason, .. }: &Override) -> String {
    match value.as_deref() {
        None => format!("{setting} removed ({})", reason.id()),
        Some("") => format!("{setting} = ''"),
        Some(value) => format!("{setting} = {value}"),
    }
}

fn finding_text(finding: &Finding) -> String {
    let place = finding.location.as_ref().map_or("default".into(), ToString::to_string);
    printable(&format!("{} ({place}). {} {}", finding.setting, sentence(&finding.message), sentence(&finding.advice)))
}

/// The cells of a row of the guarantee table.
fn row(result: &CheckResult) -> [String; 5] {
    let status = result.status.id();
    [
        result.check.id().into(),
        if result.status.verdict() == Verdict::Invalid { status.to_uppercase() } else { status.into() },
        printable(&result.evidence),
        result.writes.map_or("-".into(), |(lost, acknowledged)| format!("{lost} of {acknowledged}")),
        result.failover_time.map_or("-".into(), |time| format!("{:.1} s", time.as_secs_f64())),
    ]
}

/// A tested configuration.
pub(super) struct RunReport<'a> {
    pub(super) path: &'a Path,
    pub(super) analysis: &'a Analysis,
    pub(super) deployment: &'a Deployment,
    pub(super) results: &'a TestResults,
    /// The note that real processes replaced the simulator.
    pub(super) fallback: Option<String>,
    /// The result and the costs of the patched configuration.
    pub(super) patch_result: Vec<String>,
}

impl RunReport<'_> {
    fn names(&self, matches: impl Fn(&CheckResult) -> bool) -> String {
        let matching = self.results.checks.iter().filter(|result| matches(result));
        let names: Vec<_> = matching.map(|result| result.check.id()).collect();
        if names.is_empty() { String::new() } else { text::list(&names, names.len()) }
    }

    fn summary(&self) -> String {
        let verdict = self.results.verdict();
        let product = self.analysis.product.name();
        let names = self.names(|result| result.required && result.status.verdict() == verdict);
        let mut summary = match (verdict, self.results.other_violations.first()) {
            (_, Some(other)) if names.is_empty() => format!("UNSAFE: {}", other.report.summary),
            (Verdict::Valid, _) => {
                format!("SAFE: {names} held in {}.", self.results.runs_text())
            }
            (Verdict::Unknown, _) => format!("UNKNOWN: the runs do not determine {names}."),
            (Verdict::Invalid, _) => format!("UNSAFE: these {product} settings fail on {names}."),
        };
        if let Some(reason) = &self.results.startup_failure {
            let _ = write!(summary, " The servers never formed a cluster with these settings: {reason}.");
        }
        if let Some(assumption) = self.deployment.assumption() {
            let _ = write!(summary, " This assumes that {assumption}.");
        }
        if !self.analysis.trusted.is_empty() {
            let _ = write!(summary, " Trusted: {}.", Vec::from_iter(self.analysis.trusted.iter().cloned()).join(", "));
        }
        let summary = printable(&summary);
        let untested = self.names(|result| result.status == Status::Untested);
        if untested.is_empty() { summary } else { format!("{summary} Not tested: {untested}.") }
    }

    fn violation_text(&self, Counterexample { run, report }: &Counterexample) -> String {
        format!("  {}\n{}", report.summary, counterexample_text(report, &self.results.runs[*run]))
    }

    /// The table of guarantees, the result of the patch, and the verdict.
    pub(super) fn verdict_text(&self) -> String {
        let with_width = |width| terminal::Options { width, ..console::options() };
        let mut table = Builder::default();
        table.push_record(["guarantee", "result", "evidence", "writes lost", "failover\ntime"]);
        for result in &self.results.checks {
            let mut cells = row(result);
            cells[2] = terminal::fold(&cells[2], with_width(Some(EVIDENCE_WIDTH)))
                .lines()
                .map(str::trim)
                .collect::<Vec<_>>()
                .join("\n");
            table.push_record(cells);
        }
        let lines = |lines: &[String]| lines.iter().map(|line| printable(line) + "\n").collect::<String>();
        let patch =
            if self.patch_result.is_empty() { String::new() } else { format!("\n{}", lines(&self.patch_result)) };
        let table = terminal::rendered(table, with_width(None));
        let fallback = lines(self.fallback.as_slice());
        format!("{patch}\n{table}\n\n{fallback}{}\n", self.summary())
    }

    /// The violations, the inconclusive runs and the warnings.
    pub(super) fn findings_text(&self) -> String {
        let mut text = String::new();
        for result in self.results.checks.iter().filter(|result| result.status.verdict() == Verdict::Invalid) {
            let _ = writeln!(text, "\nBroken: {}", result.check.statement());
            text.extend(result.counterexample.iter().map(|found| self.violation_text(found)));
            text.extend(result.causes.iter().map(|cause| format!("  Setting: {}\n", finding_text(cause))));
            if result.causes.is_empty() {
                text += "  No known setting explains this violation.\n";
            }
        }
        for other in &self.results.other_violations {
            let _ = write!(
                text,
                "\nViolation in the {} run\n{}",
                self.results.runs[other.run].name,
                self.violation_text(other)
            );
        }
        let unknown = unknown_runs_text(&self.results.runs);
        if !unknown.is_empty() {
            let _ = write!(text, "\nInconclusive runs\n{unknown}");
        }
        for warning in self.analysis.findings.iter().filter(|finding| finding.impact == Impact::Warning) {
            let _ = writeln!(text, "\nWarning: {}", finding_text(warning));
        }
        text
    }

    /// The command that repeats a violation: exactly, if it was simulated.
    fn repeat_command(&self, found: &Counterexample) -> Option<String> {
        let directory = self.results.runs[found.run].directory.as_ref()?;
        Some(replay_command(directory).unwrap_or_else(|| rerun_command(directory)))
    }

    /// Extends the `details` of the static analysis.
    pub(super) fn json(&self, details: json::ValidateDetails, page: Option<&Path>) -> json::ValidateOutput {
        let overridden = |one: &Override| json::OverrideRow {
            setting: one.setting.clone(),
            place: one.location.as_ref().map(ToString::to_string),
            value: one.value.clone(),
            reason: one.reason.id().into(),
        };
        json::ValidateOutput {
            verdict: self.results.verdict(),
            safety: safety_name(self.results.verdict()).into(),
            summary: self.summary(),
            report: page.map(|file| file.display().to_string()),
            details: json::ValidateDetails {
                tested: Some(self.results.checks.iter().map(|one| tested_row(self.results, one)).collect()),
                assumption: self.deployment.assumption().map(String::from),
                simulated: Some(self.results.simulated),
                fallback: self.fallback.clone(),
                overrides: Some(self.deployment.overrides.iter().map(overridden).collect()),
                real_runs: Some(self.results.runs.iter().map(Into::into).collect()),
                ..details
            },
        }
    }

    pub(super) fn page(&self, directory: &RunDir, patch: Option<&Patch>) -> HtmlReport<'static> {
        let results = self.results.checks.iter().map(|result| {
            let [name, status, evidence, lost, time] = row(result);
            let mut sentences = vec![format!("{status}: {evidence}.")];
            sentences.extend(result.writes.map(|_| format!("Writes lost: {lost}.")));
            sentences.extend(result.failover_time.map(|_| format!("Failover time: {time}.")));
            sentences.extend(result.causes.iter().map(|cause| format!("Setting: {}", finding_text(cause))));
            (name, sentences.join(" "))
        });
        let overrides = self.deployment.overrides.iter().map(|one| (format!("override, {}", origin(one)), change(one)));
        let advice = patch.into_iter().flat_map(|one| patch::lines(one).into_iter().chain([patch::unfixed_text(one)]));
        let advice = advice.chain(self.patch_result.iter().cloned()).filter(|line| !line.is_empty());
        let advice = advice.map(|line| ("patch".to_owned(), line.trim().to_owned()));
        let fallback = self.fallback.iter().map(|note| ("backend".to_owned(), note.clone()));
        HtmlReport {
            name: self.analysis.product.name(),
            verdict: self.summary(),
            outcome: Some(self.results.verdict()),
            subject: format!("{}: {}", self.path.display(), self.deployment.description),
            listed: self.results.runs.iter().map(|run| run.listed(directory)).collect(),
            facts: results.chain(fallback).chain(advice).chain(overrides).collect(),
            ..HtmlReport::default()
        }
    }

    /// One report for each required guarantee, at the line of the setting to change, and one for each other violation.
    pub(super) fn ci_reports(&self) -> Vec<CiRun> {
        let report = |check: CiCheck, cause: Option<&Finding>, found: Option<&Counterexample>| {
            let location = cause.and_then(|cause| cause.location.as_ref());
            CiRun {
                name: format!("{} ({})", relative_path(self.path), check.name),
                file: relative_path(location.map_or(self.path, |location| &location.file)),
                line: location.map_or(1, |location| location.line),
                summary: check.summary.clone(),
                counterexample: check.explanation.clone(),
                checks: vec![check],
                replay: found.and_then(|found| self.repeat_command(found)).unwrap_or_default(),
                ..CiRun::default()
            }
        };
        let mut reports = Vec::new();
        for result in self.results.checks.iter().filter(|result| result.required) {
            let verdict = result.status.verdict();
            let [name, _, summary, ..] = row(result);
            let explanation = result.causes.iter().map(finding_text).chain(counterexample_lines(result)).collect();
            let check = CiCheck {
                explanation,
                ..CiCheck::new(&name, verdict, Tally::of(verdict, None).conclusion().class, &summary)
            };
            reports.push(report(check, result.causes.first(), result.counterexample.as_ref()));
        }
        for other in &self.results.other_violations {
            let checks = CiCheck::from_results(&Results::from_reports(vec![other.report.clone()]));
            reports.extend(checks.into_iter().map(|check| report(check, None, Some(other))));
        }
        reports
    }
}

pub(super) fn tested_row(results: &TestResults, result: &CheckResult) -> json::TestedRow {
    let cause = |finding: &Finding| json::CauseRow {
        setting: finding.setting.clone(),
        place: finding.location.as_ref().map(ToString::to_string),
        advice: finding.advice.clone(),
    };
    let directory = result.counterexample.as_ref().and_then(|found| results.runs[found.run].directory.as_ref());
    json::TestedRow {
        name: result.check.id().into(),
        statement: result.check.statement().into(),
        result: result.status.id().into(),
        required: result.required,
        evidence: result.evidence.clone(),
        writes_lost: result.writes.map(|(lost, _)| lost),
        writes_acknowledged: result.writes.map(|(_, acknowledged)| acknowledged),
        failover_ms: result.failover_time.map(|time| time.as_secs_f64() * 1e3),
        counterexample: counterexample_lines(result),
        rerun: directory.map(rerun_command),
        replay: directory.and_then(replay_command),
        settings: result.causes.iter().map(cause).collect(),
    }
}

/// Prints a patch, without wrapping its commands.
pub(super) fn print_patch(patch: &Patch) {
    patch::lines(patch).iter().for_each(|line| console::print_unwrapped(line));
    print!("{}", patch::unfixed_text(patch));
}

fn counterexample_lines(result: &CheckResult) -> Vec<String> {
    let reports = result.counterexample.iter().map(|found| &found.report);
    reports.flat_map(|report| [&report.summary].into_iter().chain(&report.explanation)).cloned().collect()
}
