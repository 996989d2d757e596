//! Compares two configurations by simulating both with the same seeds.

use duress_engine::Engine;
use duress_engine::simulation::simulator;
use duress_hunt::{BUDGET, Case, check_run};
use duress_scenario::Scenario;
use rayon::prelude::*;

use crate::metrics::{RunMetrics, mean};

/// The result of comparing configuration A with configuration B.
#[derive(Debug)]
pub struct Comparison {
    /// The latency, outage and message metrics.
    pub metrics: [Difference; 4],
    /// The number of runs of A and of B that had a violation.
    pub violations: [u64; 2],
}

/// One metric of both configurations.
#[derive(Debug)]
pub struct Difference {
    /// The metric's name.
    pub name: &'static str,
    /// The metric's unit. Empty for counts.
    pub unit: &'static str,
    /// The mean over the runs of A.
    pub a: f64,
    /// The mean over the runs of B.
    pub b: f64,
    /// The mean of B minus A over the paired runs.
    pub difference: f64,
    /// The half-width of the difference's 95 % confidence interval.
    pub bound: f64,
}

/// A metric's name, unit and accessor.
type MetricRow = (&'static str, &'static str, fn(&RunMetrics) -> f64);

/// A run's metrics, and whether it had a violation.
type RunSample = (RunMetrics, bool);

/// Simulates each scenario `runs` times. Both must support simulation and have the same seed.
///
/// `on_run` is called from worker threads after each run.
pub fn compare(engine: &Engine, a: &Scenario, b: &Scenario, runs: u16, on_run: &(dyn Fn() + Sync)) -> Comparison {
    let (a, b) = (sample_runs(engine, a, runs, on_run), sample_runs(engine, b, runs, on_run));
    let rows: [MetricRow; 4] = [
        ("read, median", "ms", |run_metrics| run_metrics.read_ms),
        ("write, median", "ms", |run_metrics| run_metrics.write_ms),
        ("longest outage", "ms", |run_metrics| run_metrics.outage_ms),
        ("messages per operation", "", |run_metrics| run_metrics.messages),
    ];
    let count_violations = |samples: &[RunSample]| samples.iter().filter(|(_, violated)| *violated).count() as u64;
    let metrics = rows.map(|(name, unit, metric)| {
        let values =
            |samples: &[RunSample]| samples.iter().map(|(run_metrics, _)| metric(run_metrics)).collect::<Vec<f64>>();
        let (a, b) = (values(&a), values(&b));
        // Pair runs by seed, so that randomness common to both cancels out.
        let delta: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
        let ((a, _), (b, _), (delta, bound)) = (mean(&a), mean(&b), mean(&delta));
        Difference { name, unit, a, b, difference: delta, bound }
    });
    Comparison { metrics, violations: [count_violations(&a), count_violations(&b)] }
}

/// Simulates a scenario once for each seed.
fn sample_runs(engine: &Engine, scenario: &Scenario, runs: u16, on_run: &(dyn Fn() + Sync)) -> Vec<RunSample> {
    let base = scenario.seed.unwrap_or_default();
    let simulate_one = |simulator: &mut Box<dyn duress_hunt::CaseRunner>, number: u16| {
        let scenario = Scenario { seed: Some(base.wrapping_add(number.into())), ..scenario.clone() };
        let run = simulator.simulate(&Case::from_scenario(&scenario));
        let checked = check_run(&run, &simulator.checkers(&scenario), &BUDGET);
        let sample = (RunMetrics::from_run(&run), !checked.violations.is_empty());
        simulator.recycle(run);
        on_run();
        sample
    };
    (0..runs).into_par_iter().map_init(|| simulator(engine), simulate_one).collect()
}
