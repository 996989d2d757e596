//! `duress compare`: two configurations under the same seeds: what each promises, costs and loses.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_hunt::{BUDGET, Case, judge, statistics, target_checkers};
use duress_scenario::Scenario;
use rayon::prelude::*;
use serde_json::json;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::figures::{Figures, mean};
use crate::args::ScenarioArgs;
use crate::exit::Failure;
use crate::simulated::simulator;
use crate::{assemble, options, out};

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
    asked: ScenarioArgs,
    /// The other scenario file
    other: Option<PathBuf>,
    /// Change one key for the other one, such as target.replication=async; may be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    with: Vec<String>,
    /// How many runs each has
    #[arg(long, value_name = "N", default_value_t = 40, value_parser = clap::value_parser!(u16).range(2..))]
    runs: u16,
}

/// What a figure is called, its unit, and how it is taken.
type Row = (&'static str, &'static str, fn(&Figures) -> f64);

/// A run's figures, and whether it broke a promise.
type Seen = (Figures, bool);

pub(crate) fn compare(args: &CompareArgs) -> Result<ExitCode, Failure> {
    if args.other.is_none() && args.with.is_empty() {
        return Err(Failure::Usage("say what is different: --with KEY=VALUE, or a second scenario file".into()));
    }
    let one = options::scenario(&args.asked, None)?;
    let set = args.asked.set.iter().chain(&args.with).cloned().collect();
    let scenario = args.other.clone().or_else(|| args.asked.scenario.clone());
    let other = options::scenario(&ScenarioArgs { scenario, set, seed: one.seed, ..args.asked.clone() }, None)?;
    [&one, &other].into_iter().try_for_each(assemble::can_be_simulated)?;
    if !args.asked.json {
        for (name, scenario) in [("A", &one), ("B", &other)] {
            println!("{name}  {}\n   promises: {}", options::describe(scenario), scenario.target.facts().promises);
        }
        println!("\n{} runs of each …", args.runs);
    }
    let (a, b) = (see(&one, args.runs), see(&other, args.runs));
    let rows: [Row; 4] = [
        ("read, median", "ms", |figures| figures.read_ms),
        ("write, median", "ms", |figures| figures.change_ms),
        ("longest outage", "ms", |figures| figures.outage_ms),
        ("messages per operation", "", |figures| figures.messages),
    ];
    let broke = |seen: &[Seen]| seen.iter().filter(|(_, broken)| *broken).count() as u64;
    let mut builder = Builder::default();
    builder.push_record(["", "A", "B", "B - A"]);
    let mut figures = Vec::new();
    for (name, unit, of) in rows {
        let values = |seen: &[Seen]| seen.iter().map(|(figures, _)| of(figures)).collect::<Vec<f64>>();
        let (a, b) = (values(&a), values(&b));
        // Of the same seeds, so that what chance did to both cancels out.
        let apart: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
        let ((a, _), (b, _), (apart, bound)) = (mean(&a), mean(&b), mean(&apart));
        let words = |value: f64| format!("{value:.1} {unit}").trim_end().to_owned();
        let difference = if apart.abs() > bound { format!("{apart:+.1} ± {bound:.1}") } else { "none seen".into() };
        builder.push_record([name.to_owned(), words(a), words(b), difference]);
        figures.push(json!({ "name": name, "unit": unit, "a": a, "b": b, "difference": apart, "bound": bound }));
    }
    let runs = u64::from(args.runs);
    let share = |seen: &[Seen]| format!("{} of {runs}", broke(seen));
    builder.push_record(["runs that broke a promise".to_owned(), share(&a), share(&b), String::new()]);
    if args.asked.json {
        let side = |scenario: &Scenario, seen: &[Seen]| json!({ "what": options::describe(scenario), "promises": scenario.target.facts().promises, "broke": broke(seen) });
        let result = json!({ "runs": runs, "a": side(&one, &a), "b": side(&other, &b), "figures": figures });
        out::json("compare", Some(&one), result);
        return Ok(ExitCode::SUCCESS);
    }
    println!("\n{}", builder.build().with(Style::sharp()));
    for (name, seen) in [("A", &a), ("B", &b)] {
        println!("{name}: {}", statistics::in_words(broke(seen), runs));
    }
    Ok(ExitCode::SUCCESS)
}

/// Simulates a scenario as it stands, once for each seed.
fn see(scenario: &Scenario, runs: u16) -> Vec<Seen> {
    let base = scenario.seed.unwrap_or_default();
    let one = |simulator: &mut Box<dyn duress_hunt::Simulator>, number: u16| {
        let scenario = Scenario { seed: Some(base.wrapping_add(number.into())), ..scenario.clone() };
        let run = simulator.simulate(&Case::of(&scenario));
        let judged = judge(&run, &target_checkers(simulator.as_ref(), &scenario), &BUDGET);
        let seen = (Figures::of(&run), !judged.violations.is_empty());
        simulator.recycle(run);
        seen
    };
    (0..runs).into_par_iter().map_init(simulator, one).collect()
}
