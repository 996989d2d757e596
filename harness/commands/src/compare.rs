//! `duress compare`: compares the guarantees, costs and violations of two configurations under the same seeds.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};

use clap::Args;
use duress_checker_api::text::count;
use duress_engine::{Failure, RunDir, scenario};
use duress_hunt::statistics;
use duress_report::terminal;
use duress_scenario::Scenario;
use duress_validate::compare;
use duress_validate::compare::{Comparison, Difference};
use indicatif::{ProgressBar, ProgressStyle};
use tabled::builder::Builder;

use crate::args::ScenarioArgs;
use crate::frontend::engine;
use crate::json;
use crate::validate::real::{BackendArgs, RunPlan};
use crate::{console, options};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress compare --target primary-backup --with target.replication=async
  duress compare examples/paxos-crashes.yaml examples/quorum-r2w2.yaml

Configuration A is SCENARIO with the options. Configuration B is OTHER, or A with the overrides of --with.
Both run with the same seeds. By default, programs run as real processes.
Each difference has a 95 % confidence interval.

Exit codes: 0 compared, 2 too few conclusive runs, 254 harness failure, 255 usage error.";

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// The scenario file of configuration B
    other: Option<PathBuf>,
    /// Override a key for configuration B, such as target.replication=async; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    with: Vec<String>,
    /// Number of runs per configuration [default: 40 simulated or 5 real]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(2..))]
    runs: Option<u16>,
    /// Duration of each run's workload [default: the scenario's]
    #[arg(long, value_name = "DURATION")]
    duration: Option<String>,
    #[command(flatten)]
    backend: BackendArgs,
}

pub(crate) fn compare(args: &CompareArgs) -> Result<ExitCode, Failure> {
    if args.other.is_none() && args.with.is_empty() {
        return Err(Failure::Usage("nothing to compare; add --with KEY=VALUE or a second scenario file".into()));
    }
    let one = options::scenario(&args.scenario_args, args.duration.as_deref())?;
    let set = args.scenario_args.set.iter().chain(&args.with).cloned().collect();
    let scenario = args.other.clone().or_else(|| args.scenario_args.scenario.clone());
    let other = options::scenario(
        &ScenarioArgs { scenario, set, seed: one.seed, ..args.scenario_args.clone() },
        args.duration.as_deref(),
    )?;
    let backend = args.backend.select(&[one.clone(), other.clone()])?;
    if !args.scenario_args.json {
        for (name, scenario) in [("A", &one), ("B", &other)] {
            println!("{name}  {}", scenario::describe(scenario));
            if !scenario.target.facts().promises.is_empty() {
                println!("   Guarantees: {}", scenario.target.facts().promises);
            }
        }
        if !args.with.is_empty() {
            println!("   Overrides: {}", args.with.join(", "));
        }
    }
    let Comparison { metrics, runs, real_runs, violations: [a, b] } = match backend {
        None => compare_with_progress(&one, &other, args)?,
        Some(backend) => {
            let directory = RunDir::create(engine(), &args.scenario_args.out, &format!("{}-compare", one.name))?;
            let runs = args.runs.unwrap_or(5);
            let jobs = args.backend.jobs(backend, &one);
            let json = args.scenario_args.json;
            if !json {
                console::print_path("Runs", directory.path());
            }
            let scenarios =
                &[("A", &one), ("B", &other)].map(|(name, side)| Scenario { name: name.into(), ..side.clone() });
            let plan = RunPlan { backend, scenarios, runs, rounds: 1, jobs, json, reports: true };
            compare::compare_real(&plan.start(&directory)?, scenarios)?
        }
    };
    let mut builder = Builder::default();
    builder.push_record(["metric", "A", "B", "B - A"]);
    let mut rows = Vec::new();
    for Difference { name, unit, a, b, difference: delta, bound } in metrics {
        let with_unit = |value: f64| format!("{value:.1} {unit}").trim_end().to_owned();
        let difference =
            if delta.abs() > bound { format!("{delta:+.1} ± {}", with_unit(bound)) } else { "not significant".into() };
        builder.push_record([name.to_owned(), with_unit(a), with_unit(b), difference]);
        rows.push(json::MetricRow { name: name.to_string(), unit: unit.to_string(), a, b, difference: delta, bound });
    }
    let share = |violations: u64| format!("{violations} of {runs}");
    builder.push_record(["runs with a violation".to_owned(), share(a), share(b), String::new()]);
    if args.scenario_args.json {
        let side = |scenario: &Scenario, violations: u64| json::SideRow {
            what: scenario::describe(scenario).to_string(),
            guarantees: scenario.target.facts().promises.to_string(),
            violations,
        };
        let result = json::CompareOutput {
            runs,
            a: side(&one, a),
            b: side(&other, b),
            metrics: rows,
            real_runs: backend.map(|_| real_runs.iter().map(Into::into).collect()),
        };
        console::json(Some(&one), &result);
        return Ok(ExitCode::SUCCESS);
    }
    println!("\n{}", terminal::rendered(builder, console::options()));
    let seeds = real_runs.len() as u64 / 2;
    if seeds > runs {
        println!("Left out {} of {seeds} seeds, because a run had no verdict.", seeds - runs);
    }
    println!("Means over {} each; ± is the 95 % confidence interval.\n", count(runs as usize, "run"));
    for (name, violations) in [("A", a), ("B", b)] {
        println!("{name}: {}", statistics::describe(violations, runs));
    }
    Ok(ExitCode::SUCCESS)
}

/// Runs the comparison with progress on standard error: a bar on a terminal, and otherwise a line per quarter.
fn compare_with_progress(a: &Scenario, b: &Scenario, args: &CompareArgs) -> Result<Comparison, Failure> {
    let runs = args.runs.unwrap_or(40);
    let total = 2 * u64::from(runs);
    let style = ProgressStyle::with_template("Simulated {pos} of {len} runs {bar:30} {eta} left");
    let bar = ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    // With `--json`, programs expect only an error object on standard error.
    let prints_lines = bar.is_hidden() && !args.scenario_args.json;
    let finished = Mutex::new(0);
    let comparison = compare::compare(args.backend.sampler(runs), a, b, &|| {
        let mut finished = finished.lock().unwrap_or_else(PoisonError::into_inner);
        *finished += 1;
        bar.set_position(*finished);
        if prints_lines && *finished * 4 / total > (*finished - 1) * 4 / total {
            eprintln!("Simulated {finished} of {total} runs");
        }
    });
    bar.finish_and_clear();
    comparison
}
