//! The terminal, JSON, HTML and CI reports of one shard, or of merged shards.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use duress_artifacts::html;
use duress_campaign::shards::{MatrixResult, Merged, Payload, SuiteEntry, file_stem};
use duress_checker_api::Tally;
use duress_checker_api::{Class, Verdict, text};
use duress_engine::versioned::Versioned;
use duress_engine::{Failure, RunDir, SIM, files, program};
use duress_hunt::statistics::grouped;
use duress_hunt::{Finding, Totals};
use duress_report::ci::{CiCheck, CiRun};
use duress_report::html::{self as page, HtmlReport, ListedRun};
use duress_report::terminal;
use duress_report::text::{shell_path, shell_word};
use duress_validate::matrix::{name_at, settings_at, svg};
use tabled::builder::Builder;

use crate::args::ReportArgs;
use crate::frontend::engine;
use crate::{console, json, reports};

/// Results whose repro files have been written.
pub(crate) struct Summary<'a> {
    merged: Merged,
    directory: &'a RunDir,
}

/// A finding of a hunt, or of one combination of a matrix.
struct Listed<'a> {
    finding: &'a Finding,
    title: String,
    /// The number of runs among which it was found.
    runs: u64,
}

/// Writes the files that are embedded in result files. Their names are untrusted too.
struct Extractor<'a> {
    directory: &'a RunDir,
    used: BTreeSet<String>,
}

impl Extractor<'_> {
    fn write(&mut self, name: &str, extension: &str, text: &str) -> Result<PathBuf, Failure> {
        let mut file = format!("{}.{extension}", file_stem(name));
        if self.used.contains(&file) {
            file = format!("{}.{}.{extension}", file_stem(name), self.used.len() + 1);
        }
        let path = self.directory.path().join(&file);
        self.used.insert(file);
        files::write(&path, text.as_bytes()).map(|()| path)
    }

    /// The command that replays a repro. It leaves `--allow-programs` to the user, who may not trust the result file.
    fn replay(path: &std::path::Path, backend: Option<&str>) -> String {
        let backend = backend.filter(|name| ![SIM, engine().default_backend()].contains(name));
        let option = backend.map(|name| format!(" --backend {}", shell_word(name))).unwrap_or_default();
        format!("{} replay {}{option}", program::name(), shell_path(path))
    }

    /// Writes the files of a finding, and notes their paths and its command.
    fn finding(&mut self, name: &str, finding: &mut Finding, backend: Option<&str>) -> Result<(), Failure> {
        let repro = self.write(name, "repro.yaml", finding.repro.as_str())?;
        finding.history_path =
            finding.history_text.as_ref().map(|text| self.write(name, "history.jsonl", text)).transpose()?;
        finding.replay = Extractor::replay(&repro, backend);
        finding.path = Some(repro);
        Ok(())
    }
}

