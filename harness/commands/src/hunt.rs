//! `duress hunt`: searches many seeds for a violation.

mod coverage;
pub(crate) mod live;
mod report;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use duress_artifacts::caveats::price_of_lies;
use duress_checker_api::{Class, Verdict};
use duress_engine::files::write;
use duress_engine::hunt::{Finding, Hunt, HuntEvent, HuntOptions, HuntReport};
use duress_engine::scenario::{describe, duration};
use duress_engine::{Failure, program};
use duress_fault::Kind;
use duress_hunt::{Divergence, Extras, Hunted, Progress, statistics};
use duress_report::text::shell_path;
use duress_scenario::Scenario;

use crate::args::{ReportArgs, ScenarioArgs};
use crate::frontend::engine;
use crate::json;
use crate::{console, options, reports};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress hunt examples/atc-split-brain.yaml            until the first finding, at most a minute
  duress hunt examples/paxos-crashes.yaml --seeds 20000
  duress hunt examples/quorum-r1w1.yaml --keep-going --time 10s
  duress hunt --target paxos --set target.reads=lease --also clock-jump,clock-rate
  duress hunt --bug off-by-one-majority --nodes 4      is a planted bug found?

Each seed draws from the scenario which faults there are, how often and how long, how the network
behaves, and how many clients and keys there are. A finding is made as small as possible and kept
as a *.repro.yaml file, for duress replay. Ctrl-C ends a hunt, which then reports what it has.

Exit codes: 0 nothing was found; 1 something was: a broken promise, a node that panics, or a cluster
that doesn't serve again within the bound though everything is healed (\"unavailable\"); 2 no run
says anything, or it was interrupted before anything was found; 254 the harness failed; 255 usage or
configuration error.";

fn seeds(text: &str) -> Result<u64, String> {
    text.parse().ok().filter(|seeds| *seeds > 0).ok_or_else(|| "it takes a whole number, 1 or more".into())
}

#[derive(Debug, Args)]
pub(crate) struct HuntArgs {
    #[command(flatten)]
    pub(crate) asked: ScenarioArgs,
    /// Number of seeds to run
    #[arg(long, value_name = "N", value_parser = seeds)]
    pub(crate) seeds: Option<u64>,
    /// Time limit [default: 60s, without --seeds]
    #[arg(long, value_name = "DURATION")]
    pub(crate) time: Option<String>,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=512))]
    pub(crate) jobs: Option<u16>,
    /// Continue after the first finding, and group findings by violated property
    #[arg(long)]
    pub(crate) keep_going: bool,
    /// Fault kinds to add to the scenario's (`duress list faults`): power-loss, slow-disk, clock-rate, slow, …, or none
    /// [default: those implied by the scenario's faults]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) also: Option<Vec<String>>,
    /// Time limit for shrinking each finding
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    pub(crate) shrink: String,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
}

/// The directory of regression seeds. The user opts in by creating it.
const REGRESSIONS: &str = "duress-seeds";

impl HuntArgs {
    fn options(&self) -> Result<HuntOptions, Failure> {
        Ok(HuntOptions {
            seeds: self.seeds,
            time: self.time.as_ref().map(|text| duration("--time", text)).transpose()?,
            jobs: self.jobs.map(usize::from),
            keep_going: self.keep_going,
            also: self.also.clone(),
            shrink: duration("--shrink", &self.shrink)?,
            out: Some(self.asked.out.clone()),
            regressions: Some(PathBuf::from(REGRESSIONS)).filter(|folder| folder.is_dir()),
        })
    }
}

pub(crate) fn hunt(args: &HuntArgs) -> Result<ExitCode, Failure> {
    crate::report_files::begin(&args.reports, None);
    let asked = &args.asked;
    let scenario = options::scenario(asked, None)?;
    let progress = Arc::new(Progress::default());
    live::stop_on_signal(progress.clone())?;
    live::show_one_panic();
    let hunt = Hunt::new(engine(), &scenario, &args.options()?)?;
    let directory = hunt.directory().expect("`out` is set").clone();
    let how = hunt.options().clone();
    let say = |line: String| {
        if !asked.json {
            println!("{line}");
        }
    };
    say(describe(&scenario));
    let extras: Vec<&str> = how.extras.kinds.iter().map(|extra| extra.name()).collect();
    if !extras.is_empty() {
        say(format!("also: {}", extras.join(", ")));
    }
    say(format!("seeds from {} on {} threads; kept in {}\n", how.base, how.jobs, directory.path().display()));
    let mut spinner = None;
    let report = hunt.run(&progress, &mut |event| {
        if !asked.json {
            show_event(event, &progress, &mut spinner);
        }
    })?;
    let respected = price_of_lies(&scenario, &how.extras.kinds).or_else(|| assumption(&scenario, &how.extras));
    let mut results = results(&report, respected.as_deref());
    let mut stored = json::to_value(&results);
    if let Some(fields) = stored.as_object_mut() {
        fields.remove("report");
    }
    write(&directory.path().join("hunt.json"), format!("{stored:#}\n").as_bytes())?;
    let stored = json::to_value(&results.coverage);
    write(&directory.path().join("coverage.json"), format!("{stored:#}\n").as_bytes())?;
    let outcome = report::Outcome { scenario: &scenario, report: &report };
    if !args.reports.no_report {
        outcome.page(&directory);
    }
    if asked.json {
        results.report =
            directory.report().is_file().then(|| directory.report()).map(|file| file.to_string_lossy().into_owned());
        console::json(Some(&scenario), &results);
    } else {
        say(coverage::table(&report.coverage));
        say(facts(&report.stats));
        respected.into_iter().for_each(say);
        say(report.conclusion());
        if let Some(file) = &report.undecided {
            say(format!("\nthe first run that says nothing: {} replay {} --trace", program::name(), shell_path(file)));
        }
        if !args.reports.no_report {
            say(format!("\nthe whole story: {}", directory.report().display()));
        }
    }
    let told = outcome.told(asked.scenario.as_deref(), &directory);
    Ok(reports::tell(&args.reports, &[told], report.verdict, asked.json))
}

