//! `duress validate --matrix`: prints the verdict and the cost of every combination of some options.

use std::fmt::Write;
use std::process::ExitCode;

use duress_artifacts::html::html_finding;
use duress_engine::{Failure, files, scenario};
use duress_report::html::{Listed, Page, escape};
use duress_scenario::Scenario;
use duress_validate::matrix::{Axis, Cell, cell_count, explore, parse};
use duress_validate::{Came, Trial, Trials};
use tabled::builder::Builder;
use tabled::settings::Style;

use super::ValidateArgs;
use super::output::{finish, trial_json};
use crate::frontend::engine;
use crate::json;

pub(super) fn matrix(
    args: &ValidateArgs,
    scenario: &Scenario,
    axes: &[String],
    trials: &Trials,
) -> Result<ExitCode, Failure> {
    let axes = parse(axes)?;
    let count = cell_count(&axes);
    if !args.asked.json {
        println!(
            "{}\n{count} settings, {:.0} s for each at most\n",
            scenario::describe(scenario),
            trials.time.as_secs_f64()
        );
    }
    let cells = explore(&axes, &|set| args.variant(scenario.seed, set), trials)?;
    let text = table(&axes, &cells);
    let drawn = svg(&axes, &cells);
    files::write(&trials.directory.path().join("matrix.svg"), drawn.as_bytes())?;
    let count = |word| cells.iter().filter(|cell| cell.word() == word).count();
    let words = format!(
        "{} safe, {} unsafe, {} unavailable, {} unknown, {} not possible",
        count("safe"),
        count("unsafe"),
        count("unavailable"),
        count("unknown"),
        count("-")
    );
    if !args.asked.json {
        println!("{text}\n");
        for cell in cells.iter().filter(|cell| cell.word() == "unsafe") {
            if let Ok((trial, _)) = &cell.came {
                println!("{}:\n{}", named(&axes, cell), broken(trial));
            }
        }
    }
    let known = cells.iter().filter_map(|cell| cell.came.as_ref().ok());
    // Unsafe cells are a valid answer for a matrix. Only an unknown cell makes it inconclusive.
    let came = if known.clone().any(|(trial, _)| trial.came() == Came::Unknown) { Came::Unknown } else { Came::Safe };
    let listed = |cell: &Cell| Listed {
        name: named(&axes, cell),
        verdict: cell.came.as_ref().map_or(duress_checker_api::Verdict::Unknown, |(trial, _)| trial.came().verdict()),
        outcome: cell.word().into(),
        words: cell.words(),
        seconds: cell.came.as_ref().map_or(0.0, |(trial, _)| trial.hunted.elapsed.as_secs_f64()),
        page: String::new(),
    };
    let page = Page {
        name: &scenario.name,
        verdict: words.clone(),
        outcome: Some(came.verdict()),
        subject: scenario::describe(scenario),
        listed: cells.iter().map(listed).collect(),
        findings: known
            .flat_map(|(trial, _)| trial.kept.iter().map(|one| html_finding(engine(), one, trial.hunted.runs)))
            .collect(),
        scenario: scenario.to_yaml(),
        ..Page::default()
    };
    let cells: Vec<_> = cells.iter().map(|cell| json_of(&axes, cell)).collect();
    finish(
        args,
        scenario,
        &trials.directory,
        came,
        &words,
        page,
        &[],
        json::ValidateDetails { cells: Some(cells), ..Default::default() },
    )
}

fn named(axes: &[Axis], cell: &Cell) -> String {
    let one = |(axis, value): (&Axis, &String)| format!("{}={value}", axis.name);
    axes.iter().zip(&cell.settings).map(one).collect::<Vec<_>>().join(" ")
}

/// A trial's findings with their counterexamples.
fn broken(trial: &Trial) -> String {
    let mut text = String::new();
    for one in &trial.kept {
        let _ = writeln!(text, "  {}: {}", one.property, one.summary());
        one.story().iter().for_each(|line| text.push_str(&format!("    {line}\n")));
        let _ = writeln!(text, "    again: {}", one.replay(engine()));
    }
    text
}

