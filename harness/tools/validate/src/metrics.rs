//! Client-side metrics of a run, and their aggregation over runs.

use duress_checker_api::{Checker, Run, Settings};
use duress_core::history::{Outcome, Phase, Time};
use duress_health::stats::Stats;
use duress_machine_sim::SimRun;
use duress_report::text::total;

/// The metrics of one run. Latencies cover successful operations only.
#[derive(Clone, Copy, Debug, Default)]
pub struct RunMetrics {
    /// The median read latency.
    pub read_ms: f64,
    /// The median write latency.
    pub write_ms: f64,
    /// The longest time without a success.
    pub outage_ms: f64,
    /// Messages between nodes for each operation.
    pub messages: f64,
}

impl RunMetrics {
    pub(crate) fn from_run(simulated: &SimRun) -> RunMetrics {
        let Ok(run) = Run::new(&simulated.events, false) else { return RunMetrics::default() };
        let messages = simulated.stats.messages as f64 / simulated.stats.operations.max(1) as f64;
        RunMetrics { messages, ..RunMetrics::measure(&run, Time(u64::MAX)) }
    }

    /// The metrics of a real run's main phase. Its messages are not counted.
    pub(crate) fn from_real_run(run: &Run<'_>) -> RunMetrics {
        RunMetrics::measure(run, run.phase_start(Phase::Recovery).unwrap_or(run.end))
    }

    /// The mean of each metric.
    pub(crate) fn average(all: &[RunMetrics]) -> RunMetrics {
        let of = |metric: fn(&RunMetrics) -> f64| mean(&all.iter().map(metric).collect::<Vec<_>>()).0;
        RunMetrics {
            read_ms: of(|one| one.read_ms),
            write_ms: of(|one| one.write_ms),
            outage_ms: of(|one| one.outage_ms),
            messages: of(|one| one.messages),
        }
    }

    /// Latencies cover the operations invoked before `until`.
    fn measure(run: &Run<'_>, until: Time) -> RunMetrics {
        let median = |reads: bool| {
            let chosen = run
                .operations
                .iter()
                .filter(|o| o.outcome == Outcome::Ok && o.op.f.is_read() == reads && o.invoked_at() < until);
            let mut latencies: Vec<u64> = chosen.filter_map(|o| Some(o.completed_at()?.0 - o.invoked_at().0)).collect();
            latencies.sort_unstable();
            latencies.get(latencies.len() / 2).map_or(0.0, |ns| *ns as f64 / 1e6)
        };
        let stats = Stats { min_ok: 0 }.check(run, &Settings::default());
        RunMetrics {
            read_ms: median(true),
            write_ms: median(false),
            outage_ms: stats.metrics.get("longest_outage_ms").copied().unwrap_or_default(),
            messages: 0.0,
        }
    }
}

/// For each client host, the `[served, unserved]` counts of the reads and of the writes invoked in the interval.
pub(crate) fn served_by_host(run: &Run<'_>, from: Time, to: Time) -> Vec<(String, [u64; 2], [u64; 2])> {
    let mut hosts: std::collections::BTreeMap<String, ([u64; 2], [u64; 2])> = std::collections::BTreeMap::new();
    for operation in run.operations.iter().filter(|o| o.invoked_at() >= from && o.invoked_at() < to && !o.op.is_probe())
    {
        let Some(client) = &operation.client else { continue };
        let (reads, writes) = hosts.entry(client.host.to_string()).or_default();
        // An error reply does not count as served, except for a failed comparison.
        let served = operation.outcome == Outcome::Ok || operation.error_name() == Some("cas-mismatch");
        let counts = if operation.op.f.is_read() { reads } else { writes };
        counts[usize::from(!served)] += 1;
    }
    hosts.into_iter().map(|(host, (reads, writes))| (host, reads, writes)).collect()
}

/// The mean and the half-width of its 95 % confidence interval, from Student's t-distribution.
pub(crate) fn mean(values: &[f64]) -> (f64, f64) {
    let count = values.len().max(1) as f64;
    let mean = total(values.iter().copied()) / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0).max(1.0);
    // Beyond the table, the approximation is within 1 % of the quantile.
    let quantiles = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262];
    let quantile = quantiles.get(values.len().saturating_sub(2)).copied().unwrap_or(1.96 + 2.6 / (count - 1.0));
    (mean, quantile * (variance / count).sqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn means_have_bounds() {
        assert_eq!(mean(&[3.0, 3.0, 3.0]), (3.0, 0.0));
        let (mean, bound) = mean(&[1.0, 2.0, 3.0, 4.0]);
        assert!(mean == 2.5 && (bound - 2.054).abs() < 0.001, "{bound}");
        assert_eq!(super::mean(&[]), (0.0, 0.0));
    }
}