impl<'a> Summary<'a> {
    /// Writes the repro files, `summary.json` and the HTML report into a new directory.
    pub(crate) fn store(mut merged: Merged, directory: &'a RunDir, args: &ReportArgs) -> Result<Summary<'a>, Failure> {
        let mut extractor = Extractor { directory, used: BTreeSet::new() };
        match &mut merged.result {
            Payload::Hunt(hunt) => {
                let backend = hunt.processes.as_ref().map(|counts| counts.backend.as_str());
                for finding in &mut hunt.findings {
                    extractor.finding(&finding.property.to_string(), finding, backend)?;
                }
            }
            Payload::Suite(suite) => {
                for SuiteEntry { result, repro, .. } in suite.entries.values_mut() {
                    if let Some(text) = repro {
                        result.rerun = Extractor::replay(&extractor.write(&result.name, "repro.yaml", text)?, None);
                    }
                }
            }
            Payload::Matrix(matrix) => {
                let axes = matrix.axes();
                for (position, cell) in &mut matrix.cells {
                    for finding in &mut cell.findings {
                        let name = format!("{}-{}", settings_at(&axes, *position).join("-"), finding.property);
                        extractor.finding(&name, finding, None)?;
                    }
                }
                let label = |position| matrix.cells.get(&position).map_or("", |cell| cell.label.as_str());
                let labels: Vec<&str> = (0..matrix.total()).map(label).collect();
                extractor.write("matrix", "svg", &svg(&axes, &labels))?;
            }
        }
        let summary = Summary { merged, directory };
        if !args.no_report {
            html::store(engine(), &summary.page(), directory);
        }
        extractor.write("summary", "json", &format!("{:#}\n", json::to_value(&Versioned::new(summary.json()))))?;
        Ok(summary)
    }

    pub(crate) fn json(&self) -> json::MergeOutput {
        let Summary { merged, directory, .. } = self;
        let (verdict, class) = merged.verdict();
        let mut output = json::MergeOutput {
            verdict,
            class,
            headline: merged.headline(),
            summary: merged.summary(),
            name: merged.name.clone(),
            first_seed: merged.inputs.seed(),
            shards: merged.count,
            missing: merged.missing.clone(),
            unfinished: merged.unfinished.clone(),
            directory: directory.path().display().to_string(),
            report: html::stored_report(directory).map(|file| file.display().to_string()),
            ..json::MergeOutput::unknown()
        };
        match &merged.result {
            Payload::Hunt(hunt) => {
                let conclusion = Tally::of(verdict, class).conclusion();
                let mut report = json::HuntReport::new(hunt, conclusion, merged.headline());
                report.directory = Some(directory.path().to_owned());
                output.hunt = Some(report);
            }
            Payload::Suite(suite) => output.entries = Some(suite.results()),
            Payload::Matrix(matrix) => {
                let axes = matrix.axes();
                let row = |(at, cell): (&usize, _)| json::MergedCellRow::new(&axes, *at, cell);
                output.cells = Some(matrix.cells.iter().map(row).collect());
            }
        }
        output
    }

    fn findings(&self) -> Vec<Listed<'_>> {
        let mut listed = Vec::new();
        match &self.merged.result {
            Payload::Hunt(hunt) => {
                for finding in &hunt.findings {
                    listed.push(Listed { finding, title: finding.anomaly().to_string(), runs: hunt.runs });
                }
            }
            Payload::Suite(_) => {}
            Payload::Matrix(matrix) => {
                let axes = matrix.axes();
                for (position, cell) in &matrix.cells {
                    for finding in &cell.findings {
                        let title = format!("{} with {}", finding.anomaly(), name_at(&axes, *position));
                        listed.push(Listed { finding, title, runs: cell.runs });
                    }
                }
            }
        }
        listed
    }

    /// The entries of a suite, or the combinations of a matrix.
    fn listed(&self) -> Vec<ListedRun> {
        let row = |name: &str, verdict, outcome: &str, summary: &str, seconds| ListedRun {
            name: name.into(),
            verdict,
            outcome: outcome.into(),
            summary: summary.into(),
            seconds,
            page: String::new(),
        };
        match &self.merged.result {
            Payload::Hunt(_) => Vec::new(),
            Payload::Suite(suite) => {
                let results = suite.entries.values().map(|entry| &entry.result);
                results.map(|one| row(&one.name, one.verdict, &one.outcome, &one.summary, one.seconds)).collect()
            }
            Payload::Matrix(matrix) => {
                let axes = matrix.axes();
                let cells = matrix.cells.iter();
                cells
                    .map(|(at, cell)| row(&name_at(&axes, *at), cell.verdict(), &cell.label, &cell.summary, 0.0))
                    .collect()
            }
        }
    }

