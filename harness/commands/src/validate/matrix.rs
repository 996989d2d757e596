//! Every setting of some options: which are safe, which are not, and what each costs.

use std::fmt::Write;
use std::process::ExitCode;

use duress_hunt::Case;
use duress_report::html::{Escaped, Listed, Page};
use duress_scenario::Scenario;
use serde_json::{Value, json};
use tabled::builder::Builder;
use tabled::settings::Style;

use super::figures::Figures;
use super::{Came, Trial, Trials, ValidateArgs, finish};
use crate::args::ScenarioArgs;
use crate::exit::Failure;
use crate::options;
use crate::simulated::{simulator, write};

/// No more settings are tried.
const MOST: usize = 400;

/// An option and its values, in order.
struct Axis {
    name: String,
    values: Vec<String>,
}

impl Axis {
    /// `read_quorum=1..3`, `failover=timeout|vote`.
    fn parse(text: &str) -> Option<Axis> {
        let (name, values) = text.split_once('=')?;
        let range = values.split_once("..").map(|(from, to)| (from.parse::<i64>(), to.parse::<i64>()));
        let values = match range {
            Some((Ok(from), Ok(to))) if from <= to && to - from < MOST as i64 => {
                (from..=to).map(|n| n.to_string()).collect()
            }
            Some(_) => return None,
            None => values.split('|').map(str::to_owned).collect(),
        };
        Some(Axis { name: name.trim_start_matches("target.").to_owned(), values })
    }
}

/// One setting, and what came of it.
struct Cell {
    settings: Vec<String>,
    /// Why there is no such configuration, or what came of it.
    came: Result<(Trial, Figures), String>,
}

impl Cell {
    fn word(&self) -> &'static str {
        self.came.as_ref().map_or("-", |(trial, _)| trial.came().word())
    }

    fn words(&self) -> String {
        match &self.came {
            Err(why) => why.clone(),
            Ok((trial, _)) => match trial.kept.first() {
                Some(found) => found.shrunk.violation.summary.clone(),
                None => duress_hunt::statistics::in_words(0, trial.hunted.clean()),
            },
        }
    }
}

pub(super) fn matrix(
    args: &ValidateArgs,
    scenario: &Scenario,
    axes: &[String],
    trials: &Trials,
) -> Result<ExitCode, Failure> {
    let wrong = |text: &String| {
        Failure::Usage(format!("--matrix {text}: say OPTION=FROM..TO or OPTION=ONE|OTHER, such as read_quorum=1..3"))
    };
    let axes = axes.iter().map(|text| Axis::parse(text).ok_or_else(|| wrong(text))).collect::<Result<Vec<_>, _>>()?;
    let count = axes.iter().map(|axis| axis.values.len()).product::<usize>();
    if count > MOST {
        return Err(Failure::Usage(format!("--matrix has {count} settings; at most {MOST} are tried")));
    }
    if !args.asked.json {
        println!(
            "{}\n{count} settings, {:.0} s for each at most\n",
            options::describe(scenario),
            trials.time.as_secs_f64()
        );
    }
    let mut cells = Vec::new();
    for number in 0..count {
        let mut rest = number;
        let mut settings: Vec<String> = Vec::new();
        for axis in axes.iter().rev() {
            settings.insert(0, axis.values[rest % axis.values.len()].clone());
            rest /= axis.values.len();
        }
        let chosen = axes.iter().zip(&settings).map(|(axis, value)| format!("target.{}={value}", axis.name));
        let set = args.asked.set.iter().cloned().chain(chosen).collect();
        let asked = ScenarioArgs { set, seed: scenario.seed, ..args.asked.clone() };
        let came = match options::scenario(&asked, None) {
            Err(Failure::Usage(why)) => Err(why.lines().next().unwrap_or_default().to_owned()),
            Err(other) => return Err(other),
            Ok(scenario) => {
                // One run with every fault of the scenario says what a setting costs.
                let costs = Figures::of(&simulator().simulate(&Case::of(&scenario)));
                Ok((trials.try_out(&scenario, &settings.join("-"), false)?, costs))
            }
        };
        cells.push(Cell { settings, came });
    }
    let text = table(&axes, &cells);
    let drawn = svg(&axes, &cells);
    write(&trials.directory.path().join("matrix.svg"), drawn.as_bytes())?;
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
    // The question was which are: that some aren't is an answer. Only what isn't known leaves it open.
    let came = if known.clone().any(|(trial, _)| trial.came() == Came::Unknown) { Came::Unknown } else { Came::Safe };
    let listed = |cell: &Cell| Listed {
        name: named(&axes, cell),
        verdict: cell.came.as_ref().map_or(duress_checkers::Verdict::Unknown, |(trial, _)| trial.came().verdict()),
        outcome: cell.word().into(),
        words: cell.words(),
        seconds: cell.came.as_ref().map_or(0.0, |(trial, _)| trial.hunted.elapsed.as_secs_f64()),
        page: String::new(),
    };
    let page = Page {
        name: &scenario.name,
        verdict: words.clone(),
        outcome: Some(came.verdict()),
        subject: options::describe(scenario),
        listed: cells.iter().map(listed).collect(),
        findings: known.flat_map(|(trial, _)| trial.kept.iter().map(|one| one.finding(trial.hunted.runs))).collect(),
        scenario: scenario.to_yaml(),
        ..Page::default()
    };
    let cells: Vec<Value> = cells.iter().map(|cell| json_of(&axes, cell)).collect();
    finish(args, scenario, &trials.directory, came, &words, page, &[], json!({ "cells": cells }))
}

fn named(axes: &[Axis], cell: &Cell) -> String {
    let one = |(axis, value): (&Axis, &String)| format!("{}={value}", axis.name);
    axes.iter().zip(&cell.settings).map(one).collect::<Vec<_>>().join(" ")
}

/// Only what is broken, with its story.
fn broken(trial: &Trial) -> String {
    let mut text = String::new();
    for one in &trial.kept {
        let _ = writeln!(text, "  {}: {}", one.property, one.shrunk.violation.summary);
        one.story().iter().for_each(|line| text.push_str(&format!("    {line}\n")));
        let _ = writeln!(text, "    again: {}", one.replay());
    }
    text
}

fn json_of(axes: &[Axis], cell: &Cell) -> Value {
    let settings: serde_json::Map<String, Value> =
        axes.iter().zip(&cell.settings).map(|(axis, value)| (axis.name.clone(), value.clone().into())).collect();
    let costs = cell.came.as_ref().ok().map(
        |(_, costs)| json!({ "read_ms": costs.read_ms, "change_ms": costs.change_ms, "longest_outage_ms": costs.outage_ms }),
    );
    let trial = cell.came.as_ref().ok().map(|(trial, _)| trial.json());
    json!({ "settings": settings, "came": cell.word(), "words": cell.words(), "costs": costs, "trial": trial })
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

/// A map: the last option from left to right, the others from top to bottom.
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
        let _ = writeln!(text, "<text x=\"{x}\" y=\"{y}\" fill=\"{fill}\">{}</text>", Escaped(words));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn axes_are_ranges_or_lists() {
        let values = |text| Axis::parse(text).map(|axis| (axis.name, axis.values.join(" ")));
        assert_eq!(values("read_quorum=1..3"), Some(("read_quorum".into(), "1 2 3".into())));
        assert_eq!(values("target.failover=vote|timeout"), Some(("failover".into(), "vote timeout".into())));
        assert_eq!((values("nodes"), values("nodes=3..1"), values("nodes=1..x")), (None, None, None));
    }
}
