//! `duress compare`: compares the guarantees, costs and violations of two configurations under the same seeds.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_engine::{Failure, assemble, scenario};
use duress_hunt::statistics;
use duress_scenario::Scenario;
use duress_validate::compare;
use duress_validate::compare::{Comparison, Difference};
use tabled::builder::Builder;
use tabled::settings::Style;

use crate::args::ScenarioArgs;
use crate::frontend::engine;
use crate::json;
use crate::{console, options};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress compare --target primary-backup --with target.replication=async
  duress compare --target quorum --nodes 3 --with target.read_quorum=1 --with target.write_quorum=3
  duress compare examples/paxos-crashes.yaml examples/quorum-r2w2.yaml

A is the scenario of the options; B is the other file, or A with what --with changes. Both are simulated
with the same seeds, so that chance is the same for both. What differs by less than its bound may not
differ. Exit codes: 0 compared; 254 the harness failed; 255 usage or configuration error.";

#[derive(Debug, Args)]
pub(crate) struct CompareArgs {
    #[command(flatten)]
    scenario_args: ScenarioArgs,
    /// The scenario file of configuration B
    other: Option<PathBuf>,
    /// Override a key for configuration B, such as target.replication=async; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    with: Vec<String>,
    /// Number of runs per configuration
    #[arg(long, value_name = "N", default_value_t = 40, value_parser = clap::value_parser!(u16).range(2..))]
    runs: u16,
}

pub(crate) fn compare(args: &CompareArgs) -> Result<ExitCode, Failure> {
    if args.other.is_none() && args.with.is_empty() {
        return Err(Failure::Usage("say what is different: --with KEY=VALUE, or a second scenario file".into()));
    }
    let one = options::scenario(&args.scenario_args, None)?;
    let set = args.scenario_args.set.iter().chain(&args.with).cloned().collect();
    let scenario = args.other.clone().or_else(|| args.scenario_args.scenario.clone());
    let other = options::scenario(&ScenarioArgs { scenario, set, seed: one.seed, ..args.scenario_args.clone() }, None)?;
    [&one, &other].into_iter().try_for_each(|scenario| assemble::require_simulatable(engine(), scenario))?;
    if !args.scenario_args.json {
        for (name, scenario) in [("A", &one), ("B", &other)] {
            println!("{name}  {}\n   promises: {}", scenario::describe(scenario), scenario.target.facts().promises);
        }
        println!("\n{} runs of each …", args.runs);
    }
    let Comparison { metrics, violations: [a, b] } = compare::compare(engine(), &one, &other, args.runs);
    let mut builder = Builder::default();
    builder.push_record(["", "A", "B", "B - A"]);
    let mut rows = Vec::new();
    for Difference { name, unit, a, b, difference: delta, bound } in metrics {
        let with_unit = |value: f64| format!("{value:.1} {unit}").trim_end().to_owned();
        let difference = if delta.abs() > bound { format!("{delta:+.1} ± {bound:.1}") } else { "none seen".into() };
        builder.push_record([name.to_owned(), with_unit(a), with_unit(b), difference]);
        rows.push(json::MetricRow { name: name.to_string(), unit: unit.to_string(), a, b, difference: delta, bound });
    }
    let runs = u64::from(args.runs);
    let share = |violations: u64| format!("{violations} of {runs}");
    builder.push_record(["runs that broke a promise".to_owned(), share(a), share(b), String::new()]);
    if args.scenario_args.json {
        let side = |scenario: &Scenario, violations: u64| json::SideRow {
            what: scenario::describe(scenario).to_string(),
            promises: scenario.target.facts().promises.to_string(),
            broke: violations,
        };
        let result = json::CompareOutput { runs, a: side(&one, a), b: side(&other, b), figures: rows };
        console::json(Some(&one), &result);
        return Ok(ExitCode::SUCCESS);
    }
    println!("\n{}", builder.build().with(Style::sharp()));
    for (name, violations) in [("A", a), ("B", b)] {
        println!("{name}: {}", statistics::describe(violations, runs));
    }
    Ok(ExitCode::SUCCESS)
}
