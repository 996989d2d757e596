//! A shard's number, and its share of the seeds.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use duress_engine::Failure;
use serde::{Deserialize, Serialize};

/// The number of seeds that each shard owns when a hunt has no number of runs. All offsets stay below 2^53, so JSON
/// readers that use floating point keep them exact.
const OPEN_ENDED_SEEDS: u64 = 100_000_000_000;

/// One of several shards. Invariant: 1 <= index <= count <= [`Shard::MAX_COUNT`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shard {
    index: u32,
    count: u32,
}

impl Shard {
    /// The maximum number of shards.
    pub const MAX_COUNT: u32 = 10_000;

    /// The shard with this index, starting at 1.
    pub fn new(index: u32, count: u32) -> Option<Shard> {
        (1 <= index && index <= count && count <= Shard::MAX_COUNT).then_some(Shard { index, count })
    }

    /// The shard's position, starting at 1.
    pub fn index(self) -> u32 {
        self.index
    }

    /// The number of shards.
    pub fn count(self) -> u32 {
        self.count
    }

    /// The name of the shard in paths, such as `shard-2-of-5`.
    pub fn name(self) -> String {
        format!("shard-{}-of-{}", self.index, self.count)
    }

    /// This shard's positions among `total` items: every n-th, so that neighbours of similar cost are spread out.
    pub fn positions(self, total: usize) -> impl Iterator<Item = usize> {
        (self.index as usize - 1..total).step_by(self.count as usize)
    }

    /// This shard's block of the `runs` seeds that start at `first`. The blocks are consecutive and never empty.
    pub fn seeds(self, first: u64, runs: Option<u64>) -> Result<Range<u64>, Failure> {
        let count = u64::from(self.count);
        let runs = runs.unwrap_or(OPEN_ENDED_SEEDS * count);
        let problem = if runs < count {
            format!("--runs {runs} is fewer than the {count} shards; use fewer shards")
        } else if runs > OPEN_ENDED_SEEDS * count {
            format!("--runs {runs} is more than {OPEN_ENDED_SEEDS} for each shard; use more shards")
        } else if first.checked_add(runs).is_none() {
            format!("the shards need {runs} seeds from {first}, which is too close to 2^64; use a smaller --seed")
        } else {
            let boundary = |index: u32| first + runs * u64::from(index) / count;
            return Ok(boundary(self.index - 1)..boundary(self.index));
        };
        Err(Failure::Usage(problem))
    }
}

/// A text that names no [`Shard`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected INDEX/COUNT with 1 <= INDEX <= COUNT <= {}, such as 2/5", Shard::MAX_COUNT)]
pub struct InvalidShard;

/// Parses `2/5`. `1+1/5` is the same shard, for schedulers that count from 0 and cannot add.
impl FromStr for Shard {
    type Err = InvalidShard;

    fn from_str(text: &str) -> Result<Shard, InvalidShard> {
        let parse = |(index, count): (&str, &str)| {
            let index = match index.strip_suffix("+1") {
                Some(from_zero) => from_zero.parse::<u32>().ok()?.checked_add(1)?,
                None => index.parse().ok()?,
            };
            Shard::new(index, count.parse().ok()?)
        };
        text.split_once('/').and_then(parse).ok_or(InvalidShard)
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

impl TryFrom<String> for Shard {
    type Error = InvalidShard;

    fn try_from(text: String) -> Result<Shard, InvalidShard> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

/// Abbreviates ascending indexes, as in `1-3, 7`.
pub fn ranges(indexes: &[u32]) -> String {
    let range = |run: &[u32]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    indexes.chunk_by(|a, b| a.checked_add(1) == Some(*b)).map(range).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_partition_the_seeds() {
        for count in 1..=12 {
            for runs in u64::from(count)..40 {
                let blocks = (1..=count).map(|index| Shard::new(index, count).unwrap().seeds(7, Some(runs)).unwrap());
                assert!(blocks.clone().all(|block| !block.is_empty()));
                assert!(blocks.flatten().eq(7..7 + runs), "{runs} runs in {count} shards");
            }
        }
        let last = Shard::new(Shard::MAX_COUNT, Shard::MAX_COUNT).unwrap();
        assert_eq!(last.seeds(1, None).unwrap(), 999_900_000_000_001..1_000_000_000_000_001);
        for (first, runs) in [(1, Some(9_999)), (1, Some(u64::MAX)), (u64::MAX - 5, None)] {
            assert!(last.seeds(first, runs).is_err(), "{first} {runs:?}");
        }
    }

    #[test]
    fn parses_and_abbreviates() {
        for text in ["2/5", "1+1/5"] {
            assert_eq!(text.parse().ok(), Shard::new(2, 5));
        }
        for text in ["0/5", "6/5", "5+1/5", "4294967295+1/5", "1/10001", "count:2/5", "1", "a/b"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
        assert_eq!(ranges(&[1, 2, 3, 7, 9, 10]), "1-3, 7, 9-10");
    }
}
