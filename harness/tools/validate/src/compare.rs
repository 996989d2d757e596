//! Compares two configurations by running both with the same seeds.

use duress_engine::Failure;
use duress_machine_sim::SimRun;
use duress_scenario::Scenario;

use crate::metrics::{RunMetrics, mean};
use crate::sample::{Sampler, conclusive};
use crate::{RealRun, RealRunner};

/// The result of comparing configuration A with configuration B.
pub struct Comparison {
    /// The latency, outage and, in the simulator, message metrics.
    pub metrics: Vec<Difference>,
    /// The number of pairs of runs that were compared.
    pub runs: u64,
    /// The real runs, alternating between A and B.
    pub real_runs: Vec<RealRun>,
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

const OUTAGE: &str = "longest outage";

/// A metric's name, unit and accessor.
type MetricRow = (&'static str, &'static str, fn(&RunMetrics) -> f64);

/// A run's metrics, and whether it had a violation.
type RunSample = (RunMetrics, bool);

/// Simulates both scenarios, which must support simulation and have the same seed. A seed is left out if
/// either of its runs has no verdict.
///
/// `on_run` is called from worker threads after each run.
pub fn compare(
    sampler: Sampler<'_>,
    a: &Scenario,
    b: &Scenario,
    on_run: &(dyn Fn() + Sync),
) -> Result<Comparison, Failure> {
    let measure = |run: &SimRun| {
        on_run();
        RunMetrics::from_run(run)
    };
    let a = sampler.check(a, None, &measure)?;
    let b = sampler.check(b, None, &measure)?;
    let pairs = a.into_iter().zip(b).map(|(a, b)| Ok((a?, b?)));
    Ok(summarize(conclusive(pairs)?))
}

/// Runs both scenarios on real processes. A seed is left out if either of its runs has no verdict.
pub fn compare_real(runner: &RealRunner, scenarios: &[Scenario; 2]) -> Result<Comparison, Failure> {
    let real_runs = runner.run(scenarios, &mut |_, _, _| {})?;
    let pairs = real_runs.as_chunks().0.iter().map(|[a, b]| Ok((a.with(a.metrics)?, b.with(b.metrics)?)));
    let pairs = conclusive(pairs)?;
    let mut comparison = Comparison { real_runs, ..summarize(pairs) };
    // Drop the metrics that were not measured: messages, and reads if the workload has none.
    comparison.metrics.retain(|metric| metric.a > 0.0 || metric.b > 0.0 || metric.name == OUTAGE);
    Ok(comparison)
}

fn summarize(pairs: Vec<(RunSample, RunSample)>) -> Comparison {
    let (a, b): &(Vec<_>, Vec<_>) = &pairs.into_iter().unzip();
    let rows: [MetricRow; 4] = [
        ("read, median", "ms", |run_metrics| run_metrics.read_ms),
        ("write, median", "ms", |run_metrics| run_metrics.write_ms),
        (OUTAGE, "ms", |run_metrics| run_metrics.outage_ms),
        ("messages per operation", "", |run_metrics| run_metrics.messages),
    ];
    let count_violations = |samples: &[RunSample]| samples.iter().filter(|(_, violated)| *violated).count() as u64;
    let metrics = rows.map(|(name, unit, metric)| {
        let values =
            |samples: &[RunSample]| samples.iter().map(|(run_metrics, _)| metric(run_metrics)).collect::<Vec<f64>>();
        let a = values(a);
        let b = values(b);
        // Pair runs by seed, so that randomness common to both cancels out.
        let delta: Vec<f64> = a.iter().zip(&b).map(|(a, b)| b - a).collect();
        let (a, _) = mean(&a);
        let (b, _) = mean(&b);
        let (delta, bound) = mean(&delta);
        Difference { name, unit, a, b, difference: delta, bound }
    });
    Comparison {
        metrics: metrics.into(),
        runs: a.len() as u64,
        real_runs: Vec::new(),
        violations: [count_violations(a), count_violations(b)],
    }
}
