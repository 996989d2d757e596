//! Throughput over time.

use std::collections::BTreeMap;

use duress_core::history::{Host, Outcome};
use serde::Serialize;

use super::axis::TimeAxis;
use super::source::Source;

/// The maximum number of points per curve.
const MAX_POINTS: i64 = 120;

/// Operations bucketed by completion time.
#[derive(Serialize)]
pub(super) struct Rates {
    /// The bucket width in µs.
    width: i64,
    /// The counts of ok, fail and info per bucket.
    outcomes: [Vec<u32>; 3],
    /// The successes per responding node and bucket.
    nodes: BTreeMap<Host, Vec<u32>>,
}

impl Rates {
    pub(super) fn new(source: Source<'_>, clock: TimeAxis, end: i64) -> Rates {
        let width = round_width(end, MAX_POINTS);
        let spans = (end / width) as usize + 1;
        let mut outcomes = [(); 3].map(|()| vec![0; spans]);
        let mut nodes: BTreeMap<Host, Vec<u32>> = BTreeMap::new();
        for (at, operation) in source.outlines().enumerate() {
            let Some(ended) = operation.completed.map(|moment| clock.at(moment)) else { continue };
            let span = ((ended / width).max(0) as usize).min(spans - 1);
            outcomes[operation.outcome as usize][span] += 1;
            if operation.outcome != Outcome::Ok {
                continue;
            }
            if let Some(node) = source.with_hosts(at).and_then(|full| full.node) {
                match nodes.get_mut(node) {
                    Some(counts) => counts[span] += 1,
                    None => {
                        let mut counts = vec![0; spans];
                        counts[span] = 1;
                        nodes.insert(node.clone(), counts);
                    }
                }
            }
        }
        Rates { width, outcomes, nodes }
    }
}

/// The smallest round width (1, 2 or 5 times a power of ten) that fits fewer than `max_buckets` times into `length`.
pub(crate) fn round_width(length: i64, max_buckets: i64) -> i64 {
    let mut decade = 1;
    loop {
        if let Some(width) = [1, 2, 5].map(|step| step * decade).into_iter().find(|width| length / width < max_buckets)
        {
            return width;
        }
        decade *= 10;
    }
}

#[cfg(test)]
mod tests {
    use super::round_width;

    #[test]
    fn widths_are_round() {
        let widths = [0, 999, 1_000, 30_000_000, 49_999_999, 3_600_000_000].map(|length| round_width(length, 1_000));
        assert_eq!(widths, [1, 1, 2, 50_000, 50_000, 5_000_000]);
    }
}
