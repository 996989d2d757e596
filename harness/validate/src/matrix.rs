//! Tests every combination of some options for safety and cost.

use duress_engine::Failure;
use duress_engine::simulation::simulator;
use duress_hunt::Case;

use crate::metrics::RunMetrics;
use crate::trial::{LoadVariant, SafetyVerdict, Trial, TrialRunner};

/// Maximum number of combinations.
const MAX_CELLS: usize = 400;

/// An option and its values, in order.
pub struct Axis {
    /// The option's name, without `target.`.
    pub name: String,
    /// The values to try.
    pub values: Vec<String>,
}

impl Axis {
    /// `read_quorum=1..3`, `failover=timeout|vote`.
    fn parse(text: &str) -> Option<Axis> {
        let (name, values) = text.split_once('=')?;
        let range = values.split_once("..").map(|(from, to)| (from.parse::<i64>(), to.parse::<i64>()));
        let values = match range {
            Some((Ok(from), Ok(to))) if from <= to && to - from < MAX_CELLS as i64 => {
                (from..=to).map(|n| n.to_string()).collect()
            }
            Some(_) => return None,
            None => values.split('|').map(str::to_owned).collect(),
        };
        Some(Axis { name: name.trim_start_matches("target.").to_owned(), values })
    }
}

/// One combination of values, with its result.
pub struct Cell {
    /// The value on each axis.
    pub settings: Vec<String>,
    /// The trial and its metrics, or the reason that the configuration is invalid.
    pub result: Result<(Trial, RunMetrics), String>,
}

impl Cell {
    /// The verdict's label, or `-` for an impossible configuration.
    pub fn label(&self) -> &'static str {
        self.result.as_ref().map_or("-", |(trial, _)| trial.safety().label())
    }

    /// The reason for the verdict.
    pub fn summary(&self) -> String {
        match &self.result {
            Err(reason) => reason.clone(),
            Ok((trial, _)) => match (trial.findings.first(), trial.worst_run()) {
                (Some(found), _) => found.summary(),
                (_, Some(run)) if trial.safety() != SafetyVerdict::Safe => run.summary(),
                _ => duress_hunt::statistics::describe(0, trial.hunt_result.clean()),
            },
        }
    }
}

/// Parses the axes of a matrix, and refuses one with too many cells.
pub fn parse(axes: &[String]) -> Result<Vec<Axis>, Failure> {
    let invalid = |text: &String| {
        Failure::Usage(format!("--matrix {text}: expected OPTION=FROM..TO or OPTION=A|B, such as read_quorum=1..3"))
    };
    let axes = axes.iter().map(|text| Axis::parse(text).ok_or_else(|| invalid(text))).collect::<Result<Vec<_>, _>>()?;
    let count = cell_count(&axes);
    if count > MAX_CELLS {
        return Err(Failure::Usage(format!("--matrix has {count} combinations; the limit is {MAX_CELLS}")));
    }
    Ok(axes)
}

/// The number of combinations of the axes' values.
pub fn cell_count(axes: &[Axis]) -> usize {
    axes.iter().map(|axis| axis.values.len()).product()
}

/// Hunts every combination. The last axis varies fastest.
pub fn explore(axes: &[Axis], load: &LoadVariant<'_>, trials: &TrialRunner) -> Result<Vec<Cell>, Failure> {
    let mut cells = Vec::new();
    for number in 0..cell_count(axes) {
        let mut rest = number;
        let mut settings: Vec<String> = Vec::new();
        for axis in axes.iter().rev() {
            settings.insert(0, axis.values[rest % axis.values.len()].clone());
            rest /= axis.values.len();
        }
        let chosen = axes.iter().zip(&settings).map(|(axis, value)| format!("target.{}={value}", axis.name));
        let result = match load(chosen.collect()) {
            Err(Failure::Usage(reason)) => Err(reason.lines().next().unwrap_or_default().to_owned()),
            Err(other) => return Err(other),
            Ok(scenario) if trials.real.is_some() => {
                let trial = trials.run(&scenario, &settings.join("-"), false)?;
                let costs: Vec<_> = trial.real_runs.iter().filter_map(|run| run.metrics).collect();
                Ok((trial, RunMetrics::average(&costs)))
            }
            Ok(scenario) => {
                // One run with all of the scenario's faults measures the cost.
                let costs = RunMetrics::from_run(&simulator(&trials.engine).simulate(&Case::from_scenario(&scenario)));
                Ok((trials.run(&scenario, &settings.join("-"), false)?, costs))
            }
        };
        cells.push(Cell { settings, result });
    }
    Ok(cells)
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
