//! Tests every combination of some options for safety and cost.

mod svg;

use duress_checker_api::Verdict;
use duress_engine::Failure;
use duress_engine::simulation::simulator;
use duress_hunt::{Case, statistics};

pub use self::svg::svg;
use crate::metrics::RunMetrics;
use crate::trial::{LoadVariant, SafetyVerdict, Trial, TrialRunner};

/// Maximum number of combinations.
pub const MAX_CELLS: usize = 400;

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
    /// `None` for an impossible configuration.
    pub fn trial(&self) -> Option<&Trial> {
        self.result.as_ref().ok().map(|(trial, _)| trial)
    }

    /// The verdict's label, or `-` for an impossible configuration.
    pub fn label(&self) -> &'static str {
        self.result.as_ref().map_or("-", |(trial, _)| trial.safety().label())
    }

    /// The latencies and the outage. `None` if the configuration is impossible, or all of its real runs failed.
    pub fn costs(&self) -> Option<RunMetrics> {
        let (trial, costs) = self.result.as_ref().ok()?;
        (trial.real_runs.is_empty() || trial.real_runs.iter().any(|run| run.metrics.is_some())).then_some(*costs)
    }

    /// The reason for the verdict.
    pub fn summary(&self) -> String {
        match &self.result {
            Err(reason) => reason.clone(),
            Ok((trial, _)) => match (trial.findings.first(), trial.worst_run()) {
                (Some(found), _) => found.summary.clone(),
                (_, Some(run)) if trial.safety() != SafetyVerdict::Safe => run.summary(),
                _ => trial.doubt.clone().unwrap_or_else(|| statistics::describe(0, trial.totals.clean())),
            },
        }
    }
}

/// The results of all combinations.
#[non_exhaustive]
pub struct Matrix {
    /// The options and their values.
    pub axes: Vec<Axis>,
    /// The combinations, in the order of [`settings_at`].
    pub cells: Vec<Cell>,
}

impl Matrix {
    /// Safe if every combination that the target accepts has a verdict, and at least one is safe.
    pub fn safety(&self) -> SafetyVerdict {
        let trials = self.cells.iter().flat_map(|cell| &cell.result);
        match verdict(&Vec::from_iter(trials.map(|(trial, _)| trial.safety().verdict()))) {
            Verdict::Valid => SafetyVerdict::Safe,
            Verdict::Invalid => SafetyVerdict::Unsafe,
            Verdict::Unknown => SafetyVerdict::Unknown,
        }
    }

    /// The number of combinations with each result.
    pub fn summary(&self) -> String {
        let [safe, refuted, unavailable, unknown, rejected] = ["safe", "unsafe", "unavailable", "unknown", "-"]
            .map(|label| self.cells.iter().filter(|cell| cell.label() == label).count());
        format!("{safe} safe, {refuted} unsafe, {unavailable} unavailable, {unknown} unknown, {rejected} rejected")
    }
}

/// The verdict on a matrix, from those on all combinations that the target accepts. An unsafe one is an answer too.
pub fn verdict(cells: &[Verdict]) -> Verdict {
    if cells.is_empty() || cells.contains(&Verdict::Unknown) {
        Verdict::Unknown
    } else if cells.contains(&Verdict::Valid) {
        Verdict::Valid
    } else {
        Verdict::Invalid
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

/// The value on each axis of the combination at `position`. The last axis varies fastest.
pub fn settings_at(axes: &[Axis], position: usize) -> Vec<String> {
    let mut rest = position;
    let mut settings = Vec::new();
    for axis in axes.iter().rev() {
        settings.insert(0, axis.values[rest % axis.values.len()].clone());
        rest /= axis.values.len();
    }
    settings
}

/// The combination at `position` as text, such as `nodes=3 read_quorum=1`.
pub fn name_at(axes: &[Axis], position: usize) -> String {
    let one = |(axis, value): (&Axis, String)| format!("{}={value}", axis.name);
    axes.iter().zip(settings_at(axes, position)).map(one).collect::<Vec<_>>().join(" ")
}

/// Hunts every combination.
pub fn explore(axes: Vec<Axis>, load: &LoadVariant<'_>, trials: &TrialRunner) -> Result<Matrix, Failure> {
    let cells = (0..cell_count(&axes)).map(|position| explore_cell(&axes, position, load, trials));
    Ok(Matrix { cells: cells.collect::<Result<_, _>>()?, axes })
}

/// Hunts the combination at `position`.
pub fn explore_cell(
    axes: &[Axis],
    position: usize,
    load: &LoadVariant<'_>,
    trials: &TrialRunner,
) -> Result<Cell, Failure> {
    let settings = settings_at(axes, position);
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
    Ok(Cell { settings, result })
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