fn json_of(axes: &[Axis], cell: &Cell) -> json::CellRow {
    let settings = axes.iter().zip(&cell.settings).map(|(axis, value)| (axis.name.clone(), value.clone())).collect();
    let costs = cell.came.as_ref().ok().map(|(_, costs)| json::CostRow {
        read_ms: costs.read_ms,
        change_ms: costs.change_ms,
        longest_outage_ms: costs.outage_ms,
    });
    let trial = cell.came.as_ref().ok().map(|(trial, _)| trial_json(trial));
    json::CellRow { settings, came: cell.word().to_string(), words: cell.words().to_string(), costs, trial }
}

fn table(axes: &[Axis], cells: &[Cell]) -> String {
    let mut builder = Builder::default();
    let names = axes.iter().map(|axis| axis.name.clone());
    let more = ["", "read", "write", "longest outage", "tried in runs"].map(str::to_owned);
    builder.push_record(names.chain(more));
    for cell in cells {
        let more = match &cell.came {
            Err(why) => ["-".into(), String::new(), String::new(), String::new(), why.chars().take(60).collect()],
            Ok((trial, costs)) => [
                if trial.came() == Came::Safe { "safe".into() } else { trial.came().word().to_uppercase() },
                format!("{:.1} ms", costs.read_ms),
                format!("{:.1} ms", costs.change_ms),
                format!("{:.0} ms", costs.outage_ms),
                duress_hunt::statistics::grouped(trial.hunted.runs),
            ],
        };
        builder.push_record(cell.settings.iter().cloned().chain(more));
    }
    builder.build().with(Style::sharp()).to_string()
}

/// Draws the matrix as a grid, with the last axis as columns and the others as rows.
fn svg(axes: &[Axis], cells: &[Cell]) -> String {
    const WIDE: usize = 120;
    const HIGH: usize = 34;
    const LEFT: usize = 260;
    let columns = axes.last().map_or(1, |axis| axis.values.len());
    let (width, height) = (LEFT + columns * WIDE + 10, (cells.len() / columns + 1) * HIGH + 10);
    let mut text = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" font-family=\"system-ui, sans-serif\" font-size=\"13\">\n"
    );
    let mut word = |x: usize, y: usize, fill: &str, words: &str| {
        let _ = writeln!(text, "<text x=\"{x}\" y=\"{y}\" fill=\"{fill}\">{}</text>", escape(words));
    };
    if let Some(axis) = axes.last() {
        for (column, value) in axis.values.iter().enumerate() {
            word(LEFT + column * WIDE + 6, 22, "#5b636e", &format!("{}={value}", axis.name));
        }
    }
    let mut rects = String::new();
    for (at, cell) in cells.iter().enumerate() {
        let (x, y) = (LEFT + at % columns * WIDE, (at / columns + 1) * HIGH);
        let fill = match cell.word() {
            "safe" => "#12805c",
            "unsafe" => "#c0262d",
            "unavailable" => "#b45f06",
            _ => "#7b828c",
        };
        let _ = writeln!(
            rects,
            "<rect x=\"{x}\" y=\"{y}\" width=\"{}\" height=\"{}\" rx=\"3\" fill=\"{fill}\"/>",
            WIDE - 4,
            HIGH - 4
        );
        if at % columns == 0 {
            let row: Vec<String> =
                axes.iter().zip(&cell.settings).take(axes.len() - 1).map(|(a, v)| format!("{}={v}", a.name)).collect();
            word(6, y + 20, "#5b636e", &row.join(" "));
        }
        let _ = writeln!(rects, "<text x=\"{}\" y=\"{}\" fill=\"#fff\">{}</text>", x + 8, y + 20, cell.word());
    }
    text + &rects + "</svg>\n"
}
