//! The HTML and CI reports of a hunt.

use std::path::Path;

use duress_artifacts::ci::{from_here, line_of};
use duress_artifacts::html;
use duress_artifacts::html::html_finding;
use duress_checker_api::{Class, Report, Results, Run, Table, Verdict};
use duress_engine::hunt::{Finding, HuntReport};
use duress_engine::scenario::describe;
use duress_engine::{RunDir, program};
use duress_hunt::{Growth, Hunted, statistics};
use duress_report::ci::{Promise, Told};
use duress_report::html::{Curve, Page};
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use super::coverage::matrices;
use crate::frontend::engine;

/// A finished hunt with its scenario.
pub(super) struct Outcome<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) report: &'a HuntReport,
}

impl Outcome<'_> {
    /// Writes the HTML report: each finding's counterexample and messages, the first finding's run, and the coverage.
    pub(super) fn page(&self, directory: &RunDir) {
        let Outcome { scenario, report: HuntReport { stats: hunted, findings: kept, .. } } = self;
        let facts = scenario.target.facts();
        // The timeline shows the first finding's run.
        let run = kept.first().and_then(|first| Run::new(&first.shrunk.run.events, false).ok());
        let mut reports: Vec<Report> = kept.iter().map(|one| one.report(run.as_ref())).collect();
        reports.push(self.coverage());
        let results = Results::of(reports);
        let page = Page {
            name: &format!("{}, hunted", scenario.name),
            verdict: match kept.first() {
                Some(first) => format!("Invalid: {}", first.shrunk.violation.summary),
                None => self.report.conclusion().lines().next().unwrap_or_default().to_owned(),
            },
            subject: format!(
                "{}; {} runs in {:.1} s",
                describe(scenario),
                statistics::grouped(hunted.runs),
                hunted.elapsed.as_secs_f64()
            ),
            promised: [facts.promises.to_string(), facts.assumes.to_string()]
                .into_iter()
                .filter(|one| !one.is_empty())
                .collect(),
            commands: vec![("hunts again", self.again(&directory.scenario()))],
            findings: kept.iter().map(|one| html_finding(engine(), one, hunted.runs)).collect(),
            curves: curves(hunted),
            results: Some(&results),
            run: run.as_ref(),
            facts: self.report.conclusion().lines().map(|line| (String::new(), line.to_owned())).collect(),
            scenario: scenario.to_yaml(),
            ..Page::default()
        };
        html::keep(engine(), &page, directory);
    }

    fn again(&self, file: &Path) -> String {
        let seed = self.scenario.seed.unwrap_or_default();
        format!("{} hunt {} --seed {seed} --seeds {}", program::name(), shell_path(file), self.report.stats.runs)
    }

    /// The coverage tables as a report.
    fn coverage(&self) -> Report {
        let never = self.report.coverage.values().filter(|count| **count == 0).count();
        let all = self.report.coverage.len();
        let mut report = Report::valid("coverage", format!("{} of {all} situations were tested.", all - never));
        for mut rows in matrices(&self.report.coverage) {
            let columns = rows.remove(0);
            report.tables.push(Table { title: "How often what was tested".into(), columns, rows });
        }
        report
    }

    /// Describes the hunt for CI reports: one test case per finding, or a single one if there are none.
    pub(super) fn told(&self, asked: Option<&Path>, directory: &RunDir) -> Told {
        let stored = directory.scenario();
        let file = asked.unwrap_or(&stored);
        let Outcome { scenario, report: HuntReport { stats: hunted, findings: kept, verdict, .. } } = self;
        let mut promises: Vec<Promise> =
            kept.iter().map(|one| Promise::of(&Results::of(vec![one.report(None)])).remove(0)).collect();
        if promises.is_empty() {
            promises.push(Promise {
                name: "hunt".into(),
                verdict: *verdict,
                class: (*verdict == Verdict::Unknown).then_some(Class::Inconclusive),
                summary: self.report.conclusion().lines().next().unwrap_or_default().to_owned(),
                explanation: Vec::new(),
            });
        }
        let first = kept.first();
        let page = directory.report();
        let files =
            kept.iter().flat_map(|one| one.path.iter().chain(&one.history_path)).map(|path| path.display().to_string());
        Told {
            name: scenario.name.clone(),
            line: line_of(file),
            file: from_here(file),
            seed: scenario.seed,
            words: promises[0].summary.clone(),
            promises,
            story: first.map(Finding::story).unwrap_or_default(),
            replay: first.map_or_else(|| self.again(file), |finding| finding.replay(engine())),
            attachments: files.chain(page.is_file().then(|| page.display().to_string())).collect(),
            seconds: hunted.elapsed.as_secs_f64(),
        }
    }
}

fn curves(hunted: &Hunted) -> Vec<Curve> {
    let curve = |name, value: fn(&Growth) -> f64| Curve {
        name,
        points: hunted.growth.iter().map(|moment| (moment.after.as_secs_f64(), value(moment))).collect(),
    };
    vec![
        curve("runs", |moment| moment.runs as f64),
        curve("runs that violated something", |moment| moment.failed as f64),
        curve("situations tested", |moment| moment.situations as f64),
    ]
}
