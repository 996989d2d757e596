//! `duress validate --matrix`: prints the verdict and the cost of every combination of some options.

use std::fmt::Write;
use std::process::ExitCode;

use duress_checker_api::text::count;
use duress_engine::{Failure, files, scenario};
use duress_report::terminal;
use duress_scenario::{Scenario, format_duration};
use duress_validate::matrix::{Axis, Cell, Matrix, cell_count, explore, name_at, parse, svg};
use duress_validate::{SafetyVerdict, Trial, TrialRunner};
use tabled::builder::Builder;

use super::ValidateArgs;
use super::output::{caveats_text, finish};
use super::real::{counterexample_text, rerun_command};
use crate::console;

pub(super) fn matrix(
    args: &ValidateArgs,
    scenario: &Scenario,
    axes: &[String],
    trials: &TrialRunner,
) -> Result<ExitCode, Failure> {
    let axes = parse(axes).inspect_err(|_| trials.directory.discard())?;
    let combinations = count(cell_count(&axes), "combination");
    if !args.scenario_args.json {
        let each = match &trials.real {
            Some(real) => format!("with {}", count(real.runs.into(), "run")),
            None => format!("for up to {}", format_duration(trials.time)),
        };
        println!("{}\nTesting {combinations} {each} each\n", scenario::describe(scenario));
    }
    let matrix = explore(axes, &|set| args.variant(scenario.seed, set), trials)?;
    let Matrix { axes, cells, .. } = &matrix;
    if let Some(first) = cells.first().filter(|_| cells.iter().all(|cell| cell.result.is_err())) {
        trials.directory.discard();
        return Err(Failure::Usage(format!(
            "--matrix: every combination was rejected, so nothing was tested\n{}: {}",
            name_at(axes, 0),
            first.summary()
        )));
    }
    let text = table(axes, cells);
    let drawn = svg(axes, &cells.iter().map(Cell::label).collect::<Vec<_>>());
    files::write(&trials.directory.path().join("matrix.svg"), drawn.as_bytes())?;
    if !args.scenario_args.json {
        println!("{text}\n");
        for (position, cell) in cells.iter().enumerate() {
            match &cell.result {
                Err(reason) => println!("{}:\n  rejected: {reason}\n", name_at(axes, position)),
                Ok((trial, _)) if findings_text(trial).is_empty() => {}
                Ok((trial, _)) => println!("{}:\n{}", name_at(axes, position), findings_text(trial)),
            }
        }
    }
    finish(args, scenario, trials, (&matrix).into(), matrix.page(scenario, trials), &[])
}

/// A trial's findings, with their counterexamples under `--verbose`.
fn findings_text(trial: &Trial) -> String {
    let mut text = String::new();
    if let Some(run) = trial.worst_run().filter(|_| trial.safety() != SafetyVerdict::Safe) {
        let _ = writeln!(text, "  {}", run.summary());
        match run.results.as_ref().ok().and_then(terminal::decisive).filter(|_| console::options().verbose) {
            Some(report) => text += &counterexample_text(report, run),
            None => text.extend(run.directory.iter().map(|stored| format!("    Rerun: {}\n", rerun_command(stored)))),
        }
    }
    if trial.safety() == SafetyVerdict::Unknown {
        text += &caveats_text(trial);
    }
    for one in &trial.findings {
        let _ = writeln!(text, "  {}: {}", one.property, one.summary);
        if console::options().verbose {
            one.counterexample.iter().for_each(|line| text.push_str(&format!("    {line}\n")));
        }
        let _ = writeln!(text, "    Replay: {}", one.replay);
    }
    text
}

fn table(axes: &[Axis], cells: &[Cell]) -> String {
    let mut builder = Builder::default();
    let names = axes.iter().map(|axis| axis.name.clone());
    let more = ["result", "read", "write", "outage", "runs"].map(str::to_owned);
    builder.push_record(names.chain(more));
    for cell in cells {
        let more = match &cell.result {
            Err(_) => ["rejected", "", "", "", ""].map(String::from),
            Ok(_) if cell.costs().is_none() => ["UNKNOWN", "", "", "", ""].map(String::from),
            Ok((trial, costs)) => [
                if trial.safety() == SafetyVerdict::Safe {
                    "safe".into()
                } else {
                    trial.safety().label().to_uppercase()
                },
                format!("{:.1} ms", costs.read_ms),
                format!("{:.1} ms", costs.write_ms),
                format!("{:.0} ms", costs.outage_ms),
                duress_hunt::statistics::grouped(trial.totals.runs),
            ],
        };
        builder.push_record(cell.settings.iter().cloned().chain(more));
    }
    terminal::rendered(builder, console::options())
}
