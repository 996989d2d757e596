//! What a hunt found, as a page and for other programs.

use std::collections::BTreeMap;
use std::path::Path;

use duress_checkers::{Class, Report, Results, Run, Table, Verdict};
use duress_hunt::{Growth, Hunted, statistics, story};
use duress_report::ci::{Promise, Told};
use duress_report::html::{Curve, Finding, Page};
use duress_report::text::shell_path;
use duress_scenario::Scenario;
use duress_sim::Situation;

use super::coverage::matrices;
use super::{Kept, class, size, words};
use crate::messages::{around, draw};
use crate::rundir::RunDir;
use crate::{options, program, reports};

/// What came of a hunt.
pub(super) struct Outcome<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) hunted: &'a Hunted,
    pub(super) kept: &'a [Kept],
    pub(super) situations: &'a BTreeMap<Situation, u64>,
    pub(super) verdict: Verdict,
}

impl Outcome<'_> {
    /// Writes the page: each finding with its story and messages, the first one's run, and what was tested.
    pub(super) fn page(&self, directory: &RunDir) {
        let Outcome { scenario, hunted, kept, .. } = self;
        let facts = scenario.target.facts();
        // The first finding's run is what the timeline shows.
        let run = kept.first().and_then(|first| Run::new(&first.shrunk.run.events, false).ok());
        let mut reports: Vec<Report> = kept.iter().map(|one| one.report(run.as_ref())).collect();
        reports.push(self.coverage());
        let results = Results::of(reports);
        let page = Page {
            name: &format!("{}, hunted", scenario.name),
            verdict: match kept.first() {
                Some(first) => format!("Invalid: {}", first.shrunk.violation.summary),
                None => words(hunted, self.verdict).lines().next().unwrap_or_default().to_owned(),
            },
            subject: format!(
                "{}; {} runs in {:.1} s",
                options::describe(scenario),
                statistics::grouped(hunted.runs),
                hunted.elapsed.as_secs_f64()
            ),
            promised: [facts.promises.to_string(), facts.assumes.to_string()]
                .into_iter()
                .filter(|one| !one.is_empty())
                .collect(),
            commands: vec![("hunts again", self.again(&directory.scenario()))],
            findings: kept.iter().map(|one| one.finding(hunted.runs)).collect(),
            curves: curves(hunted),
            results: Some(&results),
            run: run.as_ref(),
            facts: words(hunted, self.verdict).lines().map(|line| (String::new(), line.to_owned())).collect(),
            scenario: scenario.to_yaml(),
            ..Page::default()
        };
        reports::keep(&page, directory);
    }

    fn again(&self, file: &Path) -> String {
        let seed = self.scenario.seed.unwrap_or_default();
        format!("{} hunt {} --seed {seed} --seeds {}", program::name(), shell_path(file), self.hunted.runs)
    }

    /// What was tested, as a table.
    fn coverage(&self) -> Report {
        let never = self.situations.values().filter(|count| **count == 0).count();
        let all = self.situations.len();
        let mut report = Report::valid("coverage", format!("{} of {all} situations were tested.", all - never));
        for mut rows in matrices(self.situations) {
            let columns = rows.remove(0);
            report.tables.push(Table { title: "How often what was tested".into(), columns, rows });
        }
        report
    }

    /// The hunt for other programs: what was found, or that nothing was.
    pub(super) fn told(&self, asked: Option<&Path>, directory: &RunDir) -> Told {
        let stored = directory.scenario();
        let file = asked.unwrap_or(&stored);
        let Outcome { scenario, hunted, kept, verdict, .. } = self;
        let mut promises: Vec<Promise> =
            kept.iter().map(|one| Promise::of(&Results::of(vec![one.report(None)])).remove(0)).collect();
        if promises.is_empty() {
            promises.push(Promise {
                name: "hunt".into(),
                verdict: *verdict,
                class: (*verdict == Verdict::Unknown).then_some(Class::Inconclusive),
                summary: words(hunted, *verdict).lines().next().unwrap_or_default().to_owned(),
                explanation: Vec::new(),
            });
        }
        let first = kept.first();
        let page = directory.report();
        let files = kept.iter().map(|one| one.path.display().to_string());
        Told {
            name: scenario.name.clone(),
            line: reports::line_of(file),
            file: reports::from_here(file),
            seed: scenario.seed,
            words: promises[0].summary.clone(),
            promises,
            story: first.map(Kept::story).unwrap_or_default(),
            replay: first.map_or_else(|| self.again(file), Kept::replay),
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

impl Kept {
    pub(crate) fn story(&self) -> Vec<String> {
        story::story(&self.shrunk.run.events, &self.shrunk.violation.core)
    }

    /// The command that repeats it.
    pub(crate) fn replay(&self) -> String {
        format!("{} replay {}", program::name(), shell_path(&self.path))
    }

    pub(crate) fn finding(&self, runs: u64) -> Finding {
        let (shrunk, events) = (&self.shrunk, &self.shrunk.run.events);
        let (from, to) = around(events, &shrunk.violation.core);
        let mut remarks = vec![
            format!("In {} of {} runs, first with seed {}.", self.count, statistics::grouped(runs), self.seed),
            format!("Made smaller from {} to {}.", size(&shrunk.before), size(&shrunk.after)),
        ];
        remarks.extend((!self.options.is_empty()).then(|| format!("With {}.", self.options.join(", "))));
        Finding {
            property: self.property.to_string(),
            summary: shrunk.violation.summary.clone(),
            remarks,
            story: self.story(),
            replay: self.replay(),
            diagram: draw(&shrunk.case, from, to, false),
        }
    }

    /// The finding as a judge's report on its run.
    pub(crate) fn report(&self, run: Option<&Run<'_>>) -> Report {
        let violation = &self.shrunk.violation;
        let mut report = Report::invalid(self.property.name(), violation.summary.clone());
        report.class = Some(class(&self.property));
        report.explanation = violation.explanation.clone();
        // Only of the run that is shown.
        if let Some(run) = run.filter(|run| std::ptr::eq(run.events, &self.shrunk.run.events[..])) {
            let place = |invoked: &usize| run.spans.iter().position(|span| span.invoked == *invoked);
            report.core = violation.core.iter().filter_map(place).collect();
        }
        report
    }
}
