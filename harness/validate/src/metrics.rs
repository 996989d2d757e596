//! Client-side metrics of a run, and their aggregation over runs.

use duress_checker_api::{Checker, Run, Settings};
use duress_core::history::{Outcome, Time};
use duress_health::stats::Stats;
use duress_sim::SimRun;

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
        let median = |reads: bool| {
            let chosen = run.operations.iter().filter(|o| o.outcome == Outcome::Ok && o.op.f.is_read() == reads);
            let mut latencies: Vec<u64> = chosen.filter_map(|o| Some(o.completed_at()?.0 - o.invoked_at().0)).collect();
            latencies.sort_unstable();
            latencies.get(latencies.len() / 2).map_or(0.0, |ns| *ns as f64 / 1e6)
        };
        let stats = Stats { min_ok: 0 }.judge(&run, &Settings::default());
        RunMetrics {
            read_ms: median(true),
            write_ms: median(false),
            outage_ms: stats.figures.get("longest_outage_ms").copied().unwrap_or_default(),
            messages: simulated.stats.messages as f64 / simulated.stats.operations.max(1) as f64,
        }
    }
}

/// For each client host, the `[served, unserved]` counts of the reads and of the writes invoked in the interval.
pub(crate) fn served_by_host(simulated: &SimRun, from: Time, to: Time) -> Vec<(String, [u64; 2], [u64; 2])> {
    let Ok(run) = Run::new(&simulated.events, false) else { return Vec::new() };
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

/// The mean and the half-width of its 95 % confidence interval (1.96 standard errors).
pub(crate) fn mean(values: &[f64]) -> (f64, f64) {
    let count = values.len().max(1) as f64;
    let mean = values.iter().sum::<f64>() / count;
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / (count - 1.0).max(1.0);
    (mean, 1.96 * (variance / count).sqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn means_have_bounds() {
        assert_eq!(mean(&[3.0, 3.0, 3.0]), (3.0, 0.0));
        let (mean, bound) = mean(&[1.0, 2.0, 3.0, 4.0]);
        assert!(mean == 2.5 && (bound - 1.265).abs() < 0.001, "{bound}");
        assert_eq!(super::mean(&[]), (0.0, 0.0));
    }
}
