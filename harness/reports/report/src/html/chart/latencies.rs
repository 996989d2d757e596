//! Latency over time, by function. Failures and timeouts count too: omitting them would hide every outage.

use duress_core::history::Function;
use serde::Serialize;

use super::axis::TimeAxis;
use super::rates::round_width;
use super::source::Source;

/// The maximum number of buckets per curve.
const MAX_BUCKETS: i64 = 120;
/// The number of functions with a plot of their own. The rest share one.
const MAX_FUNCTIONS: usize = 6;

/// Completed operations, bucketed by invocation time.
#[derive(Serialize)]
pub(super) struct Latencies {
    /// The bucket width in µs.
    width: i64,
    series: Vec<Series>,
    #[serde(skip)]
    functions: Vec<Function>,
}

/// The latencies of one function in µs, or -1 for an empty bucket.
#[derive(Serialize)]
struct Series {
    name: String,
    p50: Vec<i64>,
    p99: Vec<i64>,
    /// The maximum for each of ok, fail and info.
    slowest: [Vec<i64>; 3],
}

impl Latencies {
    /// O(n). A history without timestamps has no series.
    pub(super) fn new(source: Source<'_>, clock: TimeAxis, end: i64) -> Latencies {
        let width = round_width(end, MAX_BUCKETS);
        let buckets = (end / width) as usize + 1;
        let mut all = Latencies { width, series: Vec::new(), functions: Vec::new() };
        if matches!(clock, TimeAxis::Order) {
            return all;
        }
        let mut samples = vec![vec![Vec::new(); buckets]; MAX_FUNCTIONS + 1];
        for (at, operation) in source.outlines().enumerate() {
            let Some(completed) = operation.completed else { continue };
            let index = all.add_series(source.function(at), buckets);
            let start = clock.at(operation.invoked);
            let bucket = ((start / width) as usize).min(buckets - 1);
            let latency = (clock.at(completed) - start).max(0);
            let slowest = &mut all.series[index].slowest[operation.outcome as usize][bucket];
            *slowest = latency.max(*slowest);
            samples[index][bucket].push(latency);
        }
        for (series, samples) in all.series.iter_mut().zip(&mut samples) {
            series.p50 = samples.iter_mut().map(|bucket| percentile(bucket, 50)).collect();
            series.p99 = samples.iter_mut().map(|bucket| percentile(bucket, 99)).collect();
        }
        all
    }

    /// The index of a function's series.
    pub(super) fn series_of(&self, function: &Function) -> usize {
        self.functions.iter().position(|known| known == function).unwrap_or(self.functions.len())
    }

    /// Like [`Self::series_of`], and creates the series if necessary.
    fn add_series(&mut self, function: Function, buckets: usize) -> usize {
        let index = self.series_of(&function);
        if index == self.series.len() {
            let name = if index < MAX_FUNCTIONS { function.to_string() } else { "other".into() };
            self.functions.extend((index < MAX_FUNCTIONS).then_some(function));
            self.series.push(Series {
                name,
                p50: Vec::new(),
                p99: Vec::new(),
                slowest: [(); 3].map(|()| vec![-1; buckets]),
            });
        }
        index
    }
}

/// The nearest-rank percentile, or -1 without samples.
fn percentile(samples: &mut [i64], percent: usize) -> i64 {
    (samples.len() * percent).div_ceil(100).checked_sub(1).map_or(-1, |rank| *samples.select_nth_unstable(rank).1)
}