    fn page(&self) -> HtmlReport<'_> {
        let finding = |Listed { finding, title, runs }| page::FindingSection {
            property: title,
            ..html::html_finding(engine(), finding, runs)
        };
        HtmlReport {
            name: &self.merged.name,
            verdict: self.merged.headline(),
            outcome: Some(self.merged.verdict().0),
            subject: self.merged.summary(),
            findings: self.findings().into_iter().map(finding).collect(),
            listed: self.listed(),
            facts: if let Payload::Hunt(hunt) = &self.merged.result { facts(hunt) } else { Vec::new() },
            ..HtmlReport::default()
        }
    }

    pub(crate) fn print(&self) {
        let Summary { merged, directory, .. } = self;
        if merged.only.is_none() {
            let finished = merged.count as usize - merged.missing.len() - merged.unfinished.len();
            println!("{}: {finished} of {} finished\n", merged.name, text::count(merged.count as usize, "shard"));
        }
        let is_matrix = matches!(merged.result, Payload::Matrix(_));
        for Listed { finding, title, runs } in self.findings() {
            let mut lines = vec![format!("FOUND {title}: {}", finding.summary)];
            if !is_matrix || console::options().verbose {
                lines.extend(
                    [finding.excerpt.clone(), finding.all_remarks(runs), finding.counterexample.clone()].concat(),
                );
            }
            lines.extend(finding.history_path.iter().map(|file| format!("History: {}", file.display())));
            println!("{}\n  Replay: {}\n", lines.join("\n  "), finding.replay);
        }
        match &merged.result {
            Payload::Hunt(hunt) => facts(hunt).iter().for_each(|(label, value)| println!("{label}: {value}")),
            Payload::Suite(suite) => suite.results().iter().for_each(|entry| println!("{}", entry.line())),
            Payload::Matrix(matrix) => println!("{}", table(matrix)),
        }
        println!("{}\n\n{}\n", merged.summary(), merged.headline());
        match html::stored_report(directory) {
            Some(report) => console::print_path("Report", &report),
            None => console::print_path("Run directory", directory.path()),
        }
    }

    /// Writes the CI reports, and returns the exit code of the verdict.
    pub(crate) fn publish(&self, args: &ReportArgs, as_json: bool) -> ExitCode {
        let merged = &self.merged;
        let (verdict, class) = self.merged.verdict();
        let run = |check: CiCheck| CiRun {
            name: merged.name.clone(),
            file: merged.name.clone(),
            line: 1,
            seed: merged.inputs.seed(),
            summary: check.summary.clone(),
            checks: vec![check],
            ..CiRun::default()
        };
        let finding = |Listed { finding, .. }| CiRun {
            name: format!("{} {}", merged.name, finding.signature).trim_end().into(),
            counterexample: finding.counterexample.clone(),
            replay: finding.replay.clone(),
            attachments: finding.path.iter().map(|path| path.display().to_string()).collect(),
            ..run(CiCheck {
                explanation: finding.explanation.clone(),
                opening: finding.excerpt.clone(),
                ..CiCheck::new(finding.property.name(), Verdict::Invalid, Some(finding.class), &finding.summary)
            })
        };
        let mut runs: Vec<CiRun> = match &merged.result {
            Payload::Suite(suite) => suite.entries.values().map(SuiteEntry::ci_report).collect(),
            Payload::Hunt(hunt) if !hunt.findings.is_empty() => self.findings().into_iter().map(finding).collect(),
            Payload::Hunt(_) => vec![run(CiCheck::new("hunt", verdict, class, &merged.summary()))],
            Payload::Matrix(_) => vec![run(CiCheck::new("safe", verdict, class, &merged.summary()))],
        };
        runs.extend(
            merged.gap().map(|gap| run(CiCheck::new("shards", Verdict::Unknown, Some(Class::Inconclusive), &gap))),
        );
        let code = reports::publish_with_exit_code(args, &runs, verdict, as_json);
        let is_harness_failure = (verdict, class) == (Verdict::Unknown, Some(Class::Infrastructure));
        if is_harness_failure { Failure::Infrastructure(String::new()).code() } else { code }
    }
}

/// The totals of a hunt as labelled lines.
fn facts(hunt: &Totals) -> Vec<(String, String)> {
    let mut facts = [hunt.overview(), hunt.caveats()].concat();
    let untested: Vec<&str> = hunt.coverage.iter().filter(|(_, count)| **count == 0).map(|(name, _)| &**name).collect();
    if console::options().verbose && !untested.is_empty() {
        facts.push(("Never tested".into(), untested.join(", ")));
    }
    facts
}

fn table(matrix: &MatrixResult) -> String {
    let axes = matrix.axes();
    let mut builder = Builder::default();
    let headings = ["result", "read", "write", "outage", "runs"].map(String::from);
    builder.push_record(axes.iter().map(|axis| axis.name.clone()).chain(headings));
    for (position, cell) in &matrix.cells {
        let label = if cell.label == "-" { "rejected".to_owned() } else { cell.label.clone() };
        let costs = cell.costs_ms.map(|costs| costs.map(|ms| format!("{ms:.1} ms"))).unwrap_or_default();
        builder.push_record(
            settings_at(&axes, *position).into_iter().chain([label]).chain(costs).chain([grouped(cell.runs)]),
        );
    }
    terminal::rendered(builder, console::options())
}
