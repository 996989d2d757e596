//! Renders hunts and service levels, and writes the final output of every kind of validation.

use std::process::ExitCode;

use duress_artifacts::ci::{from_here, line_of};
use duress_artifacts::html;
use duress_checker_api::Results;
use duress_engine::hunt::Finding;
use duress_engine::{Failure, RunDir, exit};
use duress_report::ci::{Promise, Told};
use duress_report::html::Page;
use duress_scenario::Scenario;
use duress_validate::service_levels::Measured;
use duress_validate::{Came, Said, Trial};

use super::ValidateArgs;
use crate::frontend::engine;
use crate::json;
use crate::{console, reports};

/// Finishes any kind of validation: writes the HTML report, prints the summary, and publishes the CI reports.
#[expect(clippy::too_many_arguments, reason = "each argument is a separate part of the output")]
pub(super) fn finish(
    args: &ValidateArgs,
    scenario: &Scenario,
    directory: &RunDir,
    came: Came,
    words: &str,
    page: Page<'_>,
    tried: &[Trial],
    details: json::ValidateDetails,
) -> Result<ExitCode, Failure> {
    if !args.reports.no_report {
        html::keep(engine(), &page, directory);
    }
    let report = directory.report().is_file().then(|| directory.report());
    if args.asked.json {
        let report = report.as_ref().map(|path| path.to_string_lossy().into_owned());
        let output = json::ValidateOutput {
            verdict: came.verdict(),
            came: came.word().into(),
            summary: words.into(),
            report,
            details,
        };
        console::json(Some(scenario), &output);
    } else {
        println!("{words}");
        if let Some(report) = &report {
            println!("\nthe whole story: {}", report.display());
        }
    }
    let stored = directory.scenario();
    let file = args.asked.scenario.as_deref().unwrap_or(&stored);
    let found = || tried.iter().flat_map(|trial| &trial.kept);
    let mut promises: Vec<Promise> =
        found().flat_map(|one| Promise::of(&Results::of(vec![one.report(None)]))).collect();
    if promises.is_empty() {
        let (verdict, summary) = (came.verdict(), words.to_owned());
        promises.push(Promise { name: "safe".into(), verdict, class: None, summary, explanation: Vec::new() });
    }
    let told = Told {
        name: scenario.name.clone(),
        line: line_of(file),
        file: from_here(file),
        seed: scenario.seed,
        words: words.to_owned(),
        promises,
        story: found().next().map(Finding::story).unwrap_or_default(),
        replay: found().next().map(|finding| finding.replay(engine())).unwrap_or_default(),
        attachments: report.iter().map(|file| file.display().to_string()).collect(),
        seconds: tried.iter().map(|trial| trial.hunted.elapsed.as_secs_f64()).sum(),
    };
    Ok(match reports::tell(&args.reports, &[told], came.verdict(), args.asked.json) {
        code if came == Came::Safe => code,
        _ => exit::of(came.verdict()),
    })
}

pub(super) fn trial_text(trial: &Trial) -> String {
    let mut text = String::new();
    for Said { name, kept, words } in trial.promises() {
        let sign = kept.map_or("unknown", |kept| if kept { "kept" } else { "BROKEN" });
        text.push_str(&format!("  {sign:<8} {name:<18} {words}\n"));
        for one in trial.kept.iter().filter(|one| one.property.name() == name) {
            one.story().iter().for_each(|line| text.push_str(&format!("             {line}\n")));
            text.push_str(&format!("             again: {}\n", one.replay(engine())));
        }
    }
    text
}

pub(super) fn trial_json(trial: &Trial) -> json::TrialRow {
    let promise = |Said { name, kept, words }: Said| {
        let found = trial.kept.iter().find(|one| one.property.name() == name).map(json::FindingRow::from);
        json::PropertyRow { name: name.to_string(), kept, words: words.to_string(), finding: found }
    };
    json::TrialRow {
        name: trial.name.to_string(),
        runs: trial.hunted.runs,
        came: trial.came().word().to_string(),
        promises: trial.promises().into_iter().map(promise).collect(),
    }
}

pub(super) fn level_text(level: &Measured) -> String {
    let sign = level.kept.map_or("unknown", |kept| if kept { "kept" } else { "BROKEN" });
    format!("  {sign:<8} {:<18} {}\n", level.level, level.words)
}

pub(super) fn level_json(level: &Measured) -> json::LevelRow {
    json::LevelRow { level: level.level.to_string(), kept: level.kept, words: level.words.to_string() }
}