fn show_event(event: HuntEvent<'_>, progress: &Arc<Progress>, spinner: &mut Option<live::Spinner>) {
    match event {
        HuntEvent::RegressionFailed(seed, file) => println!("seed {seed} of {} still finds something", file.display()),
        HuntEvent::RegressionsPassed(count, file) => {
            println!("{count} seeds of {} find nothing any more", file.display())
        }
        HuntEvent::SearchStarted => {
            *spinner = std::io::stderr().is_terminal().then(|| live::Spinner::start(progress.clone()))
        }
        HuntEvent::SearchEnded => *spinner = None,
        HuntEvent::RegressionAdded(file) => println!("the seed is kept in {}", file.display()),
        HuntEvent::Totals(stats) => println!("{}", summary(stats)),
        HuntEvent::Found(finding, runs) => {
            println!("\n{}\n  replay: {}", finding.describe(runs), finding.replay(engine()))
        }
    }
}

fn summary(hunted: &Hunted) -> String {
    let elapsed = hunted.elapsed.as_secs_f64().max(0.001);
    let [ok, fail, info] = hunted.operations.map(statistics::grouped);
    format!(
        "{} runs in {elapsed:.1} s ({:.0}/s), {:.0} s simulated ({:.0} x real time), {:.1} M events/s\noperations: {ok} ok, {fail} failed, {info} unknown",
        statistics::grouped(hunted.runs),
        hunted.runs as f64 / elapsed,
        hunted.simulated.as_secs_f64(),
        hunted.simulated.as_secs_f64() / elapsed,
        hunted.events as f64 / 1e6 / elapsed,
    )
}

fn results(report: &HuntReport, assumption: Option<&str>) -> json::HuntOutput {
    let (hunted, verdict) = (&report.stats, report.verdict);
    let findings: Vec<_> = report.findings.iter().map(json::FindingRow::from).collect();
    let nondeterminism =
        hunted.nondeterminism.as_ref().map(|Divergence { seed, event, first, second }| json::DivergenceRow {
            seed: *seed,
            event: *event,
            first: first.as_ref().map(ToString::to_string),
            second: second.as_ref().map(ToString::to_string),
        });
    let inconclusive = (verdict == Verdict::Unknown).then_some(Class::Inconclusive);
    let class = report.findings.iter().map(Finding::class).max().or(inconclusive);
    json::HuntOutput {
        verdict,
        class,
        interrupted: hunted.interrupted,
        statistics: statistics::in_words(hunted.failed, hunted.failed + hunted.clean()).to_string(),
        runs: hunted.runs,
        clean: hunted.clean(),
        failed: hunted.failed,
        unknown: hunted.unknown,
        first_unknown_seed: hunted.first_unknown,
        reasons: hunted.reasons.clone(),
        failure_rate_at_most: statistics::upper_bound(hunted.failed, hunted.failed + hunted.clean()),
        operations: json::OutcomeCounts {
            ok: hunted.operations[0],
            fail: hunted.operations[1],
            info: hunted.operations[2],
        },
        events: hunted.events,
        simulated_s: hunted.simulated.as_secs_f64(),
        elapsed_s: hunted.elapsed.as_secs_f64(),
        findings,
        facts: hunted.facts.clone(),
        coverage: coverage::stored(&report.coverage),
        assumption: assumption.as_ref().map(ToString::to_string),
        first_unknown_repro: report.undecided.as_ref().map(|file| file.to_string_lossy()).map(String::from),
        nondeterminism,
        report: None,
    }
}

/// The facts that nodes reported, with their counts.
fn facts(hunted: &Hunted) -> String {
    let fact = |(what, count): (&smol_str::SmolStr, &u64)| format!("{what} {} times", statistics::grouped(*count));
    let facts: Vec<String> = hunted.facts.iter().map(fact).collect();
    if facts.is_empty() { String::new() } else { format!("nodes stated: {}\n", facts.join(", ")) }
}

/// The target's clock assumption, and whether this hunt's faults respected it.
fn assumption(scenario: &Scenario, extras: &Extras) -> Option<String> {
    let facts = scenario.target.facts();
    let drift = facts.clock_drift_ppm?;
    let asked: Vec<&str> = extras.wrong_clocks().into_iter().map(Kind::name).collect();
    Some(match asked.is_empty() {
        false => format!(
            "{} went beyond what the target assumes ({}, {drift} ppm): what is found then may be the price of that",
            asked.join(" and "),
            facts.assumes
        ),
        true => format!(
            "clocks kept to what the target assumes ({}, {drift} ppm), as far as the hunt chose them; --also clock-jump,clock-rate goes beyond",
            facts.assumes
        ),
    })
}
